import type { JsonObject } from '../../cluster/text/json.ts'
import { isTruthy } from '../../cluster/text/values.ts'
import type { Credentials } from '../../config/types.ts'
import type { TlsClientFiles } from '../../http/tls.ts'
import { type HostAddress, type ParsedSection, SectionReader } from '../section-reader.ts'

/** Where to find etcd (spec dcs.md 3.1). The fields are tried in their order, and the first one that yields a server is used. */
export interface EndpointSource {
  readonly srv: string | null
  readonly srvSuffix: string | null
  /** URLs without a path: `proxy` or `url`, else `hosts`, else none. */
  readonly urls: readonly string[]
  /** This is set if only `host` is given. Over http each of its addresses is an endpoint. */
  readonly host: HostAddress | null
}

/** The parsed section `etcd3` or `etcd`. */
export interface EtcdOptions {
  readonly source: EndpointSource
  /** The endpoints are proxies, so the adapter uses exactly these and never asks for the member list. */
  readonly useProxies: boolean
  readonly credentials: Credentials | null
  readonly tls: TlsClientFiles
}

const DEFAULT_PORT = 2379

/** @param sectionName `etcd3` or `etcd`, for messages */
export function parseEtcdOptions(section: JsonObject, sectionName: string): ParsedSection<EtcdOptions> {
  const reader = new SectionReader(section, sectionName, DEFAULT_PORT)
  const scheme = reader.text('protocol')?.toLowerCase() === 'https' ? 'https' : 'http'
  const proxy = reader.url('proxy', scheme)
  const url = proxy ?? reader.url('url', scheme)
  const protocol = url?.protocol ?? reader.protocol('protocol')
  const port = reader.port()
  const hosts = reader.hosts('hosts', protocol, port)
  const host = reader.host(protocol, port)
  const srv = reader.text('srv') ?? reader.text('discovery_srv') ?? reader.text('srv_domain')
  const username = url?.username || reader.text('username')
  const password = url?.password || reader.text('password')
  const options: EtcdOptions = {
    source: {
      srv: proxy ? null : srv,
      srvSuffix: reader.text('srv_suffix'),
      urls: url ? [url.endpoint] : hosts,
      host: url ? null : host,
    },
    useProxies: proxy !== null || isTruthy(section['use_proxies']),
    credentials: username && password ? { username, password } : null,
    tls: reader.tls(),
  }
  const { source } = options
  if (reader.problems.length === 0 && source.srv === null && source.urls.length === 0 && source.host === null) {
    const message = `Neither srv, hosts, host nor url are defined in ${sectionName} section of config`
    reader.problems.push({ severity: 'error', key: sectionName, message, file: null, line: null })
  }
  return reader.problems.length > 0 ? { kind: 'problems', problems: reader.problems } : { kind: 'options', options }
}
