import { parseInteger } from '../../cluster/text/values.ts'
import type { Config } from '../../config/types.ts'
import { type Parameters, valueOf } from '../configuration/wanted/parameters.ts'
import { librariesIn, printLibraries } from '../configuration/wanted/preload-libraries.ts'
import { listeningOf, localAddress } from '../connection/local-address.ts'

/** What Citus needs, whatever is configured (spec postgres.md 10.2). */
export function citusParameters(parameters: Parameters, config: Config): Record<string, string> {
  const libraries = librariesIn(valueOf(parameters, 'shared_preload_libraries') ?? '')
  const connections = parseInteger(valueOf(parameters, 'max_connections')) ?? 100
  // Citus commits distributed transactions in two phases.
  const prepared = parseInteger(valueOf(parameters, 'max_prepared_transactions')) ?? 0
  return {
    shared_preload_libraries: printLibraries([...new Set(['citus', ...libraries])]),
    ...(prepared === 0 ? { max_prepared_transactions: String(2 * connections) } : {}),
    // Citus moves shards by logical replication.
    wal_level: 'logical',
    'citus.local_hostname': ownHost(parameters, config),
  }
}

/** The host by which Citus connects to its own server: the one that the agent uses, or the TCP address if no socket directory is configured. */
function ownHost(parameters: Parameters, config: Config): string {
  const listening = listeningOf(parameters)
  const { superuser, tcp } = localAddress(config, listening, null)
  return listening.unixSocketDirectories === null ? tcp.host : superuser.host
}
