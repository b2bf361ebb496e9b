import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { join } from 'node:path'
import type { Config } from '../../config/types.ts'
import { fileModeFor, readText, updateFile } from '../files.ts'
import type { LocalAddress } from '../local-address.ts'
import { type Parameters, valueOf } from './parameters.ts'

/** pg_hba.conf and pg_ident.conf (spec postgres.md 2.6). */
export const ACCESS_FILES = ['pg_hba.conf', 'pg_ident.conf'] as const
export type AccessFile = (typeof ACCESS_FILES)[number]
const PARAMETER_OF = { 'pg_hba.conf': 'hba_file', 'pg_ident.conf': 'ident_file' } as const
const ANY_PORT = 9

/** Whether the configuration sends PostgreSQL to a file that is not ours to write. */
export function isForeign(file: AccessFile, config: Config, parameters: Parameters): boolean {
  const path = valueOf(parameters, PARAMETER_OF[file])
  return path !== undefined && path !== join(config.postgresql.configDir, file)
}

/** The configured lines that we write; `null`: the file is left alone. */
export function managedLines(file: AccessFile, config: Config, parameters: Parameters): readonly string[] | null {
  const lines = file === 'pg_hba.conf' ? config.postgresql.pgHba : config.postgresql.pgIdent
  return lines && lines.length > 0 && !isForeign(file, config, parameters) ? lines : null
}

export function accessPath(file: AccessFile, config: Config): string {
  return join(config.postgresql.configDir, file)
}

/** A copy of the last rules that a running server has accepted: what a start falls back to. */
export function acceptedPath(file: AccessFile, config: Config): string {
  return join(config.postgresql.dataDir, `${file}.accepted`)
}

/** The last rules that PostgreSQL accepted, or started with. `null`: none are known but those that it has `refused`. */
export async function lastAccepted(file: AccessFile, config: Config, refused: string): Promise<string | null> {
  const started = join(config.postgresql.dataDir, `${file}.backup`)
  for (const path of [acceptedPath(file, config), started]) {
    const text = await readText(path)
    if (text !== null && text !== refused) return text
  }
  return null
}

/** @returns whether the file was written and is new */
export async function writeAccessFile(
  file: AccessFile,
  config: Config,
  text: string,
  originalUmask: number,
): Promise<boolean> {
  const path = accessPath(file, config)
  return updateFile(path, text, await fileModeFor(path, config.postgresql.dataDir, originalUmask))
}

/**
 * Lines that let the agent in while it does not know the passwords of a restored cluster (spec postgres.md 4.3): from
 * this host only, over the socket and each address that the local TCP host stands for or is reached from.
 */
export async function trustLines(config: Config, address: LocalAddress): Promise<string[]> {
  const replicationUser = config.postgresql.replication.username ?? 'all'
  const superuser = config.postgresql.superuser.username ?? 'all'
  const lines = (type: string, from: string): string[] => [
    `${type}\treplication\t${replicationUser}\t${from}\ttrust`,
    `${type}\tall\t${superuser}\t${from}\ttrust`,
  ]
  const { host } = address.replication
  if (host === '' || host.startsWith('/')) return lines('local', '')
  const addresses = await addressesAt(host)
  // one address each: /32 of IPv6 would let in a whole provider
  const hosts = addresses.flatMap((one) => lines('host', `${one}/${isIPv6(one) ? 128 : 32}`))
  return [...lines('local', ''), ...hosts]
}

/** What a name of this host stands for, and where this host's connections to it come from. */
export async function addressesAt(host: string): Promise<readonly string[]> {
  const targets = (await lookup(host, { all: true }).catch(() => [])).map((one) => one.address)
  return [...new Set([...targets, ...(await Promise.all(targets.map(sourceAddress)))])]
}

/** A connection to a secondary address, or to 127.0.2.1, comes from the first address of the interface. Asking sends no packet. */
async function sourceAddress(target: string): Promise<string> {
  const socket = createSocket(isIPv6(target) ? 'udp6' : 'udp4')
  try {
    socket.connect(ANY_PORT, target)
    await once(socket, 'connect')
    return socket.address().address
  } catch {
    return target
  } finally {
    socket.close()
  }
}
