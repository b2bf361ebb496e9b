import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { readFile, rm, stat } from 'node:fs/promises'
import { isIPv6 } from 'node:net'
import { join } from 'node:path'
import { accountName } from '../../../config/system-user.ts'
import type { Config } from '../../../config/types.ts'
import type { LocalAddress } from '../../connection/local-address.ts'
import { fileModeFor, readText, replaceFile, updateFile } from '../../files.ts'
import { type Parameters, valueOf } from '../../parameters.ts'

/** The access files, which say who may log in. The agent writes one if the user gives its lines in the configuration (spec postgres.md 2.6). */
const FILES = {
  'pg_hba.conf': { parameter: 'hba_file', key: 'pgHba', since: 0 },
  'pg_ident.conf': { parameter: 'ident_file', key: 'pgIdent', since: 0 },
  'pg_hosts.conf': { parameter: 'hosts_file', key: 'pgHosts', since: 190000 },
} as const
export type AccessFile = keyof typeof FILES
/** The port of the UDP socket in `sourceAddress`. Its value does not matter, because nothing is sent. */
const ANY_PORT = 9

/** The access files that this major version reads. */
export function accessFilesOf(major: number): readonly AccessFile[] {
  return (Object.keys(FILES) as AccessFile[]).filter((file) => major >= FILES[file].since)
}

/** Whether the configuration points PostgreSQL to a file that the agent does not manage. */
export function isAccessFileElsewhere(file: AccessFile, config: Config, parameters: Parameters): boolean {
  const path = valueOf(parameters, FILES[file].parameter)
  return path !== undefined && path !== join(config.postgresql.configDir, file)
}

/** The configured lines that the agent writes; `null`: it leaves the file alone. */
export function managedLines(file: AccessFile, config: Config, parameters: Parameters): readonly string[] | null {
  const lines = config.postgresql[FILES[file].key]
  if (!lines?.length || isAccessFileElsewhere(file, config, parameters)) return null
  // A pg_hba.conf that is still the one from the bootstrap may need this map to admit the agent.
  return file === 'pg_ident.conf' && !config.postgresql.pgHba?.length ? [...lines, ...ownAccountMap(config)] : lines
}

export function accessPath(file: AccessFile, config: Config): string {
  return join(config.postgresql.configDir, file)
}

/** The path of a copy of the last rules that a running server has accepted. A start falls back to them if newer rules are refused. */
export function acceptedPath(file: AccessFile, config: Config): string {
  return join(config.postgresql.dataDir, `${file}.accepted`)
}

/** The last rules that PostgreSQL accepted or started with; `null`: none are known that differ from the text `refused`. */
export async function lastAccepted(file: AccessFile, config: Config, refused: string): Promise<string | null> {
  const started = join(config.postgresql.dataDir, `${file}.backup`)
  for (const path of [acceptedPath(file, config), started]) {
    const text = await readText(path)
    if (text !== null && text !== refused) return text
  }
  return null
}

/** @returns whether the file was written and its text has changed */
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
 * The pg_hba.conf lines that let the agent in while it does not know the passwords of a restored cluster (spec postgres.md 4.3). They trust only
 * this host: its Unix socket, each address that the server's local host name resolves to, and the source addresses of connections to those.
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
  // Each rule covers exactly one address. That takes /128 in IPv6, where /32 would admit the network of a whole provider.
  const hosts = addresses.flatMap((one) => lines('host', `${one}/${isIPv6(one) ? 128 : 32}`))
  return [...lines('local', ''), ...hosts]
}

/** Resolves a name of this host, and adds the source address that a local connection to each result would have. */
async function addressesAt(host: string): Promise<readonly string[]> {
  const targets = (await lookup(host, { all: true }).catch(() => [])).map((one) => one.address)
  return [...new Set([...targets, ...(await Promise.all(targets.map(sourceAddress)))])]
}

/**
 * The address from which this host connects to `target`, found without sending a packet. A connection to a secondary address, or to 127.0.2.1,
 * comes from the first address of the interface.
 */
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

export const OWN_ACCOUNT_MAP = 'matriarch'

/** The roles as which the agent's account may use the socket of a new database without a password. The superuser is first. */
export function peerRoles({ postgresql }: Config): readonly string[] {
  const { superuser, replication } = postgresql
  const roles = [superuser.username || accountName(), !replication.password && replication.username]
  return [...new Set(roles.flatMap((role) => role || []))]
}

/** The lines of pg_ident.conf that `peer` needs where those roles are not named like the account. */
export function ownAccountMap(config: Config): readonly string[] {
  const [account, roles] = [accountName(), peerRoles(config)]
  if (account === null || roles.every((role) => role === account)) return []
  const lines = roles.map((role) => `${OWN_ACCOUNT_MAP} ${quotedName(account)} ${quotedName(role)}`)
  // `sudo -u postgres psql` works as with any other PostgreSQL.
  return roles[0] === 'postgres' && account !== 'postgres' ? [...lines, `${OWN_ACCOUNT_MAP} postgres postgres`] : lines
}

export function quotedName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}

/** This file in the data directory names the access file into which release 5.1 has put its rules that reject clients. */
const MARKER_FILE = 'matriarch.gate'
const BLOCK = /^# BEGIN Matriarch: no clients until the synchronous standbys have the WAL\.[^]*?^# END Matriarch\n/m
/** The user's file need not be UTF-8, and every byte of it has to stay. */
const BYTE_ENCODING = 'latin1'

/**
 * Removes the rules by which release 5.1 kept clients out of a new primary. They are left by an agent that was upgraded while
 * they were in force, and come along with a copy or rewind from such a primary.
 * @returns whether a running server must reload
 */
export async function removeLegacyHbaBlock(dataDir: string, hbaPath: string): Promise<boolean> {
  const markedPath = await readText(join(dataDir, MARKER_FILE))
  let isChanged = markedPath !== null
  for (const path of new Set([markedPath ?? hbaPath, hbaPath])) {
    const text = await readFile(path, BYTE_ENCODING).catch(() => '')
    if (!BLOCK.test(text)) continue
    await replaceFile(path, Buffer.from(text.replace(BLOCK, ''), BYTE_ENCODING), (await stat(path)).mode & 0o777)
    isChanged = true
  }
  if (markedPath !== null) await rm(join(dataDir, MARKER_FILE))
  return isChanged
}
