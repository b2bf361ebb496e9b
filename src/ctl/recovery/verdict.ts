/**
 * Decides whether `matriarchctl recover` may found a new Raft group on this host after the loss of the majority, and
 * make this host the primary. It must not if the cluster still runs elsewhere, or if a host that answers has more WAL.
 * The module is pure, and also words what may be lost.
 *
 * A `Survey` is a host's report of its Raft state. Its `successor` is the group that an earlier `recover` has founded,
 * with the groups that it `replaces`. A host is dismissed if that recovery replaced its group and left it out.
 */

import { type ClusterView, isSystemIdentifier, lockOwner } from '../../cluster/keys/view.ts'
import type { HostReport, TimelinePosition } from '../../cluster/reports/host-report.ts'
import { type ClusterSettings, syncMode } from '../../cluster/settings/settings.ts'
import { bytesText, namesText, spanText } from '../../cluster/text/quantities.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import { majority } from '../../raft/core/membership.ts'
import { isDismissed, type Survey } from '../../raft/node/lineage.ts'
import { addressOf } from '../../raft/replica/identity.ts'

export interface Peer {
  readonly survey: Survey
  /** The host's report about its PostgreSQL data, or `null` for a witness. */
  readonly host: HostReport | null
}

/** A PostgreSQL server that answers on a host whose agent does not. */
export interface StrayServer {
  readonly address: string
  /** `unknown` holds the reason why the server does not report its role. */
  readonly role: 'primary' | 'standby' | { readonly unknown: string }
}

export interface RecoveryFacts {
  readonly own: Peer & { readonly host: HostReport }
  /** The other Raft members that answer, of whatever group. */
  readonly peers: readonly Peer[]
  /** Raft addresses that do not answer. */
  readonly silent: readonly string[]
  readonly strays: readonly StrayServer[]
  /** The view comes from this member's copy of the keys, which may be outdated. */
  readonly view: ClusterView
  readonly settings: ClusterSettings
}

export type RecoveryVerdict =
  | { readonly kind: 'recover' }
  /** An earlier run of `matriarchctl recover` has already founded the new Raft group. */
  | { readonly kind: 'founded' }
  | { readonly kind: 'wait'; readonly ms: number; readonly because: string }
  | { readonly kind: 'refuse'; readonly because: string }

const STOP_IT = 'stop that agent and its PostgreSQL, and run this again'

export function judgeRecovery(facts: RecoveryFacts): RecoveryVerdict {
  if (isFounded(facts)) return { kind: 'founded' }
  const because = whyClusterStillRuns(facts) ?? whyOtherGroupMayLive(facts) ?? whyThisHostCannotLead(facts)
  if (because !== null) return { kind: 'refuse', because }
  // The command waits until the Raft group has had no leader for `ttl`. Until then an unreachable primary may rely on its lease, and hosts that
  // boot together may still find each other.
  const { leaderlessMs } = facts.own.survey
  const ms = facts.settings.ttlMs - leaderlessMs
  if (ms > 0) return { kind: 'wait', ms, because: "the old primary's lease may still run" }
  const refusal = whyServerRunsElsewhere(facts) ?? whyPeerMayHaveMoreWal(facts)
  return refusal === null ? { kind: 'recover' } : { kind: 'refuse', because: refusal }
}

const nameOf = ({ survey, host }: Peer): string => host?.name ?? addressOf(survey.id)
const hasData = (peer: Peer): peer is Peer & { readonly host: HostReport } => Boolean(peer.host?.systemIdentifier)

/**
 * Whether this host already belongs to a group that `recover` has founded, and is its only voter or still waits for its
 * promotion there.
 */
function isFounded({ own: { survey, host }, view }: RecoveryFacts): boolean {
  if (survey.successor === null || survey.successor.group !== survey.group) return false
  const isAlone = survey.voters.length === 1 && survey.voters[0] === survey.id
  return isAlone || (survey.hasLeader && lockOwner(view) === null && view.failover?.candidate === host.name)
}

