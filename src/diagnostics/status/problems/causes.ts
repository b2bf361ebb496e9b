/*
 * One fault often causes several problems: a full disk stops a standby, and then commits wait. So `status` links each problem to its cause, and shows
 * the DBA what to repair first.
 *
 * Invariant: every problem is an item of the list exactly once, because scripts filter that list. A cause is as severe as its worst consequence, so a
 * screen that lists only causes agrees with the exit code.
 */
import type { Action } from '../../../cluster/reports/advice-codes.ts'
import type { Problem } from '../../../cluster/reports/problem.ts'
import { withoutAdvice } from '../advice/advice.ts'
import { isDrastic } from '../advice/ways.ts'
import type { StatusCode } from '../status-code.ts'
import { treesOf } from '../views/trees.ts'
import { SEVERITIES, withCausedBy, worstFirst } from './problem-order.ts'

/** The problems that can explain a problem, the likeliest first. */
interface Causes {
  /** Causes on the same member. */
  readonly own?: readonly StatusCode[]
  /** Causes on a replica or in the cluster as a whole. */
  readonly replica?: readonly StatusCode[]
  /** Causes on any member or in the cluster as a whole. If a problem lists its own code here, its first report is the cause of the others. */
  readonly any?: readonly StatusCode[]
}

const CANNOT_RUN: readonly StatusCode[] = [
  'disk_full',
  'data_unusable',
  'cannot_copy',
  'cannot_rewind',
  'site_rejoin_waits',
]
const CANNOT_FOLLOW: readonly StatusCode[] = [
  'cannot_reach_leader',
  'cannot_rewind',
  'disk_full',
  'disk_stalled',
  'raft_storage',
]
const STANDBY_FAULTS: readonly StatusCode[] = [
  'not_running',
  'cannot_start',
  'data_unusable',
  'cannot_copy',
  'cannot_reach_leader',
  'disk_stalled',
  'no_stream',
]
const REPLICA_IS_OUT: readonly StatusCode[] = ['member_silent', ...STANDBY_FAULTS, 'voter_absent']

/** Maps the code of a problem to the codes of the problems that can cause it. */
const CAUSES: Readonly<Partial<Record<StatusCode, Causes>>> = {
  not_running: {
    own: ['cannot_start', ...CANNOT_RUN, 'crash_loop', 'processes_hang', 'shutdown_waits', 'way_back', 'upgrade_stuck'],
  },
  cannot_start: { own: [...CANNOT_RUN, 'disk_stalled', 'processes_hang'] },
  crash_loop: { own: ['disk_full', 'cannot_start'] },
  cannot_reach_leader: { own: ['disk_full', 'disk_stalled', 'cannot_rewind'], any: ['logins_wait'] },
  no_answer: {
    own: [
      'connections_full',
      'logins_wait',
      'connections_slow',
      'not_responding',
      'disk_stalled',
      'crash_loop',
      'cannot_log_in',
      'cannot_query',
      'suspended',
    ],
  },
  cannot_log_in: { own: ['login_fails', 'connections_full', 'disk_full'] },
  probe_unavailable: { own: ['disk_full'] },
  configuration_differs: { own: ['disk_full'] },
  suspended: { own: ['not_responding'] },
  no_stream: { own: [...CANNOT_FOLLOW, 'cannot_start', 'wal_incomplete'], any: ['logins_wait'] },
  lagging: { own: [...CANNOT_FOLLOW, 'no_stream'] },
  raft_storage: { own: ['disk_stalled'] },
  raft_disk_space: { own: ['raft_storage'] },
  disk_full: { own: ['unarchived_wal', 'retained_wal', 'checkpoint_wal'] },
  checkpoint_wal: { any: ['unarchived_wal'] },
  unarchived_wal: { any: ['archive_fails'] },
  archive_fails: { any: ['archive_fails'] },
  ca_rotation_unfinished: { any: ['ca_rotation_unfinished'] },
  wal_not_archived: { any: ['archive_fails'] },
  backup_fails: { any: ['archive_fails'] },
  no_dcs: { own: ['raft_storage'] },
  dcs_write_fails: { own: ['no_dcs', 'raft_storage'], any: ['dcs_silent'] },
  no_standby: { own: ['clients_not_admitted'], replica: REPLICA_IS_OUT },
  clients_not_admitted: { replica: REPLICA_IS_OUT },
  commits_wait: { own: ['clients_not_admitted', 'no_standby'], replica: REPLICA_IS_OUT },
  single_copy: { replica: REPLICA_IS_OUT },
  strict_mode_suspended: { replica: ['way_back'] },
  no_successor: {
    replica: [...REPLICA_IS_OUT, 'no_answer', 'lagging', 'wal_incomplete'],
    any: ['dcs_write_fails', 'no_standby'],
  },
}

