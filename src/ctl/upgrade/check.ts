/**
 * `upgrade check` finds what would block a major upgrade, or behave differently after it, before anything is changed. Besides reading the catalogs,
 * it loads the schema into a temporary server of the new version.
 */

import { supportOf } from '../../backup/core/tool-versions.ts'
import { parsePartnerSite } from '../../cluster/partner-site.ts'
import type { BackupToolName } from '../../cluster/settings/backup-plan.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { sectionOf } from '../../cluster/text/json.ts'
import { bytesText, printServerVersion } from '../../cluster/text/quantities.ts'
import { runTool } from '../../pg-tools/tool.ts'
import { inspectSource } from '../../upgrade/check/inspect.ts'
import { carriedSlots } from '../../upgrade/check/slots.ts'
import { findInstallation } from '../../upgrade/check/target.ts'
import { targetFacts } from '../../upgrade/check/target-facts.ts'
import type { SourceFacts, TargetFacts } from '../../upgrade/core/facts.ts'
import { blocker, type Finding, warning } from '../../upgrade/core/finding.ts'
import { findingsInPlace, findingsOf } from '../../upgrade/core/findings.ts'
import { queryValue, type Server, ServerRefused } from '../../upgrade/server.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'
import type { LeaderServer } from './leader-server.ts'
import { leaderServer } from './leader-server.ts'

const LIMIT_MS = 1_800_000

export interface UpgradeCheckResult {
  readonly source: SourceFacts
  readonly target: TargetFacts
  readonly findings: readonly Finding[]
}

interface CheckOptions {
  readonly to: number
  readonly binDir: string | null
  readonly inPlace?: boolean
}

/** Prints the check with which an upgrade begins. @throws {CtlError} if an issue blocks the upgrade */
export async function requirePassedCheck(
  session: Session,
  scope: string,
  group: Group,
  options: CheckOptions,
): Promise<UpgradeCheckResult> {
  const checked = await leaderServer(session, scope, group).closeAfter((server) =>
    checkUpgrade(session, server, group, options),
  )
  session.terminal.write(checkText(scope, checked))
  if (hasBlockingFinding(checked)) throw new CtlError('Nothing was changed')
  return checked
}

/**
 * Reads the running cluster and the new version on this host, and changes neither.
 * @throws {CtlError} when the cluster cannot be read
 */
export async function checkUpgrade(
  session: Session,
  server: LeaderServer,
  { view }: Group,
  { to, binDir, inPlace }: CheckOptions,
): Promise<UpgradeCheckResult> {
  const { signal } = session
  try {
    const source = await inspectSource(server)
    session.terminal.writeError('Trying the schema on the new version ...\n')
    const found = await findInstallation(to, binDir, signal)
    // The schema is tried only if the target version is newer than the running one.
    const trial = Math.floor(source.version / 10_000) < to ? { login: server.login } : null
    const target: TargetFacts =
      'binDir' in found
        ? await withProgress(session, 'Trying the definitions', LIMIT_MS, () =>
            targetFacts(server, found, trial, signal),
          )
        : { kind: 'missing', major: to, searched: found }
    if (!inPlace) return { source, target, findings: findingsOf(source, target) }
    const parameters = { ...parametersOf(view.config?.document ?? {}), ...parametersOf(session.config.document) }
    return {
      source,
      target,
      findings: [
        ...findingsInPlace(source, target, { slots: await carriedSlots(server), parameters }),
        ...(await checkArchiver(server, to, signal)),
        ...partnerSiteWarnings(view.config?.document ?? {}),
      ],
    }
  } catch (error) {
    throw error instanceof ServerRefused ? new CtlError(`The primary cannot be asked: ${error.message}`) : error
  }
}

/** Warns that an in-place upgrade leaves the standby cluster of `partner_site` behind. */
function partnerSiteWarnings(dynamic: JsonObject): readonly Finding[] {
  const partner = parsePartnerSite(dynamic['partner_site'])
  if (!partner) return []
  const text = `The standby cluster at ${partner.host} cannot follow the upgraded data by itself, so it lacks all later writes until it is reinitialized`
  return [
    warning(null, text, [
      'Install the new version there too. After the upgrade, run on one of its hosts: matriarchctl demote-cluster --rejoin',
    ]),
  ]
}

function parametersOf(document: JsonObject): JsonObject {
  return sectionOf(sectionOf(document, 'postgresql'), 'parameters')
}

export function hasBlockingFinding({ findings }: UpgradeCheckResult): boolean {
  return findings.some(({ severity }) => severity === 'error')
}

