/*
 * Compares the wanted settings with the agent's postgresql.conf and with pg_settings. For each server parameter and recovery setting, it says what to
 * write and whether the server needs a reload or a restart.
 *
 * Invariants:
 * - No planned value is one that PostgreSQL is known to refuse, and none has a name that it may lack. One such line keeps a server from starting, and
 *   an unknown name makes it ignore every reload.
 * - The plan converges. Once the planned values are written and loaded, the same wanted settings need no further action.
 * - A value that another file gives is the user's. The agent overrides it if a different value is wanted, but never plans to remove it.
 */
import { checkByTable } from './parameter-rules.ts'
import { isRecoverySetting } from './recovery-names.ts'
import { isEquivalent } from './setting-values.ts'

export interface Setting {
  readonly name: string
  readonly value: string
}

/** A row of pg_settings. */
export interface LiveSetting {
  readonly name: string
  readonly setting: string
  readonly unit: string | null
  readonly vartype: string
  readonly changedBy: 'reload' | 'restart' | 'nothing'
  readonly source: 'agent' | 'alter system' | 'command line' | 'other'
}

/** What the `postgres` program answers when it is tried with a setting. */
export type SettingTrialResult = 'accepted' | 'unknown name' | 'read-only' | 'refused value'

/**
 * Why a wanted value is not written. `invalid value`: the built-in parameter table rejects it. `unconfirmed name`: that table lacks the name, and the
 * `postgres` program has not answered yet.
 */
export type LeftOut = Exclude<SettingTrialResult, 'accepted'> | 'invalid value' | 'unconfirmed name'

/** The maps are by lower-case name. */
export interface SettingsFacts {
  readonly wanted: readonly Setting[]
  /** As `server_version_num`. */
  readonly version: number
  /** What the `postgres` program has answered for the settings of `settingsToTry`. A setting that has no answer yet is missing. */
  readonly trials: ReadonlyMap<string, SettingTrialResult>
  /** The settings in the agent's postgresql.conf. */
  readonly written: ReadonlyMap<string, Setting>
  /** The server's rows of pg_settings; `null`: no server runs, or it was not asked. */
  readonly live: ReadonlyMap<string, LiveSetting> | null
}

export interface SettingVerdict {
  readonly name: string
  /** The value to write into the agent's postgresql.conf; `null`: no line. */
  readonly value: string | null
  /** Even a setting that is left out may need an action, to remove its earlier value. */
  readonly action: 'nothing' | 'reload' | 'restart'
  /** The server's row of pg_settings, if the server runs with another value. */
  readonly replaces: LiveSetting | null
  readonly leftOut: { readonly reason: LeftOut; readonly value: string } | null
  /** A message for the log if `value` differs from the wanted value. */
  readonly warning: string | null
}

type Choice = Pick<SettingVerdict, 'name' | 'value' | 'leftOut' | 'warning'>

/** One verdict for each wanted setting, in their order, and then one for each setting that the agent has set but no longer wants. */
export function planSettings(facts: SettingsFacts): readonly SettingVerdict[] {
  const choices = new Map(facts.wanted.map((setting) => [setting.name.toLowerCase(), chooseValue(setting, facts)]))
  const loaded = [...(facts.live ?? [])].filter(([, { source }]) => source === 'agent')
  for (const [key, { name }] of [...facts.written, ...loaded])
    if (!choices.has(key)) choices.set(key, { name, value: null, leftOut: null, warning: null })
  return [...choices].map(([key, choice]) => ({
    ...choice,
    ...neededAction(choice.value, facts.written.get(key)?.value ?? null, facts.live?.get(key)),
  }))
}

export function strongestAction(verdicts: readonly SettingVerdict[]): SettingVerdict['action'] {
  return (['restart', 'reload'] as const).find((one) => verdicts.some(({ action }) => action === one)) ?? 'nothing'
}

/**
 * The wanted settings that the `postgres` program is to test, with the values that would be written. Values that the parameter table rejects are
 * left out, and so are recovery settings, which only that table checks.
 */
export function settingsToTry(wanted: readonly Setting[], version: number): readonly Setting[] {
  return wanted.flatMap(({ name, value: given }) => {
    const { value } = checkByTable(name, given, version) ?? { value: given }
    return value === null || isRecoverySetting(name) || isDirective(name) ? [] : [{ name, value }]
  })
}

/** Whether the name is an include directive of postgresql.conf, and so no parameter. */
const isDirective = (name: string): boolean => /^include(_dir|_if_exists)?$/i.test(name)

