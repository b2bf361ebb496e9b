import { parseInteger } from '../../cluster/text/values.ts'
import type { Config } from '../../config/types.ts'
import { type Parameters, valueOf } from '../configuration/parameters.ts'
import { librariesIn, printLibraries } from '../configuration/preload-libraries.ts'
import { listeningBy, localAddress } from '../connection/local-address.ts'

/** What Citus needs, whatever is configured (spec postgres.md 10.2). */
export function citusParameters(parameters: Parameters, config: Config): Record<string, string> {
  const libraries = librariesIn(valueOf(parameters, 'shared_preload_libraries') ?? '')
  const connections = parseInteger(valueOf(parameters, 'max_connections')) ?? 100
  // Its transactions over several servers are committed in two phases.
  const prepared = parseInteger(valueOf(parameters, 'max_prepared_transactions')) ?? 0
  return {
    shared_preload_libraries: printLibraries([...new Set(['citus', ...libraries])]),
    ...(prepared === 0 ? { max_prepared_transactions: String(2 * connections) } : {}),
    // To move shards.
    wal_level: 'logical',
    'citus.local_hostname': ownHost(parameters, config),
  }
}

/** Where the server reaches itself: as the agent does, but for a socket in a folder that only libpq knows. */
function ownHost(parameters: Parameters, config: Config): string {
  const listening = listeningBy(parameters)
  const { superuser, tcp } = localAddress(config, listening, null)
  return listening.unixSocketDirectories === null ? tcp.host : superuser.host
}
