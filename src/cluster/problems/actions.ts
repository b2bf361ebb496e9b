/** The values of `action` in remedies, with their entries in the manual. Scripts act on them, so a released one keeps its meaning. */

export const HARMLESS_ACTIONS = {
  start_host: 'Start the host and its agent. For a witness, `member` is its Raft address.',
  start_postgres: 'Start PostgreSQL.',
  repair_standby: 'Start or repair a standby.',
  repair_network: 'Open a connection.',
  repair_dcs: 'Repair the DCS.',
  fix_address: 'Correct `restapi.connect_address`.',
  restore_mount: 'Bring back the data directory.',
  free_space: 'Free up disk space.',
  resume: 'End the pause.',
  resume_replay: 'Resume WAL replay.',
  restart: 'Restart PostgreSQL.',
  switchover: 'Switch over.',
  add_member: 'Add a server or witness.',
  repair_site: 'Repair the other site or the link.',
  set_up_backups: 'Set up backups.',
  edit_config: 'Change a setting.',
  repair: 'Follow the text, with judgement.',
  inspect: 'Look for the cause.',
  wait: 'Do nothing.',
} as const

/** These can cost data even where no loss is known, as when their condition is not met. */
export const RISKY_ACTIONS = {
  failover: 'Fail over.',
  stop_primary: 'Stop a second primary.',
  disable_strict_mode: 'Turn `synchronous_mode_strict` off.',
  reinit: 'Reinitialize the member.',
  recover: 'Run `matriarchctl recover`.',
  restore_backup: 'Restore a backup.',
  bootstrap: 'Create the cluster without absent members.',
  remove_cluster: 'Delete the cluster from the DCS.',
  replace_member: 'Replace a lost host.',
  remove_member: 'Remove a lost host.',
  promote_site: 'Promote this standby cluster.',
  rejoin_site: 'Make a site a standby cluster.',
  drop_slot: 'Drop a replication slot.',
  other: 'Unknown.',
} as const

export type Action = keyof typeof HARMLESS_ACTIONS | keyof typeof RISKY_ACTIONS
