import { isAbsolute } from 'node:path'
import { tcpHost } from '../../cluster/text/host-port.ts'
import type { Config } from '../../config/types.ts'
import { derivedParameters, type Parameters, parametersFrom, valueOf, withParameters } from '../parameters.ts'

/** The values of `listen_addresses`, `port` and `unix_socket_directories` that a server runs with. */
export interface Listening {
  readonly listenAddresses: string
  readonly port: string
  /** `null`: not set. */
  readonly unixSocketDirectories: string | null
}

/** How the agent reaches its own server. `host` may be a socket directory. */
export interface LocalAddress {
  readonly superuser: { readonly host: string; readonly port: string }
  readonly replication: { readonly host: string; readonly port: string }
  /** The TCP address, even if the agent's own connections use a socket. */
  readonly tcp: { readonly host: string; readonly port: string }
}

export function listeningOf(parameters: Parameters): Listening {
  return {
    listenAddresses: valueOf(parameters, 'listen_addresses') ?? '',
    port: valueOf(parameters, 'port') ?? '5432',
    unixSocketDirectories: valueOf(parameters, 'unix_socket_directories') ?? null,
  }
}

/** Where a server started now would listen. */
export function configuredListening(config: Config): Listening {
  return listeningOf(withParameters(parametersFrom(config.postgresql.parameters), derivedParameters(config)))
}

/** This is Debian's default socket directory. The one that a running server reports takes precedence. */
const DEFAULT_SOCKET_DIRECTORY = '/var/run/postgresql'

/**
 * How the agent reaches the server that listens as given (spec postgres.md 2.7).
 * @param runningSocketDirectory the directory that the running server wrote into postmaster.pid. It is used if none is configured, because
 * the agent cannot know the compiled-in default.
 */
export function localAddress(
  config: Config,
  listening: Listening,
  runningSocketDirectory: string | null,
): LocalAddress {
  const { port } = listening
  const tcp = { host: tcpHost(listening.listenAddresses), port }
  const socket = socketDirectory(listening.unixSocketDirectories, runningSocketDirectory)
  const unix = socket === null ? tcp : { host: socket, port }
  const { useUnixSocket, useUnixSocketRepl } = config.postgresql
  return { superuser: useUnixSocket ? unix : tcp, replication: useUnixSocketRepl ? unix : tcp, tcp }
}

/** The socket directory to connect through; `null`: none of the configured directories is absolute, so TCP has to be used. */
function socketDirectory(configured: string | null, running: string | null): string | null {
  if (configured === null) return running || DEFAULT_SOCKET_DIRECTORY
  return (
    configured
      .split(',')
      .map((one) => one.trim())
      .find(isAbsolute) ?? null
  )
}
