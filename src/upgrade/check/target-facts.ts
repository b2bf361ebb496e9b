import type { TargetFacts } from '../core/facts.ts'
import type { Login } from '../login.ts'
import { queryColumn, type Server } from '../server.ts'
import { trySchema } from './schema-trial.ts'
import { librarySettings, missingPreloadLibraries } from './server-settings.ts'
import { availableExtensions, collationVersion, type Installation } from './target.ts'

/** pg_upgrade restores templates too. -2 marks a database whose DROP was interrupted. */
const DATABASES = 'SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1'

/**
 * Checks the cluster against the new version on this host.
 * @param trial `null` skips the trial restore of the schema into the new version
 * @throws {ServerRefused}
 */
export async function targetFacts(
  server: Server,
  target: Installation,
  trial: { readonly login: Login; readonly workDir?: string } | null,
  signal: AbortSignal,
): Promise<TargetFacts> {
  const databases = await queryColumn(server, DATABASES)
  const libraries = await librarySettings(server)
  return {
    kind: 'installed',
    major: target.major,
    release: target.release,
    extensions: await availableExtensions(target),
    missingLibraries: await missingPreloadLibraries(server, target),
    collationVersion: await collationVersion(signal),
    trial: trial && (await trySchema(trial.login, databases, target, signal, { ...trial, libraries })),
  }
}
