import { createHttpClient } from '../../http/client.ts'
import { Gateway } from '../../http/gateway.ts'
import { loadTls } from '../../http/tls.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { type NameServices, nameServices } from '../etcd/names.ts'
import type { EtcdOptions } from '../etcd/options.ts'
import { Mirror } from '../tree/mirror.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import { Servers } from './servers.ts'
import { PrefixSource } from './source.ts'

/** The components of the adapter for version 2 of etcd's API. */
export interface Parts {
  readonly prefix: string
  readonly clock: Clock
  readonly log: Log
  readonly timing: { now: DcsTiming }
  readonly gateway: Gateway
  readonly servers: Servers
  readonly source: PrefixSource
  /** The cached keys, which a watch keeps current. It is `null` for a client such as `matriarchctl`. */
  readonly mirror: Mirror | null
  readonly notify: { listener: (event: StoreEvent) => void }
  readonly closing: AbortController
}

/**
 * Wires the components together. `gateway` sends the HTTP requests, `servers` keeps its list of etcd servers current, and `source` lists and watches
 * the keys for the cache in `mirror`.
 */
export function assemble(
  options: EtcdOptions,
  identity: StoreIdentity,
  deps: StoreDeps,
  services: NameServices,
): Parts {
  const { clock, log, random } = deps
  const { prefix } = identity
  const timing = { now: identity.timing }
  const common = { clock, log, timing: () => timing.now }
  const bootstrap = nameServices(deps, services)
  const http = createHttpClient(
    { tls: () => loadTls(options.tls, 'full'), userAgent: deps.userAgent, lookup: bootstrap.names.lookup },
    clock,
  )
  const gateway = new Gateway(
    { http, endpoints: [], headers: headersFor(options), query: {} },
    {
      ...common,
      random,
      movedOn: () => mirror?.drop('another server is in use'),
      onAllEndpointsFailed: () => {
        mirror?.drop('the DCS does not answer')
        servers.refresh(true)
      },
    },
  )
  const closing = new AbortController()
  const servers: Servers = new Servers(options, { ...common, bootstrap, gateway, closing: closing.signal })
  const source = new PrefixSource({ ...common, gateway, prefix })
  const notify: Parts['notify'] = { listener: () => {} }
  const mirror: Mirror | null =
    identity.mode === 'client'
      ? null
      : new Mirror(source, { ...common, store: 'etcd', notify: (event) => notify.listener(event) })
  return { prefix, clock, log, timing, gateway, servers, source, mirror, notify, closing }
}

/** The credentials are sent with reads too, because the guest role may have no rights. */
export function headersFor({ credentials }: EtcdOptions): Readonly<Record<string, string>> {
  const form = { 'content-type': 'application/x-www-form-urlencoded' }
  if (!credentials) return form
  const pair = Buffer.from(`${credentials.username}:${credentials.password}`, 'utf8').toString('base64')
  return { ...form, authorization: `Basic ${pair}` }
}
