/*
 * Reports settings that the user has made in a place where they have no effect. Invariant: each is reported together with the place where it
 * belongs, unless it only repeats the value that is in force anyway.
 */
import { isDeepStrictEqual } from 'node:util'
import { isObject, type Json } from '../../../cluster/text/json.ts'
import { textForm } from '../../../cluster/text/values.ts'
import { derivedParameterWarning, isEnforced } from '../../../config/enforced-parameters.ts'
import { DYNAMIC, defaultOf } from '../../../config/keys/all.ts'
import type { Config } from '../../../config/types.ts'
import { unknownKeys } from '../../../config/validation/unknown-keys.ts'
import { isChosenByAgent, isRecoverySetting } from '../../core/recovery-names.ts'
import { runsWith, type Setting } from '../../core/settings-plan.ts'
import { type Parameters, parametersFrom, valueOf } from '../../parameters.ts'
import { SYNC_NAMES } from '../files/main-file.ts'
import type { LiveSettings } from '../server/live-settings.ts'

/** `name` is in lower case, and `file` has no directory. */
export interface FileLine extends Setting {
  readonly file: string
}

export interface EditFacts {
  readonly config: Pick<Config, 'local' | 'dynamic'> & { readonly postgresql: Pick<Config['postgresql'], 'section'> }
  /** `bootstrap.dcs` of the local file when the agent started. */
  readonly firstBootstrap: Json | undefined
  /** `bootstrap.pg_hba` of the local file when the agent started. */
  readonly firstRules?: Json | undefined
  readonly recoveryConf: Parameters
  /** The settings in the agent's postgresql.conf. */
  readonly written: Parameters
  /** The server's rows of pg_settings. */
  readonly live: LiveSettings
  /** Lines that were added by hand, and that the agent removed when it rewrote their file. */
  readonly dropped: readonly FileLine[]
  /** The lines of postgresql.auto.conf. */
  readonly altered: readonly FileLine[]
  /** The lines of the files that postgresql.conf includes. initdb has written some, so only the new ones are edits. */
  readonly included: readonly (FileLine & { readonly isNew: boolean })[]
}

/** The name of a setting, and the rest of the sentence about it. Names with the same rest share one sentence. */
type Finding = readonly [name: string, rest: string]

const NAMES_MAX = 6

/**
 * The report of settings that have no effect; `null`: there are none.
 * Dropped lines, new lines in included files and changes of `bootstrap` are known only from memory, so a restart of the agent ends their
 * report.
 */
export function ineffectiveSettingsText(facts: EditFacts): string | null {
  const groups = new Map<string, Set<string>>()
  for (const [name, rest] of [...inServerFiles(facts), ...inConfiguration(facts)])
    groups.set(rest, (groups.get(rest) ?? new Set()).add(name))
  const sentences = Array.from(groups, ([rest, names]) => {
    const more = names.size > NAMES_MAX ? ` and ${names.size - NAMES_MAX} more` : ''
    return `${[...names].sort().slice(0, NAMES_MAX).join(', ')}${more} ${rest}`
  })
  return sentences.join('. Also, ') || null
}

/** The sentence that says where this setting belongs. */
function remedyFor(name: string): string {
  if (isChosenByAgent(name)) return 'Only the agent sets that'
  if (derivedParameterWarning(name))
    return `Use ${name === 'cluster_name' ? 'scope' : 'postgresql.listen'} in the local file`
  return `Use ${isRecoverySetting(name) ? 'postgresql.recovery_conf' : 'matriarchctl edit-config --pg'}`
}

/** Whether two values of a parameter mean the same, such as `1GB` and `1024MB`. The unit and the type come from pg_settings. */
function isSame({ live }: EditFacts, name: string, one: string | undefined, other: string): boolean {
  const row = live.get(name.toLowerCase())
  // `hot_standby` is an old name for the `wal_level` that PostgreSQL shows as `replica`.
  const meant = name === 'wal_level' ? other.replace(/^hot_standby$/i, 'replica') : other
  return one === meant || (one !== undefined && row !== undefined && runsWith({ ...row, setting: one }, meant))
}

/**
 * Finds the lines of PostgreSQL's own files that the agent has dropped or overrides, and those of ALTER SYSTEM that conflict with the agent's value.
 * In such a conflict the agent's value is the one without effect, unless the agent passes it on the command line.
 */
