/*
 * Decides whether the data on this member's disk may take part in the cluster. A *database* here is a whole data directory, known by its system
 * identifier.
 *
 * Invariants:
 * - The `initialize` key names one database, and data with another system identifier never join.
 * - Only complete data may have their system identifier written to that key, and a DCS record counts only for the database that wrote it.
 */

import { clusterTimeline } from '../../cluster/keys/history.ts'
import { type ClusterView, isLocked, isSystemIdentifier } from '../../cluster/keys/view.ts'
import { upgradeSystems } from '../../cluster/partner-site.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import type { MarkedWork } from '../../ports/postgres-recovery.ts'
import { type CycleResult, fatal, result } from '../messages.ts'

/**
 * What the data directory holds. `hanging`: its disk does not answer. `no database`: it has files, but no readable system identifier. `unfinished`: a
 * marker shows that a copy, rewind or bootstrap was interrupted. `system` is the system identifier.
 */
export type Disk =
  | { readonly kind: 'hanging' | 'empty' | 'no database' }
  | { readonly kind: 'inaccessible'; readonly reason: string }
  | { readonly kind: 'unfinished'; readonly work: MarkedWork }
  | { readonly kind: 'database'; readonly system: string }

export interface StandingFacts {
  readonly name: string
  readonly disk: Disk
  readonly view: ClusterView
  readonly paused: boolean
  readonly holdsLock: boolean
  readonly isRunning: boolean
  /** A standby runs that this agent has never managed, and no request names it as the leader. */
  readonly isUnknownStandby: boolean
  /**
   * `demote-cluster --rejoin` has told this member to set its data aside. If the partner site was upgraded, `initialize` already has another
   * system identifier by then.
   */
  readonly isRejoining: boolean
}

/** Why this member takes no part in the cycle, and what it has to give up. */
export interface Obstacle {
  /** The result of the cycle. With `fill`, the data directory is empty, and the cycle goes on to create a new cluster or a copy in it. */
  readonly outcome: CycleResult | 'fill'
  /** What becomes of the server. `stop`: its files are gone, or belong to no cluster. `disown`: it keeps running when the agent exits. */
  readonly server?: 'stop' | 'disown'
  readonly releasesLock?: boolean
}

export interface DataDirectoryVerdict {
  readonly obstacle: Obstacle | null
  readonly problem?:
    | { readonly code: 'data_unusable'; readonly facts: Observed<'data_unusable'> }
    | { readonly code: 'foreign_data'; readonly facts: Observed<'foreign_data'> }
  /** Lines for the log. */
  readonly notes?: readonly (readonly [level: 'warning' | 'error' | 'critical', text: string])[]
  /** The system identifier to write to the `initialize` key, which makes it the cluster's. */
  readonly registers?: string
}

export function judgeDataDirectory(facts: StandingFacts): DataDirectoryVerdict {
  const { disk, paused, holdsLock } = facts
  // Builds an obstacle in which a leader releases its lock and ends the cycle with `asLeader`. Any other member gets `otherwise`.
  const releasingLock = (asLeader: CycleResult, otherwise: Obstacle['outcome']): Obstacle => ({
    outcome: holdsLock ? asLeader : otherwise,
    releasesLock: holdsLock,
  })
  switch (disk.kind) {
    case 'database':
      return standingOfDatabase(facts, disk.system)
    case 'hanging':
      return { obstacle: { outcome: result('waiting-for-disk') } }
    case 'no database':
      // The lock is released, because leaving it to expire would cost `ttl`, and it would never expire if it shares its session with the member key.
      // A running server may take writes, so its lock is not released.
      return {
        obstacle: { outcome: result('system-id-invalid'), releasesLock: holdsLock && !facts.isRunning },
        problem: { code: 'data_unusable', facts: { case: 'no_database' } },
      }
    case 'unfinished': {
      if (paused)
        return { obstacle: releasingLock(result('paused-lock-removed-not-running'), result('paused-not-running')) }
      const next = result(disk.work === 'copy' ? 'wait-for-leader' : 'start-failed')
      const obstacle = releasingLock(result('lock-removed-start-failed'), next)
      // The server of an unfinished bootstrap (`setup`) outlives its agent. It is stopped, or it would be a second primary when the bootstrap is
      // tried again.
      return { obstacle: disk.work === 'setup' ? { ...obstacle, server: 'stop' } : obstacle }
    }
    case 'empty': {
      const next = paused ? result('paused-directory-empty') : 'fill'
      return { obstacle: { ...releasingLock(result('lock-released-directory-empty'), next), server: 'stop' } }
    }
    case 'inaccessible': {
      const next = result('directory-inaccessible', disk.reason)
      return {
        obstacle: { ...releasingLock(result('lock-released-directory-inaccessible'), next), server: 'stop' },
        problem: { code: 'data_unusable', facts: { case: 'unreadable', error: disk.reason } },
        notes: [
          ['error', `The agent cannot read the data directory. Check its mount, owner and permissions: ${disk.reason}`],
        ],
      }
    }
  }
}