/** Formats the result of the check for the user. */
export function checkText(cluster: string, { source, target, findings }: UpgradeCheckResult): string {
  const bytes = source.databases.reduce((sum, database) => sum + database.bytes, 0)
  const names = source.databases.map(({ name }) => name).join(', ')
  const release = target.kind === 'installed' ? target.release : String(target.major)
  const head = `${cluster}: PostgreSQL ${printServerVersion(source.version)} to ${release}, ${bytesText(bytes)} in ${names}\n`
  const stops = findings.filter(({ severity }) => severity === 'error')
  const warnings = findings.filter(({ severity }) => severity === 'warning')
  const verdict =
    stops.length === 0
      ? 'No issue blocks the upgrade.'
      : `${stops.length} ${stops.length === 1 ? 'issue blocks' : 'issues block'} the upgrade.`
  return `${head}${findingsSection('Blocking issues', stops).replaceAll('CLUSTER_NAME', cluster)}${findingsSection('Warnings', warnings)}\n${verdict}\n`
}

function findingsSection(title: string, findings: readonly Finding[]): string {
  if (findings.length === 0) return ''
  const lines = findings.flatMap(({ database, text, todo }) => [
    `  - ${database === null ? '' : `${database}: `}${text}`,
    ...todo.map((line) => `      ${line}`),
  ])
  return `\n${title}:\n${lines.join('\n')}\n`
}

/** The backup tool that the primary's `archive_command` runs. */
interface Archiver {
  readonly tool: BackupToolName
  readonly program: string
}

const TITLES: Readonly<Record<BackupToolName, string>> = { pgbackrest: 'pgBackRest', 'wal-g': 'WAL-G' }

const VERSION_LIMIT_MS = 30_000
const ARCHIVE_COMMAND = `SELECT pg_catalog.current_setting('archive_command') WHERE pg_catalog.current_setting('archive_mode') <> 'off'`

/**
 * An in-place upgrade keeps `archive_command`, so its tool has to know the new version. Otherwise archiving would end with the upgrade. Only the
 * tool on this host is checked.
 */
async function checkArchiver(server: Server, major: number, signal: AbortSignal): Promise<readonly Finding[]> {
  const archiver = archiverIn((await queryValue(server, ARCHIVE_COMMAND)) ?? '')
  return archiver ? archiverFindings(archiver, await versionOf(archiver, signal), major) : []
}

async function versionOf({ tool, program }: Archiver, signal: AbortSignal): Promise<string | null> {
  // As root, only the tool's bare name or its path in /usr/bin is run. The path comes from `archive_command`, and the database superuser must not
  // be able to run a program as root through it.
  if (process.geteuid?.() === 0 && program !== tool && program !== `/usr/bin/${tool}`) return null
  const versionRun = await runTool([program, tool === 'wal-g' ? '--version' : 'version'], {
    limitMs: VERSION_LIMIT_MS,
    signal,
  })
  return versionRun.kind === 'done'
    ? (/(?:pgBackRest |version v?)(\d+(?:\.\d+)+)/.exec(versionRun.output)?.[1] ?? null)
    : null
}

/** Returns `null` if the command runs neither pgBackRest nor WAL-G. */
export function archiverIn(command: string): Archiver | null {
  const [, program, name] =
    /(?:^|[\s;&|("'])((?:\/[\w./+-]*\/)?(pgbackrest|wal-g))["']?\s.*\b(?:archive|wal)-push\b/.exec(command) ?? []
  return program === undefined ? null : { tool: name === 'wal-g' ? 'wal-g' : 'pgbackrest', program }
}

/**
 * Returns an error if the tool is too old for the new major version, and a warning if that is unknown.
 * @param version the version of the tool on this host, or `null` if it is unknown
 */
export function archiverFindings(
  { tool, program }: Archiver,
  version: string | null,
  major: number,
): readonly Finding[] {
  const title = TITLES[tool]
  const support = version === null ? null : supportOf(tool, version, major)
  if (support?.kind === 'supported') return []
  if (support?.kind === 'too old')
    return [
      blocker(
        null,
        `${title} ${version} on this host is too old for PostgreSQL ${major}: WAL archiving and backups would end`,
        [`Install a ${title} that supports PostgreSQL ${major}, at least ${support.needed}, on every host`],
      ),
    ]
  const which = version === null ? `${title} (${program} tells no version on this host)` : `${title} ${version}`
  return [
    warning(null, `It is unknown whether ${which} supports PostgreSQL ${major}`, [
      'Look it up in its release notes: without that support, WAL archiving or backups end',
    ]),
  ]
}
