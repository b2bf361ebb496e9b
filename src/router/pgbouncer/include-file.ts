/*
 * The router sends PgBouncer's clients to a server by rewriting a file with the `[databases]` section, which `pgbouncer.ini` includes.
 */
import { readFile } from 'node:fs/promises'
import { ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import { putFile } from '../../files/put-file.ts'
import type { Reader } from '../core/readers.ts'
import type { Target } from '../core/route.ts'
import type { Lookup } from './lookup.ts'
import { hasCopy } from './secrets-copy.ts'

/** Maps the name that clients use for a database to its name on the server. `*` stands for all other databases. */
export type Databases = Readonly<Record<string, string | null>>

const HEAD = '; Written by matriarch router, which replaces this file whenever the primary moves.\n[databases]\n'

export function includeText(
  config: {
    readonly include: string
    readonly databases: Databases
    readonly readers: Databases
    readonly lookup?: Lookup
  },
  target: Pick<Target, 'host' | 'port'>,
  readers: readonly Reader[],
): string {
  // An entry inherits only an `auth_user` that PgBouncer has read before it, and this file is usually included first.
  const login = config.lookup && !hasCopy(config.include) ? ` auth_user=${ROUTER_LOGIN.role}` : ''
  const lines = (databases: Databases, hosts: readonly string[], port: number): string[] =>
    Object.entries(databases).map(([name, serverName]) => {
      const database = serverName === null ? '' : ` dbname=${serverName}`
      return `${name} = host=${hosts.join(',')} port=${port}${database}${login}\n`
    })
  const [first = target] = readers
  const hosts = readers.length > 0 ? readers.map(({ host }) => host) : [target.host]
  return [
    HEAD,
    ...lines(config.databases, [target.host], target.port),
    ...lines(config.readers, hosts, first.port),
  ].join('')
}

/** Reads the hosts that an earlier run of the router has left in PgBouncer's include file. */
export async function hostsInIncludeFile(path: string): Promise<readonly string[]> {
  const text = await readFile(path, 'utf8').catch(() => '')
  return [...text.matchAll(/ = host=(\S+)/g)].flatMap(([, hosts = '']) => hosts.split(','))
}

/** @returns whether the file had to be changed */
export async function putIncludeFile(path: string, text: string): Promise<boolean> {
  const before = await readFile(path, 'utf8').catch(() => null)
  if (before === text) return false
  await putFile(path, text, 0o640)
  return true
}
