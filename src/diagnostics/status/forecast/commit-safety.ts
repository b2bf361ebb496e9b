import { agentKind } from '../../../cluster/agent-kind.ts'
import { applicationName } from '../../../cluster/connections/application-name.ts'
import { parseStandbyNames } from '../../../cluster/connections/standby-names.ts'
import { isVoter } from '../../../cluster/keys/sync-state.ts'
import { cancelRisk } from '../../../cluster/reports/commit-wait.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import type { CommitSettings } from '../../../ports/postgres-sql.ts'
import { type AnsweringMember, answeringMembers, type ClusterFacts, hasProblem } from '../facts.ts'

/* A synchronous mode alone does not prove that a failover loses no commit. This file checks the settings and versions on which that depends. */

/** Says how a failover to one of `successors` may lose acknowledged commits despite a synchronous mode; `null`: it loses none. */
export function synchronousLossRisk(
  facts: ClusterFacts,
  leader: AnsweringMember,
  successors: readonly string[],
): string | null {
  const involved = [leader, ...answeringMembers(facts).filter(({ name }) => successors.includes(name))]
  const withoutFsync = involved.filter(({ report }) => report.commitSettings?.fsync === false).map(({ name }) => name)
  const names = leader.report.commitSettings?.standbyNames
  const reasons = [
    localCommitText(leader),
    names !== undefined && !parseStandbyNames(names)?.count ? 'commits wait for no standby now' : null,
    hasProblem(leader.report, 'sync_not_enforced') ? 'they may not wait for a standby yet' : null,
    withoutFsync.length > 0 ? `fsync is off on ${withoutFsync.join(', ')}` : null,
  ].filter((reason) => reason !== null)
  if (reasons.length > 0) return `commits may be lost, because ${reasons.join(', and ')}`
  const voters = votersOfPatroni(facts)
  if (voters.length > 0)
    return `commits may be lost if a standby has just restarted or the primary is only paused, because Patroni votes on ${voters.join(', ')}`
  const withoutSettings = involved.find(({ report }) => report.commitSettings === null)
  if (withoutSettings)
    return `whether commits are lost is unknown, because ${withoutSettings.name} does not report its settings`
  const library = leader.report.commitSettings?.commitWait
  const risk = library ? cancelRisk(leader.name, library)?.text : `${leader.name} runs a release before 6.0`
  return risk === undefined ? null : `a commit that its client has cancelled may be lost, because ${risk}`
}

/**
 * Whether the primary's settings ensure that no commit is acknowledged before it is on a standby that an election would find.
 * Besides a named standby, that needs `fsync`, no default of `synchronous_commit` that skips standbys, and no voter that runs Patroni.
 */
export function doCommitsWait({ fsync, standbyNames, localCommitSources }: CommitSettings, cluster: Cluster): boolean {
  const hasStandbys = Boolean(parseStandbyNames(standbyNames)?.count)
  return fsync && hasStandbys && localCommitSources.length === 0 && votersOfPatroni(cluster).length === 0
}

type Cluster = Pick<ClusterFacts, 'view' | 'settings'>

/** PostgreSQL 16 changed how it stores an application name. A member's report does not give its version, so the forms of both versions are tried. */
const NAMING_VERSIONS = [150000, 160000]

/**
 * Whether the sync key, as last read, matches the primary's `synchronous_standby_names`. The key may have been read a cycle ago, and the leader may
 * have changed both since. Returns true if the leader does not report the parameter.
 */
export function isSyncKeyInForce({ view: { sync }, settings }: Cluster, { report }: AnsweringMember): boolean {
  const live = report.commitSettings && parseStandbyNames(report.commitSettings.standbyNames)
  if (!live || syncMode(settings) === 'off' || report.inRecovery !== false) return true
  const listed = live.members.map((name) => name.toLowerCase())
  const isListed = (voter: string): boolean =>
    NAMING_VERSIONS.some((version) => listed.includes(applicationName(voter, version).toLowerCase()))
  if (listed.length !== sync.voters.length || !sync.voters.every(isListed)) return false
  // With `ANY n (…)`, all listed standbys but n may lack a commit. That number is what the key stores as `quorum`.
  return live.kind !== 'quorum' || listed.length === 0 || live.count + sync.quorum === listed.length
}

/**
 * Returns the quorum voters that Patroni runs. They can let a failover lose commits: in an election they report their replay
 * position and not the end of their WAL, and afterwards they go on confirming the old primary's WAL.
 */
function votersOfPatroni({ view, settings }: Cluster): readonly string[] {
  // With `quorum` 0 every voter has every acknowledged commit, so it does not matter which one wins.
  if (syncMode(settings) !== 'quorum' || view.sync.quorum === 0) return []
  const voters = view.members.filter(({ name, data }) => isVoter(view.sync, name) && agentKind(data) !== 'matriarch')
  return voters.map(({ name }) => name)
}

/** Warns of the defaults of `synchronous_commit` with which commits do not wait for the standbys. Returns `null` if none is known. */
export function localCommitText({ report }: Pick<AnsweringMember, 'report'>): string | null {
  const sources = report.commitSettings?.localCommitSources ?? []
  return sources.length === 0 ? null : `synchronous_commit is off or local by ${sources.join(', ')}`
}
