/*
 * Whether a running server needs a reload or a restart to follow its upstream.
 * The files are judged first, because reading the settings costs a query.
 */
import type { RecoveryDifference } from '../../ports/postgres-settings.ts'
import { isRecoverySetting, RECOVERY_NAMES } from './recovery-names.ts'
import { type LiveSetting, planSettings, type Setting, strongestAction } from './settings-plan.ts'

export interface StandbyFiles {
  readonly hasStandbySignal: boolean
  /** The server was a primary, and has started without the checks that a former primary must pass before it streams (prepare-standby.ts). */
  readonly isUnprepared: boolean
}

/** PostgreSQL reads `standby.signal` only at a start, and the checks of a former primary need a stopped server. */
export function mustRestartToFollow(files: StandbyFiles, wantsUpstream: boolean): boolean {
  return !files.hasStandbySignal || (wantsUpstream && files.isUnprepared)
}

const DEFAULT_VALUES: Readonly<Record<string, string>> = {
  recovery_min_apply_delay: '0',
  recovery_target_timeline: 'latest',
}
/** The version from which a reload changes the setting. Recovery targets always need a restart, and the unlisted settings never do. */
const RELOADED_FROM: Readonly<Record<string, number>> = {
  primary_conninfo: 130000,
  primary_slot_name: 130000,
  restore_command: 140000,
}

/** What pg_settings shows of recovery on a server that has loaded these settings from the agent's postgresql.conf. */
export function recoverySettingsFromLines(lines: ReadonlyMap<string, string>, version: number): readonly LiveSetting[] {
  return RECOVERY_NAMES.map((name) => ({
    name,
    setting: lines.get(name) ?? DEFAULT_VALUES[name] ?? '',
    ...(name === 'recovery_min_apply_delay' ? { vartype: 'integer', unit: 'ms' } : { vartype: 'string', unit: null }),
    changedBy: name.startsWith('recovery_target') || version < (RELOADED_FROM[name] ?? 0) ? 'restart' : 'reload',
    source: 'agent',
  }))
}

/**
 * Compares the wanted recovery settings with those of the running server. It ignores what does not change the recovery: the text of the file,
 * `primary_slot_name` without an upstream, `recovery_target_action` and `recovery_target_inclusive`.
 */
export function recoveryDifferenceOf(
  wanted: readonly Setting[],
  present: readonly LiveSetting[],
  version: number,
): RecoveryDifference {
  const hasUpstream = wanted.some(({ name, value }) => name === 'primary_conninfo' && value !== '')
  const affectsRecovery = ({ name }: { readonly name: string }): boolean =>
    isRecoverySetting(name) && !/_(action|inclusive)$/.test(name) && (hasUpstream || name !== 'primary_slot_name')
  const rows = present.filter(affectsRecovery).map((row): [string, LiveSetting] => {
    const isSet = row.setting !== (DEFAULT_VALUES[row.name] ?? '')
    // A value from ALTER SYSTEM counts as the agent's, because the agent also removes recovery settings from postgresql.auto.conf.
    const source = isSet ? (row.source === 'alter system' ? 'agent' : row.source) : 'other'
    return [row.name, { ...row, source }]
  })
  const setByAgent = rows.filter(([, { source }]) => source === 'agent')
  const written = new Map(setByAgent.map(([name, { setting }]) => [name, { name, value: setting }]))
  const facts = { wanted: wanted.filter(affectsRecovery), version, live: new Map(rows), trials: new Map(), written }
  const action = strongestAction(planSettings(facts).filter(({ replaces }) => replaces !== null))
  return action === 'nothing' ? 'none' : action
}

/** An adopted standby runs with the postgresql.conf of its former agent, which may be another release or Patroni. That file is rewritten once. */
export function withInheritedFile(difference: RecoveryDifference, isInherited: boolean): RecoveryDifference {
  return difference === 'none' && isInherited ? 'reload' : difference
}
