/**
 * Chooses the standbys that should be synchronous, from `pg_stat_replication`, the members' tags and their sites. It also finds which of them are
 * proven to have every acknowledged commit. The planner (plan.ts) needs both to change `synchronous_standby_names` and the `sync` key safely.
 */
import { requiredSlots, type SlotStates, slotShortfall } from '../../cluster/keys/logical-slots.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { isNofailover, replicatefrom, syncPriority } from '../../cluster/keys/tags.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { type ClusterSettings, isSyncBarred, wantedSync } from '../../cluster/settings/settings.ts'
import { type Lsn, maxLsn } from '../../cluster/wal/lsn.ts'
import { confirmedLsn, isSynchronous, type Observation, type WalSender } from '../../ports/postgres-sql.ts'
import { isQuorumMode } from '../leadership/facts/facts.ts'
import { observeServer, type ServerScope, walPosition } from '../local-server.ts'
import type { Cycle } from '../world.ts'
import { isSiteExcluded, orderBySite, type SitedStandby, votersBySite } from './by-site.ts'
import { senderCountsAsMember } from './foreign-senders.ts'
import { memberNames, printNames, readNames, recordSyncNamesChange } from './names.ts'
import type { SyncFacts } from './plan.ts'
import { conditionOf, isStalled, type StandbyCondition, type StandbySample } from './standby-progress.ts'

export interface SyncObservation
  extends Pick<SyncFacts, 'goal' | 'barred' | 'setting' | 'isSettingFinal' | 'caughtUp'> {
  /** The value of `synchronous_standby_names`. */
  readonly text: string
  readonly inRecovery: boolean
}

interface Candidate extends SitedStandby, SlottedStandby {
  readonly member: Member
  readonly sender: WalSender
  readonly lsn: Lsn
  readonly condition: StandbyCondition
}

type SyncReader = Pick<Cycle, 'name' | 'view' | 'settings' | 'sql' | 'memory'>

/** Gathers the planner's facts from the local server, and chooses the standbys. Returns `null` if the server does not answer. */
export async function observeSync(
  c: SyncReader & ServerScope & Pick<Cycle, 'identity'>,
): Promise<SyncObservation | null> {
  await recordSyncNamesChange(c)
  const seen = await observeServer(c)
  if (!seen) return null
  const text = seen.synchronousStandbyNames
  const setting = readNames(c, text)
  // A `removed` standby has stalled for so long that it counts as disconnected.
  const usable = eligibleStandbys(c, seen).filter(({ condition }) => condition.kind !== 'removed')
  const { synchronousCrossSite: mode, siteZones: zones } = c.settings
  const policy = { mode, zones, primarySite: c.identity().site ?? null }
  const wanted = wantedSync(c.settings)
  const candidates = orderBySite(policy, withinLag(c, seen, usable))
  // In quorum mode every candidate votes. A member with `nofailover` votes only if it is among the first `wanted`. It is sorted after the healthy
  // members without that tag, so that normally means that there are too few of them.
  const chosen = isQuorumMode(c)
    ? votersBySite(policy, candidates, wanted).filter(({ member }, i) => i < wanted || !isNofailover(member.data.tags))
    : candidates.slice(0, wanted)
  const goal = new NameSet(wanted > 0 ? chosen.map(({ member }) => member.name) : [])
  const { shownNames, requestedNames, shownSinceLsn } = c.memory.sync
  const isLoaded = (requestedNames ?? text) === text
  const isEnforced = isLoaded && !seen.inRecovery && !seen.syncDoubt && shownNames === text
  // A standby has caught up once it has confirmed the WAL up to the last change of the setting, and its WAL sender has loaded that setting. Each
  // sender reloads by itself, and its `sync_state` shows that it has done so.
  const caughtUp = usable.filter((one) => one.isSynchronous && one.lsn >= (shownSinceLsn ?? walPosition(seen)))
  return {
    text,
    inRecovery: seen.inRecovery,
    goal: { names: goal, count: Math.min(wanted, goal.size) },
    // These members must not confirm a commit even if no other can, because of their site.
    barred: new NameSet(c.view.members.filter(({ data }) => isSiteExcluded(policy, data.site)).map(({ name }) => name)),
    setting,
    isSettingFinal: isLoaded && text === (printNames(c, setting) ?? ''),
    caughtUp: isEnforced ? new NameSet(caughtUp.map(({ member }) => member.name)) : null,
  }
}

function candidate(member: Member, sender: WalSender, lsn: Lsn, condition: StandbyCondition): Candidate {
  const { site, logicalSlots: slots } = member.data
  const isDoubtful = condition.kind !== 'healthy'
  return { member, sender, lsn, condition, site, isDoubtful, slots, isSynchronous: isSynchronous(sender) }
}

/** The confirmed position of each eligible standby, and whether the setting lists it. standby-progress.ts finds the stalled standbys from these. */
export function standbySamples(c: SyncReader, seen: Observation): readonly StandbySample[] {
  const listed = readNames(c, seen.synchronousStandbyNames).names
  return eligibleStandbys(c, seen).map(({ member: { name }, lsn }) => ({ name, lsn, isListed: listed.has(name) }))
}

/** Whether the member's tags allow it to be a synchronous standby. The forecast of `status` asks this too. */
export function mayBeStandbyOf(primary: string, { name, data }: Member, settings: ClusterSettings): boolean {
  return name !== primary && !isSyncBarred(settings, data.tags)
}