function inServerFiles(facts: EditFacts): readonly Finding[] {
  const { written, live, dropped, altered, included } = facts
  // A line is compared with the agent's value or, if the agent writes none, with the last one in the included files.
  const differs = ({ name, value }: Setting): boolean =>
    !isSame(facts, name, valueOf(written, name) ?? included.findLast((one) => one.name === name)?.value, value)
  const conflicts = (line: Setting): boolean => written.has(line.name) && differs(line)
  return [
    ...dropped
      .filter(differs)
      .map(
        ({ name, file }): Finding => [
          name,
          `in ${file}: dropped by the agent. ${remedyFor(name)}, or delete ${file}.replaced`,
        ],
      ),
    ...included
      .filter((line) => line.isNew && conflicts(line))
      .map(
        ({ name, file }): Finding => [
          name,
          `in ${file}: no effect, because the agent's value comes later. ${remedyFor(name)}`,
        ],
      ),
    ...altered
      // Recovery settings and synchronous_standby_names are skipped: the agent removes them, or overrides.ts reports them.
      .filter((line) => conflicts(line) && !isRecoverySetting(line.name) && line.name !== SYNC_NAMES)
      .map(
        ({ name }): Finding => [
          name,
          live.get(name)?.source === 'command line'
            ? `of ALTER SYSTEM: no effect. ${remedyFor(name)}, and ALTER SYSTEM RESET`
            : 'in postgresql.parameters: no effect until ALTER SYSTEM RESET on this member',
        ],
      ),
  ]
}

/** Finds the settings in the agent's own configuration that are in the wrong place, or were changed after the bootstrap that used them. */
function inConfiguration(facts: EditFacts): readonly Finding[] {
  const { config, firstBootstrap, recoveryConf, written } = facts
  // Whether a key of the local file only repeats the value in force: the written parameter, or else the dynamic configuration or its default.
  const isInForce = (path: readonly string[], value: Json | undefined): boolean =>
    path[1] === 'parameters' && path[2]
      ? value === null || isSame(facts, path[2], valueOf(written, path[2]), textForm(value))
      : isDeepStrictEqual(value, valueAt(config.dynamic, path) ?? defaultOf([DYNAMIC, ...path].join('.')))
  const misplaced = unknownKeys(config.local).filter(
    ({ path, isMisplaced }) => isMisplaced && !isInForce(path, valueAt(config.local, path)),
  )
  // An enforced parameter has one value for all members, so it has no effect in the section of one role.
  const perRole = Object.entries(config.postgresql.section).flatMap(([key, section]) =>
    key.startsWith('parameters_') && isObject(section) ? [...parametersFrom(section).keys()].filter(isEnforced) : [],
  )
  const bootstrap = valueAt(config.local, ['bootstrap', 'dcs'])
  // These keys of `bootstrap.dcs` differ both from their values at the agent's start and from the dynamic configuration.
  const changedAfterBootstrap = leavesOf(bootstrap).filter((path) =>
    [firstBootstrap, config.dynamic].every(
      (other) => !isDeepStrictEqual(valueAt(bootstrap, path), valueAt(other, path)),
    ),
  )
  // The agent chooses these recovery settings itself. An empty value or `latest` is not reported.
  const setByAgent = [...recoveryConf].filter(
    ([name, { value }]) => isChosenByAgent(name) && !/^(latest)?$/.test(value),
  )
  return [
    ...misplaced.map(({ path, message }): Finding => [path.at(-1) ?? '', `in the local file ${message}`]),
    ...perRole.map((name): Finding => [name, `for one role: no effect. ${remedyFor(name)}`]),
    ...changedAfterBootstrap.map(
      (path): Finding => [
        path.at(-1) ?? '',
        'in bootstrap.dcs: no effect on an existing cluster. Use matriarchctl edit-config',
      ],
    ),
    ...(hasRulesChangedAfterBootstrap(facts) ? [RULES_CHANGED_AFTER_BOOTSTRAP] : []),
    ...setByAgent.map(([name]): Finding => [name, `in postgresql.recovery_conf: no effect. ${remedyFor(name)}`]),
  ]
}

const RULES_CHANGED_AFTER_BOOTSTRAP: Finding = [
  'pg_hba',
  'in bootstrap: no effect on an existing cluster. Move the change to postgresql.pg_hba if that is set, or else to pg_hba.conf on every member',
]

/** Whether a rule was added to `bootstrap.pg_hba` or removed from it, and `postgresql.pg_hba` does not show the same change. */
function hasRulesChangedAfterBootstrap({ config, firstRules }: EditFacts): boolean {
  const listOf = (value: Json | undefined): readonly Json[] => (Array.isArray(value) ? value : [])
  const [rulesAtStart, rulesNow] = [listOf(firstRules), listOf(valueAt(config.local, ['bootstrap', 'pg_hba']))]
  const managedRules = listOf(config.postgresql.section['pg_hba'])
  // A user who removes the whole list is tidying up, and expects no effect.
  if (rulesNow.length === 0) return false
  return [...rulesAtStart, ...rulesNow]
    .filter((rule) => rulesAtStart.includes(rule) !== rulesNow.includes(rule))
    .some((rule) => managedRules.length === 0 || managedRules.includes(rule) !== rulesNow.includes(rule))
}

export function valueAt(document: Json | undefined, path: readonly string[]): Json | undefined {
  return path.reduce((value, key) => (isObject(value) ? value[key] : undefined), document)
}

/** The paths of all values in a document that are no mappings. */
function leavesOf(value: Json | undefined, path: readonly string[] = []): readonly (readonly string[])[] {
  if (!isObject(value)) return path.length > 0 ? [path] : []
  return Object.entries(value).flatMap(([key, one]) => leavesOf(one, [...path, key]))
}