const COMPLAINTS: Readonly<Record<Exclude<LeftOut, 'invalid value'>, string>> = {
  'unknown name': 'this PostgreSQL version has no such parameter',
  'unconfirmed name': 'the program postgres did not say whether it has this parameter',
  'read-only': 'this parameter is read-only',
  'refused value': 'PostgreSQL refuses this value',
}

/**
 * Decides which value is written for one wanted setting. The built-in parameter table is asked first: it may reject a value, or replace a number out
 * of range by the nearest allowed one. It gives `null` for a name that it lacks.
 */
function chooseValue({ name, value }: Setting, facts: SettingsFacts): Choice {
  const byTable = checkByTable(name, value, facts.version)
  const warningOf = (complaint: string | null): string | null => complaint && `${name} = '${value}' ${complaint}`
  if (byTable?.value === null)
    return { name, value: null, leftOut: { reason: 'invalid value', value }, warning: warningOf(byTable.complaint) }
  const usable = byTable?.value ?? value
  const reason = whyLeftOut(name.toLowerCase(), byTable !== null, facts)
  if (reason === null) return { name, value: usable, leftOut: null, warning: warningOf(byTable?.complaint ?? null) }
  // A refused value, such as a mistyped time zone, leaves the last good value in place.
  const last = facts.written.get(name.toLowerCase())?.value ?? usable
  const kept = reason === 'refused value' && last !== usable ? last : null
  return { name, value: kept, leftOut: { reason, value }, warning: warningOf(`is left out: ${COMPLAINTS[reason]}`) }
}

/**
 * Returns why the setting must not be written, or `null` if it may be. The first source that knows decides: a failed trial with the `postgres`
 * program, the running server, the built-in table, and last a successful trial.
 * @param isListed the built-in parameter table has this name for this version
 */
function whyLeftOut(key: string, isListed: boolean, { trials, written, live }: SettingsFacts) {
  const trial = trials.get(key)
  if (trial !== undefined && trial !== 'accepted') return trial
  // An extension's parameter is accepted before the extension is loaded.
  if (key.includes('.')) return null
  if (live?.get(key)?.changedBy === 'nothing') return 'read-only'
  if (isListed) return null
  if (isRecoverySetting(key) || isDirective(key)) return 'unknown name'
  if (live?.has(key)) return null
  // After a minor update the `postgres` program knows more names than the running server.
  if (live && !written.has(key)) return 'unknown name'
  return trial === undefined ? 'unconfirmed name' : null
}

/**
 * Says what the server needs so that it has `value`; `null` means that the agent is to set none. `written` is the value in the agent's file, and
 * `live` the server's row of pg_settings. If only the file is wrong, the action is a reload.
 */
function neededAction(
  value: string | null,
  written: string | null,
  live: LiveSetting | undefined,
): Pick<SettingVerdict, 'action' | 'replaces'> {
  const actionForFileOnly = (isSettled: boolean) =>
    ({ action: isSettled ? 'nothing' : 'reload', replaces: null }) as const
  if (!live) return actionForFileOnly(value === written)
  // The server already runs as wanted: with the value, or without one from the agent. The file may still need correcting, as when a change is taken
  // back before its restart.
  if (value === null ? live.source !== 'agent' : runsWith(live, value))
    return actionForFileOnly(value === null ? written === null : written !== null && runsWith(live, written))
  const needsRestart = live.changedBy === 'restart' || live.source === 'command line'
  // The file already has the value, and another reload would change nothing.
  if (value === written && (needsRestart || live.source === 'alter system')) return actionForFileOnly(true)
  return { action: needsRestart ? 'restart' : 'reload', replaces: live }
}

/** With these values PostgreSQL chooses a size itself, and pg_settings shows that size instead of the configured value. */
const AUTOMATIC = /^((wal_buffers|io_max_concurrency)=-1|(commit_timestamp|(sub)?transaction)_buffers=0)$/
/** pg_settings shows the values of these parameters in PostgreSQL's own spelling, not as they were configured. */
const RESPELLED = /^(DateStyle|TimeZone|log_timezone|client_encoding)$/

/** Whether the server's value means the same as this configured one. */
export function runsWith({ name, setting, unit, vartype, source }: LiveSetting, value: string): boolean {
  if (source === 'other' && AUTOMATIC.test(`${name}=${value}`)) return true
  const plain = (text: string): string => (RESPELLED.test(name) ? text.toLowerCase().replaceAll(' ', '') : text)
  return isEquivalent(vartype, unit, plain(setting), plain(value))
}
