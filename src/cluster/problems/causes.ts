/* Lists of codes that several entries name as their causes. */

export const CANNOT_RUN = ['disk_full', 'data_unusable', 'cannot_copy', 'cannot_rewind', 'site_rejoin_waits']
export const CANNOT_FOLLOW = ['cannot_reach_leader', 'cannot_rewind', 'disk_full', 'disk_stalled', 'raft_storage']
export const STANDBY_FAULTS = [
  'not_running',
  'cannot_start',
  'data_unusable',
  'cannot_copy',
  'cannot_reach_leader',
  'disk_stalled',
  'no_stream',
]
export const REPLICA_IS_OUT = ['member_silent', ...STANDBY_FAULTS, 'voter_absent']
