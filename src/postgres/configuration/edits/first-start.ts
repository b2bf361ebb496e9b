/**
 * A check before a migration from Patroni: which manual edits would Matriarch's first start undo? An agent writes postgresql.conf and the access
 * files (pg_hba.conf and the like) from the configuration alone. Patroni rewrites them only at a restart or a change of the configuration, so an edit
 * by hand may have been in force for years.
 */

import { join } from 'node:path'
import type { Role } from '../../../cluster/instance.ts'
import { doctorFinding } from '../../../cluster/problems/doctor.ts'
import { type ClusterSettings, syncMode } from '../../../cluster/settings/settings.ts'
import { parseBool } from '../../../cluster/text/values.ts'
import { isEnforced } from '../../../config/enforced-parameters.ts'
import { forRole } from '../../../config/for-role.ts'
import type { Config } from '../../../config/types.ts'
import type { LatentFault } from '../../../ports/checkup.ts'
import { isChosenByAgent, isRecoverySetting } from '../../core/recovery-names.ts'
import { autoConfPath, exists, mainFilePath, readText } from '../../files.ts'
import { valueOf } from '../../parameters.ts'
import { dataDirectoryVersion } from '../../version.ts'
import { type AccessFile, accessFilesOf, accessPath, managedLines } from '../files/access-files.ts'
import { HEADER, settingsIn } from '../files/layout.ts'
import { SYNC_NAMES } from '../files/main-file.ts'
import { STANDBY_SLOTS, type WantedParameters, wantedParameters } from '../wanted/wanted-parameters.ts'
import { rulesIn } from './edits.ts'

/** Compares the files of a server that Patroni or another agent runs with those that this agent would write. It changes nothing. */
export async function firstStartFaults(config: Config, settings: ClusterSettings): Promise<readonly LatentFault[]> {
  const { dataDir } = config.postgresql
  const isStandby = await exists(join(dataDir, 'standby.signal'))
  // The files do not show whether a standby leads its cluster, so both roles are tried, and the one with fewer faults counts.
  const roles: readonly Role[] = !isStandby
    ? ['primary']
    : settings.standbyCluster
      ? ['replica', 'standby_leader']
      : ['replica']
  const found = await Promise.all(roles.map((role) => faultsAs(role, config, settings)))
  return found.reduce((fewest, faults) => (faults.length < fewest.length ? faults : fewest))
}

async function faultsAs(
  role: Role,
  configForAllRoles: Config,
  settings: ClusterSettings,
): Promise<readonly LatentFault[]> {
  const config = { ...configForAllRoles, postgresql: forRole(configForAllRoles.postgresql, role).postgresql }
  const version = dataDirectoryVersion(config.postgresql.dataDir)
  const main = await readText(mainFilePath(config))
  if (main === null || version === 0)
    return [unreadable(version === 0 ? config.postgresql.dataDir : mainFilePath(config))]
  const wanted = wantedParameters({ config, version, settings, role, syncNames: undefined })
  const faults: LatentFault[] = []
  for (const file of accessFilesOf(version)) {
    const lines = managedLines(file, config, wanted.parameters)
    if (!lines) continue
    const path = accessPath(file, config)
    const text = await readText(path)
    faults.push(...(text === null ? [unreadable(path)] : ruleFaults(file, path, text, lines)))
  }
  const isLost = lostSettingTest(wanted, settings)
  const lostIn = (text: string | null): readonly string[] =>
    [...settingsIn(text)]
      .filter(([name, value]) => !name.startsWith('include') && isLost(name, value))
      .map(([name]) => name)
  // A postgresql.conf that no agent wrote, and so lacks `HEADER`, loses nothing, because the agent keeps it as postgresql.base.conf.
  const inMain = main.startsWith(HEADER) ? [...lostIn(main), ...addedIncludes(main, config)] : []
  // Of postgresql.auto.conf, only the recovery settings are at risk.
  const inAuto = lostIn(await readText(autoConfPath(config))).filter(isRecoverySetting)
  return [...faults, ...settingFaults(mainFilePath(config), inMain), ...settingFaults(autoConfPath(config), inAuto)]
}