/** `initialize` has no system identifier, and neither a leader nor a DBA in a pause is about to write one. */
export function lacksSystemIdentifier(view: ClusterView, paused: boolean): boolean {
  return !isSystemIdentifier(view.initialize) && !isLocked(view) && !paused
}

/** The verdict on complete data with the system identifier `system`. If the cluster has no identifier yet, theirs is registered as the cluster's. */
function standingOfDatabase(facts: StandingFacts, system: string): DataDirectoryVerdict {
  const { view, paused, name } = facts
  if (lacksSystemIdentifier(view, paused))
    return facts.isUnknownStandby ? unknownStandbyStanding(name) : { obstacle: null, registers: system }
  const isForeign = isSystemIdentifier(view.initialize) && view.initialize !== system
  // Data with another system identifier are tolerated only if they are this site's own from before the partner's upgrade, which has recorded that
  // identifier. `isRejoining` alone would also be true of any later agent that is misconfigured with an unrelated database.
  const isPreUpgradeData = facts.isRejoining && upgradeSystems(view.config?.document ?? {}).includes(system)
  return isForeign && !isPreUpgradeData ? foreignDataStanding(facts, system) : { obstacle: null }
}

/** The verdict on a standby that this agent has never managed. Its primary may run without an agent, so a promotion could cause a split-brain. */
function unknownStandbyStanding(name: string): DataDirectoryVerdict {
  return {
    obstacle: { outcome: fatal('join-aborted'), server: 'disown' },
    notes: [
      ['error', 'No initialize key in DCS and PostgreSQL is running as replica, aborting start'],
      ['error', 'Start the agent on the host of the primary first, and then this one'],
      [
        'error',
        `If there is no primary any more, say which copy of the data counts: matriarchctl failover --candidate ${name}`,
      ],
    ],
  }
}

/**
 * The verdict on data with another system identifier. In a pause a DBA may be upgrading them, so the agent keeps running. Otherwise it exits,
 * and its last member key says why.
 */
function foreignDataStanding(
  { name, view: { initialize }, paused, holdsLock }: StandingFacts,
  system: string,
): DataDirectoryVerdict {
  const both = `${initialize} != ${system}`
  if (paused)
    return {
      obstacle: holdsLock ? { outcome: result('lock-released-system-id'), releasesLock: true } : null,
      notes: [
        [
          'warning',
          `The initialize key and the data directory have different system IDs (${both}). Unless they agree again, this agent exits when the pause ends`,
        ],
      ],
    }
  return {
    obstacle: { outcome: fatal('system-id-mismatch') },
    problem: { code: 'foreign_data', facts: { own: system, cluster: String(initialize) } },
    notes: [['critical', `system ID mismatch, node ${name} belongs to a different cluster: ${both}`]],
  }
}

/**
 * Whether `status` and `history` describe these data as they were before pg_upgrade. The records carry no system identifier. But pg_upgrade
 * goes back to timeline 1 and continues after the old WAL, whereas a backup of the last leader has both an older timeline and an older
 * position.
 */
export function isUpgradedSince({ status, history }: ClusterView, name: string, control: ControlData): boolean {
  const lastLeader = status.leader?.name ?? history?.records?.at(-1)?.leader
  const isBackOnFirstTimeline = control.checkpointTimeline === 1 && clusterTimeline(history) > 1
  return lastLeader === name && isBackOnFirstTimeline && (control.checkpointLsn ?? 0) > status.lastLsn
}
