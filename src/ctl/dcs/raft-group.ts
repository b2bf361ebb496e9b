import type { JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { parseRaftOptions } from '../../dcs/raft/index.ts'
import type { Clock, Random } from '../../ports/clock.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { RaftClient } from '../../raft/client/client.ts'
import { openTls } from '../../raft/transport/trust.ts'
import type { CtlConfiguration } from '../configuration/configuration.ts'
import { CtlError, SetupError } from '../errors.ts'
import { poll } from '../poll.ts'
import type { Session } from '../session.ts'
import { type RaftAnswer, RaftFigures, type RaftGroup, type RaftStatus } from '../session.ts'
import { withQuietRetries } from './stores.ts'

/** Connects `matriarchctl` to the built-in Raft group as a client without a vote, to show its status and to change its members. */
export function openRaftGroup(
  { store }: Pick<CtlConfiguration, 'store'>,
  log: Log,
  deps: { readonly clock: Clock; readonly random: Random },
): RaftGroup {
  let client: Promise<RaftClient> | null = null
  const open = (): Promise<RaftClient> => {
    if (store.kind !== 'raft') throw new SetupError('The configuration has no section raft: the DCS is a different one')
    const parsed = parseRaftOptions(store.section)
    if (parsed.kind === 'problems') throw new SetupError(parsed.problems[0]?.message ?? 'raft')
    const { selfAddress, partners, password, tls } = parsed.options
    const addresses = [...(selfAddress === null ? [] : [selfAddress]), ...partners]
    if (addresses.length === 0) throw new SetupError('raft.partner_addrs names no member to ask')
    // `openTls` returns a string if the certificate files cannot be used.
    const tlsFiles = openTls(tls, { ...deps, log })
    if (typeof tlsFiles === 'string') throw new SetupError(tlsFiles)
    client ??= RaftClient.create({ addresses, password, tls: tlsFiles }, { ...deps, log: withQuietRetries(log) })
    return client
  }
  return {
    async status(budget): Promise<RaftStatus> {
      const group = await open()
      const anyMember = bodyOf(await group.ask({ do: 'status' }, budget))
      const first = statusOf(anyMember)
      if (first.leader === null || first.leader === first.self) return first
      // The Raft leader is asked too, because only it knows the log position of each other member.
      const asked = await group.askAt(first.leader, { do: 'status' }, budget)
      return asked.kind === 'answer' ? statusOf(asked.body) : first
    },
    ask: async (address, request, budget) => (await open()).askAt(address, request, budget),
    async change(action, address, budget): Promise<RaftAnswer> {
      const group = await open()
      // `hops: 1` lets the member that gets the request forward it to the leader.
      const { again, failed } = bodyOf(await group.ask({ do: action, address, hops: 1 }, budget))
      if (typeof again === 'string') return { kind: 'not now', reason: again }
      return typeof failed === 'string' ? { kind: 'refused', reason: failed } : { kind: 'under way' }
    },
  }
}

function bodyOf(asked: Awaited<ReturnType<RaftClient['ask']>>): JsonObject {
  if (asked.kind === 'answer') return asked.body
  throw new SetupError(`No member of the Raft group answers: ${asked.reason}`)
}

export const ListedMembers = s.lazy(() =>
  s.listOf(
    s.object({
      address: s.or(s.text, ''),
      voter: s.flag,
      staysLearner: s.mark,
      leader: s.flag,
      connected: s.flag,
      /** The Raft leader has heard from it recently. Other members cannot tell. */
      active: s.orNull(s.boolean),
      match: s.orNull(s.number),
    }),
  ),
)

function statusOf(body: JsonObject): RaftStatus {
  const { failed, members } = body
  if (typeof failed === 'string') throw new CtlError(failed)
  return {
    ...s.readFields(RaftFigures, body),
    members: (s.read(ListedMembers, members) ?? []).map(({ voter, leader, connected, active, ...member }) => ({
      ...member,
      isVoter: voter,
      isLeader: leader,
      isThere: active ?? connected,
    })),
  }
}

/** The time limit for one request. `CHANGE_MS` is the limit for the whole change, with all its steps. */
const ASK_MS = 10_000
const CHANGE_MS = 30_000
const PAUSE_MS = 300

type Action = 'add' | 'remove' | 'transfer'

export function raftStatus({ clock, signal, raft }: Session): Promise<RaftStatus> {
  return withBudget(clock, ASK_MS, signal, (budget) => raft.status(budget))
}

/**
 * Adds or removes a Raft member, or transfers the Raft leadership. The request is repeated until the change is complete, because the group makes it
 * in several steps, one after the other.
 */
export async function changeRaftGroup(session: Session, action: Action, address: string): Promise<void> {
  const { clock, signal, terminal, raft } = session
  let reason = 'it takes too long'
  let wasAccepted = false
  let done = DONE[action]
  const isDone = await poll(session, { everyMs: PAUSE_MS, limitMs: CHANGE_MS }, async () => {
    const status = await raftStatus(session)
    const member = status.members.find((one) => one.address === address)
    // An add or a remove counts as done only after the group has accepted the request. The list of Raft members alone proves nothing, because a
    // member that returns with an empty disk is still listed in its old role.
    const isComplete = {
      add: (member?.isVoter === true || member?.staysLearner) && wasAccepted,
      remove: !member && wasAccepted,
      transfer: member?.isLeader,
    }
    if (action === 'add' && member?.staysLearner) done = 'is a learner of the group'
    if (isComplete[action]) return true
    const answer = await withBudget(clock, ASK_MS, signal, (budget) => raft.change(action, address, budget))
    // Once the group has accepted an add or a remove, it may refuse the repeated request as already made. That is no failure, so the wait goes on.
    if (answer.kind === 'refused' && !(wasAccepted && action !== 'transfer')) throw new CtlError(answer.reason)
    if (answer.kind === 'under way') wasAccepted = true
    else reason = answer.reason
    return false
  })
  if (!isDone) throw new CtlError(`${address}: ${reason}. See matriarchctl raft status`)
  terminal.write(`Success: ${address} ${done}\n`)
}

const DONE: Readonly<Record<Action, string>> = {
  add: 'is a voter of the group',
  remove: 'does not belong to the group any more',
  transfer: 'leads the group',
}