/** Compares the rules in an access file (`text`) with the configured ones (`lines`), and reports those that the first start would drop or add. */
function ruleFaults(file: AccessFile, path: string, text: string, lines: readonly string[]): readonly LatentFault[] {
  const [present, configured] = [rulesIn(text), rulesIn(lines.join('\n'))]
  if (present.join('\n') === configured.join('\n')) return []
  const dropped = text.split('\n').flatMap((line, i) => {
    const [rule] = rulesIn(line)
    return rule === undefined || configured.includes(rule) ? [] : [{ rule, number: i + 1 }]
  })
  const added = configured.filter((rule) => !present.includes(rule))
  const changes = [
    dropped.length > 0 &&
      `drop line${dropped.length > 1 ? 's' : ''} ${dropped.map(({ number }) => number).join(', ')} of ${path}`,
    added.length > 0 && `add ${added.length} configured rule${added.length > 1 ? 's' : ''} that ${path} lacks`,
  ].filter((change) => change !== false)
  // The options of a rule may hold the password of an LDAP or RADIUS server.
  const withoutOptions = (rule: string): string => rule.replace(/ \S*=.*/, ' ...')
  return [
    {
      ...doctorFinding('rules_dropped', {
        headline: `the first start of Matriarch would ${changes.join(', and ') || `change the order of the rules in ${path}`}`,
        advice: `Before you exchange the agent, make postgresql.${file.replace('.conf', '')} list the rules that you need, in the member's file if it is set there, and otherwise with edit-config.`,
      }),
      quotes: [
        ...dropped.map(({ rule }) => `- ${withoutOptions(rule)}`),
        ...added.map((rule) => `+ ${withoutOptions(rule)}`),
      ],
    },
  ]
}

/**
 * Returns a predicate for whether a line of a PostgreSQL configuration file would lose its effect, because the agent's configuration lacks that
 * value.
 */
function lostSettingTest(
  { parameters, recoveryConf }: WantedParameters,
  settings: ClusterSettings,
): (name: string, value: string) => boolean {
  // Patroni and Matriarch both set the following parameters by themselves, as they do a standby's upstream and recovery target (`isChosenByAgent`),
  // so their lines are no edits. Nor do the lines of `isEnforced` parameters matter, because the command line overrides them.
  const setByAgents = [
    'hba_file',
    'ident_file',
    'hosts_file',
    ...(syncMode(settings) === 'off' ? [] : [SYNC_NAMES, STANDBY_SLOTS]),
    ...(Object.keys(settings.permanentSlots).length > 0 ? ['hot_standby_feedback'] : []),
    ...(settings.standbyCluster ? ['restore_command', 'archive_cleanup_command', 'recovery_min_apply_delay'] : []),
  ]
  return (name, value) => {
    if (setByAgents.includes(name) || isEnforced(name) || isChosenByAgent(name)) return false
    // A line that the configuration lacks is lost, unless it is a recovery setting that is empty or 0, and so has no effect.
    const configured = valueOf(isRecoverySetting(name) ? recoveryConf : parameters, name)
    return configured === undefined
      ? !isRecoverySetting(name) || !['', '0'].includes(value)
      : !isSame(configured, value)
  }
}

/** Patroni and Matriarch spell booleans and numbers differently. */
function isSame(one: string, other: string): boolean {
  const meaning = (text: string): boolean | number | string =>
    parseBool(text) ?? (/^-?[\d.]+$/.test(text) ? Number(text) : text)
  return Number(one) === Number(other) || meaning(one) === meaning(other)
}

/** The includes that were added by hand. Patroni and Matriarch both include the user's file, and Matriarch one more through `/proc/self`. */
function addedIncludes(text: string, { postgresql }: Config): readonly string[] {
  const own = [`'${postgresql.customConf ?? `${postgresql.configBaseName}.base.conf`}'`, "'/proc/self/"]
  const includes = text.match(/^[ \t]*include(_dir|_if_exists)?\b.*/gim) ?? []
  return includes.filter((line) => !own.some((path) => line.includes(path))).map((line) => line.trim())
}

/** Reports by name the settings that the file at `path` would lose. Their values are left out, because they may hold secrets. */
function settingFaults(path: string, names: readonly string[]): readonly LatentFault[] {
  if (names.length === 0) return []
  const text = `the first start of Matriarch would drop these lines of ${path}, which the configuration lacks or sets otherwise: ${names.join(', ')}`
  const todo =
    'Before you exchange the agent, put the settings that you need into postgresql.parameters or postgresql.recovery_conf, and an include into postgresql.base.conf.'
  return [doctorFinding('settings_dropped', { headline: text, advice: todo })]
}

function unreadable(path: string): LatentFault {
  const what = `what the first start of Matriarch would drop, because ${path} is missing or unreadable`
  return doctorFinding('not_checked', { what, advice: "Run this as PostgreSQL's user, once the member has data." })
}
