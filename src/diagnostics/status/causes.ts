/*
 * Links each problem to the one that it follows from. Invariant: every problem is an item of the list exactly once, because scripts
 * filter that list. A cause is as severe as its worst consequence, so a screen that lists only causes agrees with the exit code.
 */
import type { Problem } from '../../cluster/reports/problem.ts'
import { withoutAdvice } from './advice.ts'
import { markedWith, SEVERITIES, worstFirst } from './problem-order.ts'
import type { StatusCode } from './status-code.ts'
import { treesOf } from './trees.ts'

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
const REPLICA_IS_OUT: readonly StatusCode[] = [
  'member_silent',
  'not_running',
  'cannot_start',
  'data_unusable',
  'cannot_copy',
  'cannot_reach_leader',
  'disk_stalled',
  'no_stream',
  'voter_absent',
]

const CAUSES: Readonly<Partial<Record<StatusCode, Causes>>> = {
  not_running: {
    own: ['cannot_start', ...CANNOT_RUN, 'crash_loop', 'processes_hang', 'shutdown_waits', 'way_back', 'upgrade_stuck'],
  },
  cannot_start: { own: [...CANNOT_RUN, 'disk_stalled', 'processes_hang'] },
  crash_loop: { own: ['disk_full'] },
  cannot_reach_leader: { own: ['disk_full', 'disk_stalled', 'cannot_rewind'] },
  no_answer: {
    own: [
      'connections_full',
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
  no_stream: { own: [...CANNOT_FOLLOW, 'cannot_start', 'wal_incomplete'] },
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
  no_successor: {
    replica: [...REPLICA_IS_OUT, 'no_answer', 'lagging', 'wal_incomplete'],
    any: ['dcs_write_fails', 'no_standby'],
  },
}

/**
 * These consequences keep their advice, because following it ends the outage even while the cause lasts. The remedies of other consequences do not
 * work before the cause is gone.
 */
const WAYS_OUT: readonly StatusCode[] = ['no_standby', 'clients_not_admitted']

type Listed = Problem<StatusCode>

export function byCause(all: readonly Listed[], leader: string | null): readonly Problem[] {
  const trees = treesOf(
    all,
    (one) => one,
    (one) => causeOf(one, all, leader),
  )
  return worstFirst(trees.flatMap((tree) => grouped(tree.map(({ item }) => item))))
}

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

function grouped([cause, ...rest]: readonly Listed[]): readonly Problem[] {
  if (!cause || rest.length === 0) return cause ? [cause] : []
  const severity = SEVERITIES.find((worst) => [cause, ...rest].some((one) => one.severity === worst)) ?? cause.severity
  const consequences = rest.map((one) => (WAYS_OUT.includes(one.code) ? one : withoutAdvice(one)))
  return [{ ...cause, severity, consequences }, ...markedWith(cause, rest)]
}
