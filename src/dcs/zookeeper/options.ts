import { isIP } from 'node:net'
import { isPort } from '../../cluster/text/host-port.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, parseBool, parseInteger, textForm, textItems } from '../../cluster/text/values.ts'
import type { TlsClientFiles } from '../../http/tls.ts'
import { type ParsedSection, SectionReader } from '../section-reader.ts'
import type { AclEntry } from './wire/protocol.ts'

export interface ServerAddress {
  /** A name or an address, without brackets. */
  readonly host: string
  readonly port: number
}

/** The parsed section `zookeeper` or `exhibitor` (spec dcs.md 3.5, 3.6). */
export interface ZooKeeperOptions {
  readonly servers: readonly ServerAddress[] | ExhibitorOptions
  /** The prefix of each path, such as `/chroot`. It may be empty. */
  readonly chroot: string
  readonly tls: { readonly files: TlsClientFiles; readonly verify: boolean } | null
  /** The ACL of every znode that the agent creates. */
  readonly acl: readonly AclEntry[]
  readonly credentials: readonly { readonly scheme: string; readonly credential: string }[]
}

/** Exhibitor is a supervisor of ZooKeeper. Its hosts are polled for the list of the ZooKeeper servers. */
export interface ExhibitorOptions {
  readonly hosts: readonly string[]
  readonly port: number
  readonly pollMs: number
}

const DEFAULT_PORT = 2181
const DEFAULT_POLL_S = 300
const PERMISSIONS: Readonly<Record<string, number>> = { READ: 1, WRITE: 2, CREATE: 4, DELETE: 8, ADMIN: 16, ALL: 31 }
const ANYBODY: AclEntry = { permissions: 31, scheme: 'world', id: 'anyone' }

export function parseZooKeeperOptions(
  section: JsonObject,
  name: 'zookeeper' | 'exhibitor',
): ParsedSection<ZooKeeperOptions> {
  const reader = new SectionReader(section, name, DEFAULT_PORT)
  const { servers, chroot } =
    name === 'exhibitor' ? { servers: parseExhibitor(section, reader), chroot: '' } : parseEnsemble(section, reader)
  const tls = parseBool(section['use_ssl']) === true
  const options: ZooKeeperOptions = {
    servers,
    chroot,
    tls: tls ? { files: reader.tls(), verify: parseBool(section['verify']) ?? true } : null,
    acl: parseAcl(section['set_acls'], reader),
    credentials: credentials(section['auth_data'], reader),
  }
  return reader.problems.length > 0 ? { kind: 'problems', problems: reader.problems } : { kind: 'options', options }
}

/** Reads `host1:2181,host2,[::1]:2181/chroot`, or a list of such addresses. */
function parseEnsemble(
  section: JsonObject,
  reader: SectionReader,
): { readonly servers: readonly ServerAddress[]; readonly chroot: string } {
  const items = reader.texts('hosts').map((item) => /^([^/]*)(.*)$/s.exec(item) ?? [])
  const chroots = new Set(items.map(([, , path = '']) => path.replace(/\/+/g, '/').replace(/\/$/, '')).filter(Boolean))
  if (chroots.size > 1) reader.addProblem('hosts', `names several chroot paths: ${[...chroots].join(', ')}`)
  const servers = items.flatMap(([, address = '']) => parseServer(address, reader))
  if (servers.length === 0 && reader.problems.length === 0) {
    reader.addProblem('hosts', `${textForm(section['hosts'] ?? null)} names no server, such as db1:2181`)
  }
  return { servers, chroot: [...chroots][0] ?? '' }
}

function parseServer(text: string, reader: SectionReader): ServerAddress[] {
  const [, bracketed, name, port] = /^(?:\[([^\]]+)\]|([^:[\]]+))(?::(\d+))?$/.exec(text) ?? []
  const host = bracketed ?? name ?? (isIP(text) === 6 ? text : undefined)
  const number = port === undefined ? DEFAULT_PORT : Number(port)
  if (host !== undefined && /^[\w.:%-]+$/.test(host) && isPort(number)) return [{ host, port: number }]
  reader.addProblem('hosts', `'${text}' is not of the form host[:port]`)
  return []
}

function parseExhibitor(section: JsonObject, reader: SectionReader): ExhibitorOptions {
  const hosts = reader.texts('hosts')
  if (hosts.length === 0) reader.addProblem('hosts', 'names no host that Exhibitor runs on')
  const port = parseInteger(section['port'] ?? null)
  const isValidPort = port !== undefined && isPort(port)
  if (!isValidPort) reader.addProblem('port', `'${textForm(section['port'] ?? null)}' is not a port number`)
  const seconds = parseInteger(section['poll_interval'] ?? null) ?? DEFAULT_POLL_S
  return { hosts, port: isValidPort ? port : 0, pollMs: Math.max(1, seconds) * 1000 }
}

/**
 * Reads `set_acls`, which maps principals (`scheme:id`) to permissions. A principal without a scheme is the subject of a client certificate. If the
 * setting is missing or empty, every ZooKeeper client has all permissions.
 */
function parseAcl(value: Json | undefined, reader: SectionReader): readonly AclEntry[] {
  if (!isTruthy(value)) return [ANYBODY]
  if (!isObject(value)) {
    reader.addProblem('set_acls', `${textForm(value)} is not a mapping of principals to lists of permissions`)
    return []
  }
  return Object.entries(value).map(([principal, names]) => {
    const [, scheme = 'x509', id = principal] = /^([^:]*):(.*)$/s.exec(principal) ?? []
    const permissions = (Array.isArray(names) ? textItems(names) : [textForm(names)]).reduce((sum, name) => {
      const bits = PERMISSIONS[name.trim().toUpperCase()]
      if (bits === undefined) {
        reader.addProblem('set_acls', `${principal}: '${name}' is none of ${Object.keys(PERMISSIONS).join(', ')}`)
      }
      return sum | (bits ?? 0)
    }, 0)
    return { permissions, scheme, id }
  })
}

function credentials(value: Json | undefined, reader: SectionReader): ZooKeeperOptions['credentials'] {
  if (!isTruthy(value)) return []
  if (isObject(value)) {
    return Object.entries(value).map(([scheme, credential]) => ({ scheme, credential: textForm(credential) }))
  }
  reader.addProblem('auth_data', 'is not a mapping of schemes to credentials')
  return []
}
