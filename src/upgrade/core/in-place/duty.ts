/*
 * In an in-place upgrade the leader runs pg_upgrade on its own data, one replica (`kept`) stays down with the old data for a rollback, and the others
 * link their files or are copied anew. This file derives each member's next step from the upgrade record in the DCS. Its phases are `preparing`, `converting`, `starting`
 * (the new version is in force from here on), `upgraded` and `finished`. An abort ends in `called off`, and a rollback goes through `returning` to
 * `returned`. A member's system identifier shows whether its data are of the old or the new version.
 */
import { canBeCalledOff, generationInForce, type InPlaceRecord } from './record.ts'

/** What one member knows. */
export interface DutyFacts {
  readonly name: string
  readonly record: InPlaceRecord | null
  readonly lockOwner: string | null
  /** The owner of the lock says that its primary runs. */
  readonly leaderRuns: boolean
  readonly isPaused: boolean
  /** The system identifier in the DCS. */
  readonly clusterSystem: string | null
  /** The system identifier of the data directory, or `null` if it is empty. */
  readonly ownSystem: string | null
  /** This run of the agent has made the empty new cluster that the upgrade record names, and has not begun to convert the data. */
  readonly isPrepared: boolean
  /** The folder in which the data is converted exists. */
  readonly hasWorkFolder: boolean
  /** `demote-cluster --rejoin` has ordered this member to set its data aside, which the HA cycle does. */
  readonly isRejoining: boolean
}

export type Duty =
  /**
   * With these two duties, the usual HA cycle runs. With any other duty, the cycle only keeps the lock. `prepare` also has the leader create and
   * check the empty new cluster.
   */
  | { readonly kind: 'serve' | 'prepare' }
  | { readonly kind: 'abort'; readonly reason: string }
  /**
   * - `promise`: a replica adds itself to the record's `ready`, and so undertakes not to take over while the leader's server is down. This is
   *   unrelated to a voter's promise in quorum mode.
   * - `wait`: it has done so.
   * - `convert`: the leader stops its server and runs pg_upgrade.
   * - `settle files`: the member puts the data of the version in force into its data directory, and removes the work folder.
   */
  | { readonly kind: 'promise' | 'wait' | 'convert' | 'settle files' }
  /** The member takes the lock, and updates the DCS to match its own data, such as the system identifier. */
  | { readonly kind: 'lead' }
  /** The member runs no server and holds no lock. With `keep the way back`, its data are those that a rollback would use. */
  | { readonly kind: 'stay down' | 'keep the way back' }
  /** The member gives up its data, which is of the version that is no longer in force. The usual cycle then copies the leader. */
  | { readonly kind: 'delete data' | 'put data aside' }
  /** The member links the files of its old data into the new cluster. If it cannot, it deletes them, as for `delete data`. */
  | { readonly kind: 'link or copy' }

/** What a member has to do for an upgrade in place now. Each duty can be begun again after a crash. */
export function dutyOf(facts: DutyFacts): Duty {
  const { record, name, ownSystem } = facts
  // An upgrade can be called off in the phases `preparing` and `converting`.
  if (record && canBeCalledOff(record)) return dutyBeforeNewVersion(facts, record)
  if (facts.hasWorkFolder) return { kind: 'settle files' }
  // An `adopted` record was copied from the partner site by a rejoin. It only selects the binaries, and gives no member a duty.
  if (!record || record.phase === 'called off' || record.adopted || facts.isRejoining) return { kind: 'serve' }
  const { phase, kept, leader } = record
  const hasRollbackData = name === kept && ownSystem === record.old.system
  if (hasRollbackData && (phase === 'starting' || phase === 'upgraded')) return { kind: 'keep the way back' }
  // While the upgrade or its rollback takes effect, only the member that has the data for it leads, and all others stay down.
  if (phase === 'starting') return { kind: name === leader && ownSystem === record.new.system ? 'lead' : 'stay down' }
  if (phase === 'returning') return { kind: hasRollbackData ? 'lead' : 'stay down' }
  return dutyAfterVersionChange(facts, record)
}

/** The duty in the phases `preparing` and `converting`, in which the old version is in force and the upgrade can be aborted without loss. */
function dutyBeforeNewVersion(facts: DutyFacts, { phase, leader, ready }: InPlaceRecord): Duty {
  const { name, lockOwner, isPaused, isPrepared, hasWorkFolder } = facts
  if (lockOwner !== leader) return { kind: 'abort', reason: `${leader} has lost the lock` }
  if (isPaused) return { kind: 'abort', reason: 'the cluster was paused' }
  if (name === leader) {
    if (phase === 'preparing') return { kind: 'prepare' }
    return isPrepared ? { kind: 'convert' } : { kind: 'abort', reason: `the agent of ${leader} was interrupted` }
  }
  if (hasWorkFolder) return { kind: 'settle files' }
  if (phase === 'preparing') return { kind: 'serve' }
  return { kind: ready.includes(name) ? 'wait' : 'promise' }
}

/**
 * Returns a member's duty after the upgrade or its rollback has taken effect. A member gives up its data only if the upgrade record names that data,
 * the DCS agrees with the record, and a primary runs with the data of the other version.
 */
function dutyAfterVersionChange(facts: DutyFacts, record: InPlaceRecord): Duty {
  const { name, ownSystem, clusterSystem, leaderRuns, lockOwner, isPaused } = facts
  const isRolledBack = record.phase === 'returned'
  const abandoned = isRolledBack ? record.new : record.old
  if (ownSystem !== abandoned.system) return { kind: 'serve' }
  // Another member's primary runs, and the DCS has the system identifier of the version in force.
  const isReplaced = leaderRuns && lockOwner !== name && clusterSystem === generationInForce(record).system
  if (!isReplaced || isPaused) return { kind: 'stay down' }
  if (!isRolledBack) return { kind: 'link or copy' }
  // After a rollback the former leader's data hold the commits made on the new version, so they are kept.
  return { kind: name === record.leader ? 'put data aside' : 'delete data' }
}

/**
 * Whether each replica has noted its way, and so has no more use for the list of links. The member keys cannot tell: a replica has none while its
 * agent restarts, and the operator replaces the kept replica's pod just after `finish`.
 */
export function isListSpent({ phase, ready, replicas = {} }: InPlaceRecord): boolean {
  return phase === 'finished' && ready.every((name) => Object.hasOwn(replicas, name))
}
