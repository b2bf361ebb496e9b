import { namesText } from '../../cluster/text/quantities.ts'
import { publishedPasswordKeys } from '../../config/published-passwords.ts'
import type { Config } from '../../config/types.ts'
import { toolArguments } from '../tools/tool-options.ts'
import { customMethod } from './custom.ts'
import { choosesMethod } from './initdb.ts'

/** A standby cluster has the roles of its source, and a router uses one password for both sites. */
const SHARED_BY_SITES = /^(postgresql|restapi\.routers)\./

/**
 * Why this configuration must create no cluster, with the remedy; `null`: it may.
 */
export function bootstrapRefusal(config: Config, isStandbyCluster: boolean): string | null {
  // The second cluster of `matriarchctl upgrade` continues an existing one, with its passwords.
  if (config.bootstrap?.method === 'upgrade') return null
  const keys = publishedPasswordKeys(config.local).filter((key) => !(isStandbyCluster && SHARED_BY_SITES.test(key)))
  const named = namesText(keys.map((key) => key.replace(/^postgresql\.authentication\./, '')))
  if (keys.length > 0)
    return `the manual or an example prints the value of ${named}. Set passwords of your own on every member, and restart the agents`
  if (isStandbyCluster || !locksAgentOut(config)) return null
  return 'the superuser has no password, so the agent could not log in. Set postgresql.authentication.superuser.password, or postgresql.use_unix_socket: true. To admit every local account, add "auth: trust" to bootstrap.initdb'
}

/** Without a password only `trust` would let the agent in over TCP, unless the user has rules for it. */
function locksAgentOut(config: Config): boolean {
  const { superuser, useUnixSocket, pgHba, parameters, configDir, dataDir, section } = config.postgresql
  const hasRules = [pgHba?.length, config.bootstrap?.pgHba.length, parameters['hba_file'], section['pg_hba_primary']]
  if (superuser.password || useUnixSocket || hasRules.some(Boolean) || configDir !== dataDir) return false
  return !customMethod(config) && !choosesMethod(toolArguments('initdb', config.bootstrap?.initdb ?? null).args, 'host')
}
