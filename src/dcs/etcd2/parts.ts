import { createHttpClient } from '../../http/client.ts'
import { Gateway } from '../../http/gateway.ts'
import { loadTls } from '../../http/tls.ts'
import { type NameServices, nameServices } from '../etcd/names.ts'
import type { EtcdOptions } from '../etcd/options.ts'
import { adapterContext } from '../tree/context.ts'
import { Mirror } from '../tree/mirror.ts'
import { type MirroredParts } from '../tree/mirrored-tree.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import { Servers } from './servers.ts'
import { PrefixSource } from './source.ts'

/** The components of the adapter for version 2 of etcd's API. */
export interface Parts extends MirroredParts {
  readonly gateway: Gateway
  readonly servers: Servers
  readonly source: PrefixSource
}

export function assemble(
  options: EtcdOptions,
  identity: StoreIdentity,
  deps: StoreDeps,
  services: NameServices,
): Parts {
  const context = adapterContext('etcd', identity, deps)
  const bootstrap = nameServices(deps, services)
  const http = createHttpClient(
    { tls: () => loadTls(options.tls, 'full'), userAgent: deps.userAgent, lookup: bootstrap.names.lookup },
    deps.clock,
  )
  const gateway = new Gateway(
    { http, endpoints: [], headers: headersFor(options), query: {} },
    {
      ...context,
      movedOn: () => mirror?.drop('another server is in use'),
      onAllEndpointsFailed: () => {
        mirror?.drop('the DCS does not answer')
        servers.searchAfterFailure()
      },
    },
  )
  const servers: Servers = new Servers(options, { ...context, bootstrap, gateway })
  const source = new PrefixSource({ ...context, gateway })
  const mirror: Mirror | null = identity.mode === 'member' ? new Mirror(source, context) : null
  return { ...context, gateway, servers, source, mirror }
}

/** The credentials are sent with reads too, because the guest role may have no rights. */
export function headersFor({ credentials }: EtcdOptions): Readonly<Record<string, string>> {
  const form = { 'content-type': 'application/x-www-form-urlencoded' }
  if (!credentials) return form
  const pair = Buffer.from(`${credentials.username}:${credentials.password}`, 'utf8').toString('base64')
  return { ...form, authorization: `Basic ${pair}` }
}
