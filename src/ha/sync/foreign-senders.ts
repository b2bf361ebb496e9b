/**
 * Any replication client can confirm commits under a member's name. The `sync` key would then name a member that lacks them. So in each cycle the
 * leader checks whether its WAL senders serve the members that they name (sender-identity.ts). It empties the key if a foreign client uses the name
 * of a synchronous standby.
 */
import { parseStandbyNames } from '../../cluster/connections/standby-names.ts'
import { replicatefrom } from '../../cluster/keys/tags.ts'
import { memberNamed } from '../../cluster/keys/view.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Observation, WalSender } from '../../ports/postgres-sql.ts'
import { observeServer, walPosition } from '../local-server.ts'
import type { Cycle, Ha } from '../world.ts'
import { revokeVoters, type SyncScope } from './key.ts'
import { recordPromotionTime, setAwaitingStandbysSince, updateSyncMemory } from './memory.ts'
import { memberNames } from './names.ts'
import {
  canConfirm,
  foreignSender,
  holdsSlotOf,
  judgeSenderIdentity,
  mayHaveForeignSender,
  type SenderNameState,
} from './sender-identity.ts'

/**
 * Finds the member names that a foreign standby uses, which are then dropped from `synchronous_standby_names`. Ending the foreign standby's WAL
 * sender would not help, because it reconnects and confirms every commit that waits. It may have confirmed commits in place of any real standby. So
 * all standbys leave the `sync` key, and return once they have caught up.
 * @returns false: the key could not be written, and the next cycle tries again
 */
export async function excludeForeignSenders(c: SyncScope & Pick<Cycle, 'problems'>): Promise<boolean> {
  const seen = await observeServer(c)
  // A leader that is still in recovery is being promoted. For `ttl` after that, `judgeNames` does not reject a sender merely because it lacks its
  // member's slot.
  if (seen?.inRecovery) recordPromotionTime(c.memory, c.clock.now())
  if (!seen || seen.inRecovery) return true
  const liveSetting = parseStandbyNames(seen.synchronousStandbyNames)
  const listed = new NameSet(liveSetting?.members.map(memberNames(c)))
  // The names under which a sender's confirmation counts: those in `synchronous_standby_names`, and the standbys in the `sync` key.
  const syncNames = listed.with(c.view.sync.voters)
  const otherMembers = c.view.members.map(({ name }) => name).filter((name) => name !== c.name)
  const nameStates = judgeNames(c, seen, syncNames.with(otherMembers))
  updateSyncMemory(c.memory, { sendersByName: nameStates })
  // A client that sees the `sync` key change may ask the REST API why, so the problem is reported now and not at the end of the cycle.
  reportForeignSenders(c)
  // WAL is written because on an idle primary only new WAL shows whether a member really streams from a sender, and which of two senders is
  // stale.
  if ([...nameStates.values()].some(({ verdict }) => verdict !== null && verdict !== 'proven'))
    await c.sql.nudgeWal(c.signal)
  const foreign = syncNames.names().filter((name) => mayHaveForeignSender(nameStates.get(name.toLowerCase())))
  if (foreign.length === 0) return true
  c.log.warning(`A foreign WAL sender may have confirmed commits as ${foreign.join(', ')}: emptying the sync key`)
  // A new primary would otherwise keep the misused name in `synchronous_standby_names` while it waits for its standbys.
  setAwaitingStandbysSince(c.memory, null)
  return (await revokeVoters(c)) === 'done'
}

/** Judges for each name whether the WAL senders that use it serve that member (`proven`) or a foreign client (`mayHaveForeignSender`). */
function judgeNames(c: SyncScope, seen: Observation, names: NameSet): ReadonlyMap<string, SenderNameState> {
  const { view, settings, memory, clock } = c
  const nameOf = memberNames(c)
  const senders = seen.walSenders.filter(canConfirm)
  const { promotingAt } = memory.sync
  const nameStates = names.names().map((name): [string, SenderNameState] => {
    const key = name.toLowerCase()
    const member = view.members.find((one) => one.name.toLowerCase() === key) ?? null
    const upstream = member && replicatefrom(member.data.tags)
    const nameState = judgeSenderIdentity(memory.sync.sendersByName.get(key), {
      name,
      member,
      // The member should stream from another running standby, and so should have no WAL sender here.
      cascades: upstream !== null && upstream !== c.name && memberNamed(view, upstream)?.data.state === 'running',
      senders: senders.filter(({ applicationName }) => nameOf(applicationName).toLowerCase() === key),
      usesSlots: settings.useSlots,
      isNewPrimary: promotingAt !== null && elapsedMs(promotingAt, clock.now()) < settings.ttlMs,
      walEnd: walPosition(seen),
      now: clock.now(),
      patienceMs: settings.ttlMs,
    })
    return [key, nameState]
  })
  return new Map(nameStates)
}

/**
 * Whether the positions of this sender count as the member's. The first case that applies decides:
 * - It is stale, or a foreign client may use the name: they do not count.
 * - It is proven to be the member: they count.
 * - It has been judged without a proof, or slots are not in use: they count only if the member is a synchronous standby already.
 * - It has connected during this cycle, and is judged in the next: they count if it holds the member's slot. But from another address than the last
 *   proven one, they cannot make the member synchronous.
 */
export function senderCountsAsMember(
  { memory, settings, view }: Pick<Cycle, 'memory' | 'settings' | 'view'>,
  name: string,
  sender: WalSender,
): boolean {
  const nameState = memory.sync.sendersByName.get(name.toLowerCase())
  const judged = nameState?.senders.find(({ pid }) => pid === sender.pid)
  if (mayHaveForeignSender(nameState) || judged?.isStale) return false
  if (judged && nameState?.verdict === 'proven') return true
  const isVoter = new NameSet(view.sync.voters).has(name)
  if (judged || !settings.useSlots) return isVoter
  return holdsSlotOf(name, sender) && (isVoter || !nameState?.proof || nameState.proof.address === sender.clientAddr)
}

/** Publishes the first misused name as the problem `foreign_sender`, or clears that problem. */
export function reportForeignSenders({
  memory,
  postgres,
  problems,
  log,
}: Pick<Ha, 'memory' | 'postgres' | 'problems' | 'log'>): void {
  const isJudged = postgres.role === 'primary' && syncMode(memory.settings) !== 'off'
  const [first = null] = isJudged
    ? [...memory.sync.sendersByName].flatMap(([name, nameState]) => foreignSender(name, nameState) ?? [])
    : []
  problems.report('foreign_sender', first, (text) => log.error(text))
}