/** Streaming members that may be synchronous, the best first. */
function eligibleStandbys(c: SyncReader, seen: Observation): readonly Candidate[] {
  // A restarted standby streams before its agent has published that it runs. Dropping it would let the primary commit alone.
  const members = new Map(
    c.view.members
      .filter(({ name, data }) => data.state === 'running' || isVoter(c.view.sync, name))
      .filter((member) => mayBeStandbyOf(c.name, member, c.settings))
      .map((member) => [member.name.toLowerCase(), member]),
  )
  const nameOf = memberNames(c)
  const senders = seen.walSenders.map((sender) => ({ sender, name: nameOf(sender.applicationName) }))
  const found = new Map<string, Candidate>()
  for (const { sender, name } of senders) {
    const member = members.get(name.toLowerCase())
    // A standby that may lack the new timeline's WAL just after the fork is left out. PostgreSQL would count its confirmations, but a promotion of
    // that standby would stop at the fork and lose those commits.
    const lsn = sender.mayLackFork ? null : confirmedLsn(seen, sender)
    // While the old connection of a standby lingers beside its new one, commits wait for only one of the two. That one stands for the member.
    if (member && found.get(member.name)?.sender.syncState === 'sync') continue
    if (sender.state === 'streaming' && member && lsn !== null && senderCountsAsMember(c, member.name, sender))
      found.set(member.name, candidate(member, sender, lsn, conditionOf(c.memory.sync.progress, member.name)))
  }
  // The standbys that have a WAL sender here, whatever its state.
  const connected = new NameSet(senders.map(({ name }) => name))
  const slots = requiredSlots(c.view.status.logicalSlots)
  return [...found.values()]
    .filter(({ member }) => !shouldCascade(member, members, connected))
    .sort((a, b) => compareCandidates(a, b, slots))
}

/**
 * Whether the member's tag `replicatefrom` leads to another standby that is connected to this primary. Such a member is not made synchronous. A
 * circular chain of `replicatefrom` tags is ignored.
 */
function shouldCascade(member: Member, members: ReadonlyMap<string, Member>, connected: NameSet): boolean {
  const seen = new Set<string>()
  let current: Member | undefined = member
  while (current && !seen.has(current.name)) {
    seen.add(current.name)
    const upstream = replicatefrom(current.data.tags)
    if (upstream === null || upstream === current.name) return current !== member && connected.has(current.name)
    current = members.get(upstream.toLowerCase())
  }
  return false
}

/**
 * Compares two candidates for the synchronous standby, by the first criterion in which they differ. The result is negative if `a` is better. A
 * standby on `probation` has only just recovered from a stall, and `compareBySlots` prefers one that has copies of the logical slots. A standby that
 * is synchronous already wins a tie, so that the choice does not flap with the load.
 */
function compareCandidates(a: Candidate, b: Candidate, slots: readonly string[]): number {
  const sortsLast = (is: (one: Candidate) => boolean): number => Number(is(a)) - Number(is(b))
  return (
    sortsLast(({ condition }) => isStalled(condition)) ||
    // Of two standbys that have stalled, the one that has confirmed more WAL is preferred.
    (isStalled(a.condition) ? b.lsn - a.lsn : 0) ||
    sortsLast(({ member }) => isNofailover(member.data.tags)) ||
    sortsLast(({ condition }) => condition.kind === 'probation') ||
    syncPriority(b.member.data.tags) - syncPriority(a.member.data.tags) ||
    compareBySlots(slots, a, b) ||
    // By `sync_state` in reverse alphabetical order, which is sync, quorum, potential, async.
    Number(a.sender.syncState < b.sender.syncState) - Number(a.sender.syncState > b.sender.syncState) ||
    b.lsn - a.lsn
  )
}

/** Leaves out standbys that lag more than `maximum_lag_on_syncnode` behind the best one, or behind the primary if there is only one. */
function withinLag(c: SyncReader, seen: Observation, candidates: readonly Candidate[]): readonly Candidate[] {
  const limit = c.settings.maximumLagOnSyncnode
  if (limit <= 0) return candidates
  const newest = candidates.length > 1 ? maxLsn(...candidates.map(({ lsn }) => lsn)) : walPosition(seen)
  return candidates.filter(({ lsn }) => newest - lsn <= limit)
}

interface SlottedStandby {
  /** `null`: the member publishes no slots, because it runs Patroni or its agent has just started. */
  readonly slots: SlotStates | null
  readonly isSynchronous: boolean
}

/**
 * Compares two candidates for the synchronous standby by their copies of the logical slots. Only a synchronous standby is promoted, so it should be
 * one on which those slots survive. The result is negative if `a` is preferred.
 *
 * A standby needs verified copies to become synchronous, but any copies to stay so. Every restart of an agent makes its copies unverified for a
 * while, and that must not change the synchronous standby back and forth.
 */
export function compareBySlots(required: readonly string[], a: SlottedStandby, b: SlottedStandby): number {
  return Number(hasSlots(required, b)) - Number(hasSlots(required, a))
}

function hasSlots(required: readonly string[], { slots, isSynchronous }: SlottedStandby): boolean {
  const { missing, unverified } = slotShortfall(required, isSynchronous ? slots : (slots ?? {}))
  return missing.length === 0 && (isSynchronous || unverified.length === 0)
}
