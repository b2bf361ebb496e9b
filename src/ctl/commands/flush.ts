import {
  choice,
  defineCommand,
  FORCE_OPTION,
  GROUP_OPTION,
  required,
  variadic,
  withDefault,
  word,
} from '../cli/command.ts'
import { readSnapshot, tryStore } from '../dcs/reading.ts'
import type { Snapshot } from '../dcs/snapshot.ts'
import { answersInTurn, answerText, callMember, hasStatus, reportFailure } from '../members/calls.ts'
import { ROLE_FILTERS, type RoleFilter } from '../members/roles.ts'
import { confirmMembers, selectMembers } from '../members/selection.ts'
import type { Session } from '../session.ts'
import { printMoment } from '../term/time-text.ts'

/** Spec ctl.md 8.14. */
export default defineCommand({
  description: 'Cancel scheduled restarts, or the scheduled switchover.',
  arguments: {
    cluster: required('CLUSTER_NAME'),
    members: variadic('MEMBER_NAMES'),
    target: word(['restart', 'switchover']),
  },
  options: {
    group: GROUP_OPTION,
    role: withDefault(choice('--role, -r', ROLE_FILTERS, 'Cancel the restarts only of members in this role'), 'any'),
    force: FORCE_OPTION,
  },
  async run(session, args, { group, role, force }) {
    const snapshot = await readSnapshot(session, args.cluster, group)
    if (args.target === 'switchover') await flushSwitchover(session, snapshot)
    else await flushRestarts(session, snapshot, { names: args.members, role, force })
  },
})

async function flushRestarts(
  session: Session,
  snapshot: Snapshot,
  options: { readonly names: readonly string[]; readonly role: RoleFilter; readonly force: boolean },
): Promise<void> {
  const { terminal } = session
  const selected = await selectMembers(session, snapshot, { action: 'flush', ...options })
  if (!options.force) await confirmMembers(session, 'flush', selected)
  for (const target of selected) {
    const { name } = target
    if (!target.member.data.scheduledRestart) {
      terminal.write(`No scheduled restart for member ${name}\n`)
      continue
    }
    const answer = await callMember(session, target, { method: 'DELETE', endpoint: 'restart' })
    if (hasStatus(answer, 200)) terminal.write(`Success: flush scheduled restart for member ${name}\n`)
    else reportFailure(session, `flush scheduled restart for member ${name}`, answer)
  }
}

/** Asks the members in turn, the leader first, to cancel the scheduled switchover. A 404 means that there is none any more. */
async function flushSwitchover(session: Session, snapshot: Snapshot): Promise<void> {
  const { terminal } = session
  const [main] = snapshot.groups
  if (!main.view.failover?.scheduledAt) return terminal.write('No pending scheduled switchover\n')
  for await (const answer of answersInTurn(session, main, { method: 'DELETE', endpoint: 'switchover' })) {
    const body = answerText(answer.body)
    if (answer.status === 200 || answer.status === 404) {
      terminal.write(`${answer.status === 200 ? 'Success' : 'Failed'}: ${body}\n`)
      if (answer.status !== 200) session.recordFailure()
      return
    }
    terminal.write(`Failed: member=${answer.name}, status_code=${answer.status}, (${body})\n`)
  }
  await clearRequestInDcs(session, snapshot)
}

/**
 * Removes the scheduled switchover directly from the DCS, unless it has changed since it was read. This is used when no member has settled the
 * request.
 */
async function clearRequestInDcs(session: Session, snapshot: Snapshot): Promise<void> {
  const { terminal, clock, log, stores } = session
  const [{ number, view }] = snapshot.groups
  log.warning('Failing over to DCS')
  const cluster = snapshot.cluster
  terminal.write(`${printMoment(clock.wallMs())} Could not find any accessible member of cluster ${cluster}\n`)
  const nothing = { leader: null, candidate: null, scheduledAt: null }
  const written = await tryStore(session, { cluster: snapshot.cluster, group: number }, (store, budget) =>
    store.writeFailover(nothing, view.failover?.version ?? null, budget),
  )
  if (written.kind === 'done') return
  log.error(`The request was not removed from ${stores.description}: ${written.reason}`)
  session.recordFailure()
}
