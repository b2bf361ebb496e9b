import { splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject, type Json } from '../../cluster/text/json.ts'
import { isTruthy } from '../../cluster/text/values.ts'
import type { BootstrapConfig } from '../types.ts'
import type { Section } from './section.ts'

/** Section `bootstrap` (spec configuration.md 3.5). A member without it never initializes a cluster. */
export function bootstrapConfig(document: Section): BootstrapConfig | null {
  if (document.get('bootstrap') === undefined) return null
  const bootstrap = document.section('bootstrap')
  const method = bootstrap.textOrDefault('method')
  const section = bootstrap.get(method)
  const custom = method !== 'initdb' && isObject(section) && isTruthy(section['command']) ? section : null
  if (method !== 'initdb' && !custom)
    bootstrap.warning('method', 'names no section with a command, so this member can create no cluster')
  const dcs = bootstrap.get('dcs')
  if (isTruthy(bootstrap.get('users')))
    bootstrap.error(
      'users',
      'User creation is not be supported starting from v4.0.0. Please use "bootstrap.post_bootstrap" script to create users.',
    )
  return {
    dcs: isObject(dcs) ? dcs : null,
    method,
    custom,
    initdb: bootstrap.get('initdb') ?? null,
    postBootstrap: bootstrap.text('post_bootstrap') ?? bootstrap.text('post_init'),
    members: bootstrap.list('members') ?? hostsOfEarlierInit(document),
    pgHba: bootstrap.list('pg_hba') ?? [],
  }
}

/**
 * The first release of `matriarch init` wrote no `bootstrap.members`, but named every host as a Raft partner. Its files are recognized by their
 * use of one `server.crt` for both Raft and REST, because Patroni's Raft has no certificates.
 */
function hostsOfEarlierInit(document: Section): readonly string[] {
  const at = (section: string, key: string): Json | undefined => {
    const values = document.get(section)
    return isObject(values) ? values[key] : undefined
  }
  const [cert, partners] = [at('raft', 'cert'), at('raft', 'partner_addrs')]
  const isFromInit = typeof cert === 'string' && cert.endsWith('/server.crt') && cert === at('restapi', 'certfile')
  if (!isFromInit || !Array.isArray(partners)) return []
  const others = (partners as readonly Json[]).filter((one) => one !== at('raft', 'self_addr'))
  return others.flatMap((one) => (typeof one === 'string' ? [splitHostPort(one, null).host] : []))
}
