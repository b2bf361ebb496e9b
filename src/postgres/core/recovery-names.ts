const TARGETS = ['', '_lsn', '_name', '_time', '_xid'].map((kind) => `recovery_target${kind}`)

/** With these values a standby replays all WAL of its source, without a recovery target. */
export const STANDBY_DEFAULTS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(TARGETS.map((name) => [name, ''])),
  recovery_target_timeline: 'latest',
  primary_conninfo: '',
}

/** The names of all recovery settings, including those that only a configuration from before PostgreSQL 12 has. */
export const RECOVERY_NAMES: readonly string[] = [
  ...Object.keys(STANDBY_DEFAULTS),
  'primary_slot_name',
  'restore_command',
  'archive_cleanup_command',
  'recovery_end_command',
  'recovery_min_apply_delay',
  'promote_trigger_file',
  'recovery_target_action',
  'recovery_target_inclusive',
  'standby_mode',
  'trigger_file',
  'pause_at_recovery_target',
]

export function isRecoverySetting(name: string): boolean {
  return RECOVERY_NAMES.includes(name.toLowerCase())
}

/** Whether the agent alone chooses this setting for a standby, so that a value in `recovery_conf` is ignored. */
export function isChosenByAgent(name: string): boolean {
  return /recovery_target|^primary_(conninfo|slot_name)$|^standby_mode$/i.test(name)
}