function whyClusterStillRuns({ own, peers }: RecoveryFacts): string | null {
  const { group, voters } = own.survey
  const recoveredPeer = peers.find(
    ({ survey }) => survey.successor?.group === survey.group && hasReplacedGroup(survey, group),
  )
  if (recoveredPeer)
    return `the cluster was already recovered, and ${nameOf(recoveredPeer)} belongs to it. To take this host back, run there: matriarchctl raft add ${addressOf(own.survey.id)}`
  const voting = [own, ...peers].filter(({ survey }) => voters.includes(survey.id) && !isDismissed(survey))
  if (voting.length >= majority(voters.length))
    return `${voting.length} of ${voters.length} Raft voters answer (${namesText(voting.map(nameOf))}), which is a majority. See matriarchctl status; without a primary, matriarchctl failover promotes a member`
  // Rebuilt hosts may have founded a Raft group of their own. Such a group does not count as a cluster unless it has data.
  const isRelevantGroup = ({ survey }: Peer): boolean =>
    survey.group === group || peers.some((peer) => peer.survey.group === survey.group && hasData(peer))
  // A member that hears a Raft leader shows that a majority runs, which can elect a primary by itself.
  const peerWithLeader = [own, ...peers].find((peer) => peer.survey.hasLeader && isRelevantGroup(peer))
  return peerWithLeader
    ? `${nameOf(peerWithLeader)} hears a Raft leader, so a majority runs. See matriarchctl status on that host`
    : null
}

/**
 * Refuses if a peer belongs to another Raft group of which some members do not answer. The new group replaces the group of every peer. That would
 * stop PostgreSQL on the silent members, which may be running a cluster.
 */
function whyOtherGroupMayLive({ own, peers }: RecoveryFacts): string | null {
  const answering = [own, ...peers].map(({ survey }) => survey.id)
  const { group } = own.survey
  for (const peer of peers) {
    const { survey } = peer
    // If this host has no Raft log, it assumes that a Raft group without a leader is its own former group.
    const isOwn =
      group === null ? !survey.hasLeader : survey.group === group || hasReplacedGroup(own.survey, survey.group)
    const unseen = [...survey.voters, ...survey.learners].filter((id) => !answering.includes(id))
    if (!isOwn && unseen.length > 0)
      return `${nameOf(peer)} belongs to another Raft group, which may run a cluster on ${namesText(unseen.map(addressOf))}. See matriarchctl status there. If it has no data, stop the agent of ${nameOf(peer)}, and run this again`
  }
  return null
}

/** Whether this host knows of an earlier `recover` that has replaced `group`. */
function hasReplacedGroup({ successor }: Survey, group: string | null): boolean {
  return group !== null && successor !== null && successor.replaces.includes(group)
}

/**
 * The peers that join the new Raft group. A peer that an earlier `matriarchctl recover` left out does not join: it is still in a replaced group, and
 * is not among the `members` of the successor. It may have timelines of its own, so it can come back only through `raft add`, which checks for them.
 */
export function peersJoiningNewGroup({ own, peers }: Pick<RecoveryFacts, 'own' | 'peers'>): readonly Peer[] {
  const { group, successor } = own.survey
  return peers.filter(
    ({ survey }) =>
      survey.group === group || !hasReplacedGroup(own.survey, survey.group) || successor?.members.includes(survey.id),
  )
}

function whyThisHostCannotLead({ own: { host }, view }: RecoveryFacts): string | null {
  const { name, systemIdentifier } = host
  if (systemIdentifier === null)
    return `${name} has no data. Run this on a host that has. If none is left: matriarchctl recover --from-backup`
  if (isSystemIdentifier(view.initialize) && view.initialize !== systemIdentifier)
    return `the data of ${name} have the system identifier ${systemIdentifier}, and the cluster has ${view.initialize}`
  return host.isNofailover
    ? `${name} has the tag nofailover. Run this on another host, or remove the tag and restart the agent`
    : null
}

/** Refuses beside a primary, and beside any PostgreSQL that answers without its agent, because that host is not lost. */
function whyServerRunsElsewhere({ peers, strays }: RecoveryFacts): string | null {
  const primary = peers.find(({ host }) => host?.isPrimary)
  if (primary) return `${nameOf(primary)} runs as a primary. Run this on that host`
  const stray = strays.find(({ role }) => role === 'primary') ?? strays[0]
  if (!stray) return null
  const { address, role } = stray
  const what = typeof role === 'string' ? `runs as a ${role}` : `runs, and may be a primary (${role.unknown})`
  return `PostgreSQL at ${address} ${what}, so that host is not lost. Start its agent or repair the network to its Raft port; or else stop that PostgreSQL`
}

/**
 * The member with the most WAL must lead. So this also refuses if a member cannot be compared, because its WAL is unreadable or its data have another
 * system identifier.
 */
