import type { ProblemCode } from '../../cluster/member-problem.ts'
import type { StallCause } from '../../cluster/progress.ts'

/** What a finding about a member is: a problem that it reports, a stall, or something that `status` concludes. */
export type Topic =
  | ProblemCode
  | StallCause
  | 'not running'
  | 'no answer'
  | 'suspended'
  | 'no DCS'
  | 'no stream'
  | 'behind'
  | 'disk space'
  | 'Raft disk space'
  | 'retained WAL'
  | 'unarchived WAL'

const CANNOT_RUN: readonly Topic[] = ['cannot_start', 'cannot_rewind', 'cannot_copy', 'data_unusable', 'disk_full']
const CANNOT_FOLLOW: readonly Topic[] = [
  'cannot_reach_leader',
  'cannot_rewind',
  'disk_full',
  'disk_stalled',
  'raft_storage',
]

/** Each symptom with the findings on the same member that explain it. There is no cycle, so a cause is always left. */
const EXPLAINED_BY: Readonly<Partial<Record<Topic, readonly Topic[]>>> = {
  'not running': [...CANNOT_RUN, 'crash_loop', 'processes_hang', 'shutdown_waits', 'way_back', 'upgrade_stuck'],
  'no answer': [
    'connections_full',
    'not_responding',
    'disk_stalled',
    'crash_loop',
    'cannot_log_in',
    'cannot_query',
    'suspended',
  ],
  cannot_log_in: ['login_fails'],
  suspended: ['not_responding'],
  'no stream': [...CANNOT_FOLLOW, 'cannot_start', 'wal_incomplete'],
  behind: [...CANNOT_FOLLOW, 'no stream'],
  'disk space': ['disk_full'],
  'Raft disk space': ['disk_full', 'raft_storage'],
  wal_retained: ['retained WAL', 'unarchived WAL'],
  archive_fails: ['unarchived WAL'],
  disk_full: ['retained WAL', 'unarchived WAL'],
  'no DCS': ['raft_storage'],
  commits_wait: ['clients_not_admitted'],
  dcs_write_fails: ['no DCS', 'raft_storage'],
}

/** One fault is listed once: by its cause, where that is among the findings. */
export function withoutSymptoms<T extends { readonly topic?: Topic }>(found: readonly T[]): readonly T[] {
  const isFound = (cause: Topic): boolean => found.some(({ topic }) => topic === cause)
  return found.filter(({ topic }) => !(topic && EXPLAINED_BY[topic]?.some(isFound)))
}
