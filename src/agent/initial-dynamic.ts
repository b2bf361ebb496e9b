import { needsMoreLocks, withDoubledLocks } from '../cluster/settings/lock-table.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { loadCache } from '../config/cache.ts'
import { foundingConfig } from '../config/replication-choice.ts'
import type { Config, Problem } from '../config/types.ts'
import { dataDirectoryVersion, UNKNOWN_VERSION } from '../postgres/version.ts'
import { installedMajor } from './installed-postgres.ts'

/** Returns the dynamic configuration to use until the DCS has been read. It is the cached copy, or else `bootstrap.dcs`. */
export async function initialDynamic(
  config: Config,
): Promise<{ dynamic: Config['dynamic']; warnings: readonly Problem[] }> {
  const cached = await loadCache(config.postgresql.dataDir)
  if (cached.kind === 'document') return { dynamic: cached.document, warnings: [] }
  const dynamic = dynamicOfNewCluster(config)
  if (cached.kind === 'none') return { dynamic, warnings: [] }
  const warning: Problem = { severity: 'error', key: '', message: cached.reason, file: null, line: null }
  return { dynamic, warnings: [warning] }
}

/**
 * The dynamic configuration with which this member would found a cluster. PostgreSQL 19 needs twice the `max_locks_per_transaction` for the
 * same number of locks, so the default is doubled for a new server of 19 or later. It is not doubled if the data directory already has data,
 * because a server may already be running on it with the old value. Such data also get the default replication only by a conversion.
 */
function dynamicOfNewCluster(config: Config): JsonObject {
  const { bootstrap, postgresql } = config
  if (dataDirectoryVersion(postgresql.dataDir) !== UNKNOWN_VERSION) return bootstrap?.dcs ?? {}
  const dynamic = foundingConfig(config, bootstrap?.dcs ?? {})
  return needsMoreLocks(null, installedMajor(postgresql)) ? withDoubledLocks(dynamic, 'default only') : dynamic
}
