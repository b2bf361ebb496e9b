/**
 * The first item of a cluster in which no member can take over, because the last leader is absent or has no data. It names the way without
 * loss first, and then the way with loss and its size.
 */
import { pending } from '../../cluster/keys/failover-request.ts'
import { lackWords, lastLeaderOf, provenLack, sharedEnd } from '../../cluster/keys/last-leader.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import { isSystemIdentifier, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { bytesText, namesText } from '../../cluster/text/quantities.ts'
import type { Found } from './causes.ts'
import { commandLine } from './command-line.ts'
import {
  type ClusterFacts,
  dcsObstacle,
  type HeardMember,
  hasNoData,
  heardMembers,
  hearsStore,
  isMisaddressed,
} from './facts.ts'
import { sharedProblem } from './outsiders.ts'
import { verdictOf } from './verdict.ts'

export function waysToPrimary(facts: ClusterFacts): Found | null {
  if (!needsPerson(facts)) return null
  const last = lastLeaderOf(facts.view)
  const seen = facts.members.find(({ name }) => name === last)
  if (last !== null && !seen?.report) return seen && isMisaddressed(facts, seen) ? null : absentLeader(facts, last)
  if (facts.members.every(hasNoData)) return withoutAnyData(facts)
  return seen && hasNoData(seen) ? emptyLeader(facts, seen.name) : null
}

/** A pause, a standby cluster, a replaced site and a failing or outdated DCS have their own items, and a failover helps in none of them. */
function needsPerson(facts: ClusterFacts): boolean {
  const { view, settings, candidates } = facts
  if (settings.paused || settings.standbyCluster || sharedProblem(facts, 'site_replaced')) return false
  if (!hearsStore(facts) || lockOwner(view) !== null || !isSystemIdentifier(view.initialize)) return false
  if (pending(view.failover)?.scheduledAt === null || candidates.some(({ verdict }) => verdict === 'fit')) return false
  if (facts.members.some(({ name }) => dcsObstacle(facts.members, name) !== null)) return false
  return verdictOf(facts).code === 'no-primary'
}

function absentLeader(facts: ClusterFacts, last: string): Found {
  const best = bestStandby(facts)
  const start = facts.isOnKubernetes ? `Start ${last}: check its pod and its node.` : `Start ${last} and its agent.`
  const otherwise = best
    ? ` Only if it is lost for good, make sure that it is off, and ${failover(facts, last, best)}`
    : ''
  return {
    reason: 'last_leader_absent',
    severity: 'error',
    text: lackWords(last, best?.name ?? 'every other member', best ? lackOf(facts, best) : 0),
    todo: `${start} That loses no commit.${otherwise}`,
  }
}

function emptyLeader(facts: ClusterFacts, last: string): Found {
  const best = bestStandby(facts)
  return {
    reason: 'data_missing',
    severity: 'error',
    text: `${last} led last, and its data directory is empty`,
    todo: `Check its mounts and postgresql.data_dir.${best ? ` Only if its data are lost for good, ${failover(facts, last, best)}` : ''}`,
  }
}

function withoutAnyData({ scope }: ClusterFacts): Found {
  const remove = commandLine`matriarchctl remove ${scope}`
  return {
    reason: 'data_missing',
    severity: 'error',
    text: 'the DCS remembers a database that no running member has',
    todo: `Check the mounts and postgresql.data_dir, and start any host that still has the data. Otherwise restore a backup: see docs/disaster-recovery.md. Only to begin again with an empty database, run ${remove}`,
  }
}

/** The running standby with the most of the cluster's WAL, among those that may be promoted. */
function bestStandby(facts: ClusterFacts): HeardMember | undefined {
  const { view } = facts
  const endOf = ({ report }: HeardMember): number => sharedEnd(view, report) ?? 0
  return heardMembers(facts)
    .filter(({ report }) => report.state === 'running' && report.inRecovery === true && !report.watchdogFailed)
    .filter(({ name }) => !isNofailover(memberNamed(view, name)?.data.tags ?? {}))
    .sort((a, b) => endOf(b) - endOf(a))[0]
}

/** A standby that has not replayed all of its WAL since its start has more than it reports. */
function lackOf({ view }: ClusterFacts, { report }: HeardMember): number {
  return provenLack(view, { lsn: report.provenLsn ?? null, timeline: report.timeline })
}

function failover(facts: ClusterFacts, last: string, best: HeardMember): string {
  const bytes = lackOf(facts, best)
  const loss = bytes > 0 ? `the commits in at least ${bytesText(bytes)} of WAL` : `the commits that ${best.name} lacks`
  const unknown = facts.members
    .filter((one) => one.name !== last && (one.report?.lsn ?? null) === null && !hasNoData(one))
    .map(({ name }) => name)
  const first = unknown.length === 0 ? '' : `start ${namesText(unknown)}, which may have more WAL. If that fails, `
  return `${first}give up ${loss}: ${commandLine`matriarchctl failover ${facts.scope} --candidate ${best.name}`}`
}
