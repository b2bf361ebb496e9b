import type { JsonObject } from '../../cluster/text/json.ts'
import { parseBool } from '../../cluster/text/values.ts'
import type { TlsClientFiles } from '../../http/tls.ts'
import { type ParsedSection, SectionReader } from '../section-reader.ts'

/** The parsed section `consul` (spec dcs.md 3.4). */
export interface ConsulOptions {
  /** URLs without a path; the first is used, the others when it does not answer. */
  readonly endpoints: readonly string[]
  readonly token: string | null
  readonly tls: TlsClientFiles
  readonly verify: boolean
  readonly dataCenter: string | null
  readonly consistency: 'default' | 'consistent' | 'stale'
  /** The health checks whose failure ends the session. */
  readonly checks: readonly string[]
  readonly service: ServiceOptions
}

export interface ServiceOptions {
  readonly register: boolean
  readonly tags: readonly string[]
  readonly checkInterval: string
  readonly checkServerName: string | null
}

const DEFAULT_PORT = 8500
const CONSISTENCIES = ['default', 'consistent', 'stale'] as const

/** @param environment `CONSUL_HTTP_*` fills in what the section leaves out, as for every Consul client */
export function parseConsulOptions(
  section: JsonObject,
  environment: Readonly<Record<string, string | undefined>> = process.env,
): ParsedSection<ConsulOptions> {
  const reader = new SectionReader(section, 'consul', DEFAULT_PORT)
  const secure = parseBool(environment['CONSUL_HTTP_SSL']) === true
  const scheme = reader.text('scheme') === null && secure ? 'https' : reader.protocol('scheme')
  const url = reader.url('url', scheme)
  const hosts = reader.hosts('host', scheme, reader.port())
  const address = environment['CONSUL_HTTP_ADDR']
  const given = address
    ? new SectionReader({ address: address.replace(/^https?:\/\//, '') }, 'CONSUL_HTTP_ADDR', DEFAULT_PORT)
    : null
  const fallback = given?.hosts('address', address?.startsWith('https:') ? 'https' : scheme, DEFAULT_PORT) ?? []
  const endpoints = [url ? [url.endpoint] : [], hosts, fallback].find((list) => list.length > 0)
  const consistency = CONSISTENCIES.find((one) => one === (reader.text('consistency') ?? 'default'))
  if (!consistency) reader.addProblem('consistency', `must be one of ${CONSISTENCIES.join(', ')}`)
  const problems = [...reader.problems, ...(given?.problems ?? [])]
  if (problems.length > 0 || !consistency) return { kind: 'problems', problems }
  const tls = reader.tls()
  const verify = parseBool(section['verify'] ?? environment['CONSUL_HTTP_SSL_VERIFY']) ?? true
  const options: ConsulOptions = {
    endpoints: endpoints ?? [`${scheme}://127.0.0.1:${reader.port()}`],
    token: reader.text('token') ?? environment['CONSUL_HTTP_TOKEN'] ?? null,
    tls,
    verify: verify || tls.cacert !== null,
    dataCenter: reader.text('dc'),
    consistency,
    checks: reader.texts('checks'),
    service: {
      register: parseBool(section['register_service']) ?? false,
      tags: reader.texts('service_tags'),
      checkInterval: reader.text('service_check_interval') ?? '5s',
      checkServerName: reader.text('service_check_tls_server_name'),
    },
  }
  return { kind: 'options', options }
}