/**
 * These consequences keep their advice, because following it ends the outage even while the cause lasts. The remedies of other consequences do not
 * work before the cause is gone.
 */
const KEEP_THEIR_ADVICE: readonly StatusCode[] = ['no_standby', 'clients_not_admitted']

type Listed = Problem<StatusCode>

/** Attaches each problem to its root cause, and sorts the list by severity, but with the safe repairs of standbys ahead of drastic advice. */
export function groupByCause(all: readonly Listed[], leader: string | null): readonly Problem[] {
  // Each problem is its own key, and its parent is its direct cause. A tree is a flat list that begins with the root cause.
  const trees = treesOf(
    all,
    (one) => one,
    (one) => causeOf(one, all, leader),
  )
  return repairsFirst(worstFirst(trees.flatMap((tree) => grouped(tree.map(({ item }) => item)))))
}

const DO_WITHOUT_STANDBY: readonly Action[] = ['disable_strict_mode', 'replace_member', 'remove_member']

/**
 * Moves the safe repairs of standbys ahead of any advice to turn strict mode off, or to replace or remove a member. A repair may make that advice
 * needless.
 */
function repairsFirst(listed: readonly Problem[]): readonly Problem[] {
  // A root cause with its consequences. A consequence's own item (`causedBy`) is empty, because it is counted with its cause.
  const treeOf = (one: Problem): readonly Problem[] => (one.causedBy ? [] : [one, ...(one.consequences ?? [])])
  const waysOf = (one: Problem): Problem['ways'] => treeOf(one).flatMap(({ ways }) => ways)
  const firstSacrificeAt = listed.findIndex((one) =>
    waysOf(one).some(({ action }) => DO_WITHOUT_STANDBY.includes(action)),
  )
  if (firstSacrificeAt < 0) return listed
  const isRepair = (one: Problem): boolean =>
    treeOf(one).some(({ code }) => STANDBY_FAULTS.some((fault) => fault === code)) && !waysOf(one).some(isDrastic)
  const rest = listed.slice(firstSacrificeAt)
  return [...listed.slice(0, firstSacrificeAt), ...rest.filter(isRepair), ...rest.filter((one) => !isRepair(one))]
}

/** The direct cause of a problem: the likeliest one on the same member, or else on a replica, or else anywhere; `null`: there is none. */
function causeOf({ code, member }: Listed, all: readonly Listed[], leader: string | null): Listed | null {
  const { own = [], replica = [], any = [] } = CAUSES[code] ?? {}
  const among = (codes: readonly StatusCode[], counts: (other: Listed) => boolean): Listed | undefined =>
    codes.flatMap((cause) => all.filter((other) => other.code === cause && counts(other)))[0]
  return (
    among(own, (other) => other.member === member) ??
    among(replica, (other) => other.member !== leader) ??
    among(any, () => true) ??
    null
  )
}

/** Returns the root cause of one tree, with its consequences attached, followed by those consequences as items of their own. */
function grouped([cause, ...rest]: readonly Listed[]): readonly Problem[] {
  if (!cause || rest.length === 0) return cause ? [cause] : []
  const severity = SEVERITIES.find((worst) => [cause, ...rest].some((one) => one.severity === worst)) ?? cause.severity
  const consequences = rest.map((one) => (KEEP_THEIR_ADVICE.includes(one.code) ? one : withoutAdvice(one)))
  return [{ ...cause, severity, consequences }, ...withCausedBy(cause, rest)]
}
