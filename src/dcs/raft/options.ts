import { isPort, joinHostPort, splitHostPort } from '../../cluster/text/host-port.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { isTruthy, parseBool, textForm } from '../../cluster/text/values.ts'
import { isPublishedPassword } from '../../config/published-passwords.ts'
import type { Problem } from '../../config/types.ts'
import type { TlsPaths } from '../../raft/transport/tls-files.ts'
import { type ParsedSection } from '../section-reader.ts'

/** The parsed section `raft` (spec dcs.md 3.8, configuration.md 3.8). */
export interface RaftOptions {
  /** The `host:port` at which the others reach this member; `null`: this process is not a member. */
  readonly selfAddress: string | null
  readonly bind: { readonly host: string | null; readonly port: number }
  readonly partners: readonly string[]
  readonly dataDir: string
  readonly staysLearner?: boolean
  readonly password: string | null
  readonly isPasswordPublished?: boolean
  readonly tls: TlsPaths | null
}

export function raftDataDir(section: JsonObject): string {
  return isTruthy(section['data_dir']) ? textForm(section['data_dir']) : '.'
}

export function parseRaftOptions(section: JsonObject): ParsedSection<RaftOptions> {
  const problems: Problem[] = []
  const complain = (key: string, message: string): void => {
    problems.push({ severity: 'error', key: `raft.${key}`, message, file: null, line: null })
  }
  const address = (key: string, value: Json | undefined): string | null => {
    if (!isTruthy(value)) return null
    const { host, port } = splitHostPort(textForm(value).trim(), null)
    if (host !== '' && /^\d{1,5}$/.test(port ?? '') && isPort(Number(port))) return joinHostPort(host, port)
    complain(key, `raft.${key}: ${textForm(value)} is not of the form host:port`)
    return null
  }
  const selfAddress = address('self_addr', section['self_addr'])
  const bindAddress = address('bind_addr', section['bind_addr'])
  const partners = partnerList(section['partner_addrs']).flatMap((value) => address('partner_addrs', value) ?? [])
  const tls = tlsPaths(section, complain)
  if (problems.length > 0) return { kind: 'problems', problems }
  const bind = splitHostPort(bindAddress ?? selfAddress ?? '', 0)
  const password = isTruthy(section['password']) ? textForm(section['password']) : null
  // `bind_addr` decides. Without it, a member listens on all addresses only if it has a password or TLS, because otherwise any client that reaches
  // the port could take part.
  const isEverywhere = ['', '*'].includes(bind.host) || (bindAddress === null && (password ?? tls) !== null)
  const options: RaftOptions = {
    selfAddress,
    bind: { host: isEverywhere ? null : bind.host, port: Number(bind.port) },
    partners: [...new Set(partners)].filter((one) => one !== selfAddress),
    dataDir: raftDataDir(section),
    ...(parseBool(section['voter']) === false && { staysLearner: true }),
    password,
    ...(isPublishedPassword(password ?? '') && { isPasswordPublished: true }),
    tls,
  }
  return { kind: 'options', options }
}

/** Reads the paths of the TLS files. Both ends of a Raft connection present a certificate, so `cacert` and `cert` are needed together. */
function tlsPaths(section: JsonObject, complain: (key: string, message: string) => void): TlsPaths | null {
  const [cacert, cert, key] = (['cacert', 'cert', 'key'] as const).map((name) =>
    isTruthy(section[name]) ? textForm(section[name]) : null,
  )
  if (cacert && cert) return { cacert, cert, key: key ?? cert }
  if (cert) complain('cacert', 'raft.cert needs raft.cacert: the authority of the certificates of all members')
  else if (cacert || key) complain('cert', 'raft.cacert and raft.key need raft.cert: the certificate of this member')
  return null
}

function partnerList(value: Json | undefined): readonly Json[] {
  if (Array.isArray(value)) return value as readonly Json[]
  return isTruthy(value) ? textForm(value).split(',') : []
}
