import { bytesText } from '../../cluster/quantities.ts'
import { inspectSource } from '../../upgrade/check/inspect.ts'
import { trySchema } from '../../upgrade/check/schema-trial.ts'
import { availableExtensions, collationVersion, findInstallation } from '../../upgrade/check/target.ts'
import type { SourceFacts, TargetFacts } from '../../upgrade/core/facts.ts'
import { type Finding, findingsInPlace, findingsOf } from '../../upgrade/core/findings.ts'
import { ServerRefused } from '../../upgrade/server.ts'
import { CtlError } from '../errors.ts'
import { withProgress } from '../progress.ts'
import { printServerVersion } from '../server-version.ts'
import type { Session } from '../session.ts'
import type { LeaderServer } from './leader-server.ts'

const LIMIT_MS = 1_800_000

export interface Checked {
  readonly source: SourceFacts
  readonly target: TargetFacts
  readonly findings: readonly Finding[]
}

/**
 * Reads the running cluster and the new version on this host, and changes neither.
 * @throws {CtlError} when the cluster cannot be read
 */
export async function checkUpgrade(
  session: Session,
  server: LeaderServer,
  { to, binDir, inPlace }: { readonly to: number; readonly binDir: string | null; readonly inPlace?: boolean },
): Promise<Checked> {
  const source = await inspectSource(server).catch((error: unknown) => {
    throw error instanceof ServerRefused ? new CtlError(`The primary cannot be asked: ${error.message}`) : error
  })
  session.terminal.writeError('Trying the schema on the new version ...\n')
  const target = await targetFacts(session, server, source, { to, binDir })
  return { source, target, findings: (inPlace ? findingsInPlace : findingsOf)(source, target) }
}

async function targetFacts(
  session: Session,
  { login }: LeaderServer,
  source: SourceFacts,
  { to, binDir }: { readonly to: number; readonly binDir: string | null },
): Promise<TargetFacts> {
  const { signal } = session
  const found = await findInstallation(to, binDir, signal)
  if (!('binDir' in found)) return { kind: 'missing', major: to, searched: found }
  const databases = source.databases.map(({ name }) => name)
  const isNewer = Math.floor(source.version / 10_000) < to
  return {
    kind: 'installed',
    major: to,
    release: found.release,
    extensions: await availableExtensions(found),
    collationVersion: await collationVersion(signal),
    trial: isNewer
      ? await withProgress(session, 'Trying the definitions', LIMIT_MS, () =>
          trySchema(login, databases, found, signal),
        )
      : null,
  }
}

export function standsInTheWay({ findings }: Checked): boolean {
  return findings.some(({ weight }) => weight === 'stops')
}

/** What an operator reads. */
export function checkText(cluster: string, { source, target, findings }: Checked): string {
  const bytes = source.databases.reduce((sum, database) => sum + database.bytes, 0)
  const names = source.databases.map(({ name }) => name).join(', ')
  const release = target.kind === 'installed' ? target.release : String(target.major)
  const head = `${cluster}: PostgreSQL ${printServerVersion(source.version)} to ${release}, ${bytesText(bytes)} in ${names}\n`
  const stops = findings.filter(({ weight }) => weight === 'stops')
  const differs = findings.filter(({ weight }) => weight === 'differs')
  const verdict =
    stops.length === 0
      ? 'No issue blocks the upgrade.'
      : `${stops.length} ${stops.length === 1 ? 'issue blocks' : 'issues block'} the upgrade.`
  return `${head}${part('Blocking issues', stops).replaceAll('CLUSTER_NAME', cluster)}${part('Warnings', differs)}\n${verdict}\n`
}

function part(title: string, findings: readonly Finding[]): string {
  if (findings.length === 0) return ''
  const lines = findings.flatMap(({ database, what, todo }) => [
    `  - ${database === null ? '' : `${database}: `}${what}`,
    ...todo.map((line) => `      ${line}`),
  ])
  return `\n${title}:\n${lines.join('\n')}\n`
}