function whyPeerMayHaveMoreWal(facts: RecoveryFacts): string | null {
  const own = facts.own.host
  const copies = peersJoiningNewGroup(facts)
    .filter(hasData)
    .map(({ host }) => host)
  const foreign = copies.find(({ systemIdentifier }) => systemIdentifier !== own.systemIdentifier)
  if (foreign)
    return `${foreign.name} has another database (system identifier ${foreign.systemIdentifier}, here ${own.systemIdentifier}). If the one here is right, ${STOP_IT}`
  const [first] = copies
  const { walEnd } = own
  if (!first) return null
  if (walEnd === null)
    return `the WAL of ${own.name} cannot be read, so ${first.name} may have more. Run this on that host`
  const [best] = copies
    .flatMap(({ name, walEnd: end }) => (end && compare(end, walEnd) > 0 ? [{ name, end }] : []))
    .sort((a, b) => compare(b.end, a.end))
  if (best)
    return `${best.name} has more WAL (${placeText(best.end)}) than ${own.name} (${placeText(walEnd)}). Run this on that host`
  const unread = copies.find((copy) => copy.walEnd === null)
  return unread
    ? `the WAL of ${unread.name} cannot be read, and it may have more. To go on without it, ${STOP_IT}`
    : null
}

/** Orders WAL positions by timeline first. A later timeline has the commits of a later primary, however far the earlier timeline went on. */
function compare(one: TimelinePosition, other: TimelinePosition): number {
  return one.timeline - other.timeline || one.lsn - other.lsn
}

function placeText({ lsn, timeline }: TimelinePosition): string {
  return `${printLsn(lsn)} on timeline ${timeline}`
}

/** Returns the consequences of `matriarchctl recover`, which the user has to confirm. */
export function consequences(facts: RecoveryFacts): readonly string[] {
  const { own, silent, settings } = facts
  const peers = peersJoiningNewGroup(facts)
  const { name, walEnd, lastCommitAt } = own.host
  const end = walEnd ? `ends at ${placeText(walEnd)}` : 'cannot be measured'
  const lost = silent.length > 0 ? namesText(silent) : null
  return [
    `${name} has had no Raft leader for ${spanText(own.survey.leaderlessMs)}.${lost ? ` No answer from ${lost}.` : ''}`,
    `${name} becomes the primary. Its WAL ${end}${lastCommitAt ? `; its last replayed commit is of ${lastCommitAt}` : ''}.`,
    ...(peers.length > 0 ? [`It is followed by ${namesText(peers.map(nameOf))}.`] : []),
    ...losses(facts).map((text) => `May be lost: ${text}.`),
    ...(isStrict(settings)
      ? ['synchronous_mode_strict is suspended: commits have only one copy until a standby streams.']
      : []),
    ...(settings.paused ? ['The cluster is paused, and will be resumed.'] : []),
    ...(lost
      ? [
          'Make sure that the lost hosts are off. If they run where this host cannot reach them, this causes split-brain.',
        ]
      : []),
  ]
}

export function isStrict(settings: ClusterSettings): boolean {
  return syncMode(settings) !== 'off' && settings.synchronousModeStrict
}

/** Lists what may be lost. `host.doubt` says why this host may lack WAL that it once had. */
function losses({ own: { host, survey }, view, settings }: RecoveryFacts): readonly string[] {
  const lastPrimary = view.status.leader?.name ?? lockOwner(view) ?? view.sync.leader
  const missing = view.status.lastLsn - (host.walEnd?.lsn ?? view.status.lastLsn)
  const mode = syncMode(settings) === 'off' ? '' : ', although they were acknowledged in a synchronous mode'
  const laterPrimaryLoss = 'all commits of a later primary, if the other hosts elected one after this host lost contact'
  return [
    ...(lastPrimary === host.name
      ? []
      : [`commits that ${lastPrimary ?? 'the last primary'} sent only to other hosts${mode}`]),
    ...(missing > 0
      ? [`at least ${bytesText(missing)} of WAL: the last primary had reached ${printLsn(view.status.lastLsn)}`]
      : []),
    ...(host.doubt === null ? [] : [`WAL that ${host.name} once had: ${host.doubt}`]),
    isDismissed(survey) ? `all commits since an earlier recovery, which left ${host.name} out` : laterPrimaryLoss,
  ]
}
