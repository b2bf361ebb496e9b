import { createHttpClient, type HttpClient } from '../../http/client.ts'
import { loadTls } from '../../http/tls.ts'
import { type NameServices, nameServices } from '../etcd/names.ts'
import type { EtcdOptions } from '../etcd/options.ts'
import { adapterContext } from '../tree/context.ts'
import { Mirror, type Source } from '../tree/mirror.ts'
import { type MirroredParts } from '../tree/mirrored-tree.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import { Connection } from './connection.ts'
import { Gateway } from './gateway.ts'
import { OwnLease } from './lease.ts'
import { LoginSession } from './login.ts'
import { readKeys } from './reading.ts'
import { Topology } from './topology.ts'
import { WatchRound } from './watch-round.ts'
import { Writes } from './writes.ts'

/** The components of the etcd v3 adapter. */
export interface Parts extends MirroredParts {
  /** The configured endpoints are proxies, so etcd's own list of servers is not used. */
  readonly useProxies: boolean
  readonly http: HttpClient
  readonly topology: Topology
  readonly session: LoginSession
  readonly gateway: Gateway
  readonly writes: Writes
  /** `null` for a client such as `matriarchctl`. */
  readonly lease: OwnLease | null
}

export function assemble(
  options: EtcdOptions,
  identity: StoreIdentity,
  deps: StoreDeps,
  services: NameServices,
): Parts {
  const context = adapterContext('etcd', identity, deps)
  const { clock, log, random, prefix } = context
  const nameLookup = nameServices(deps, services)
  const http = createHttpClient(
    {
      tls: () => loadTls(options.tls, 'full'),
      userAgent: deps.userAgent,
      lookup: nameLookup.names.lookup,
      // A watch has no read timeout, so TCP keep-alive has to notice a peer that is gone.
      probeAfterMs: identity.timing.loopWaitMs + identity.timing.retryTimeoutMs,
    },
    clock,
  )
  const connection = new Connection(http, clock, log, {
    onAnswer: (header) => mirror?.recordDcsRevision(header.revision),
    onClusterReplaced: () => mirror?.forgetRevisions(),
  })
  const topology = new Topology(options, connection, {
    ...nameLookup,
    clock,
    random,
    onEndpointChange: () => mirror?.drop('another server is in use'),
  })
  const session = new LoginSession(options.credentials, { ...context, connection, topology })
  const shared = { ...context, connection, topology, session }
  const gateway = new Gateway({ ...shared, onAllEndpointsFailed: () => mirror?.drop('the DCS does not answer') })
  const source: Source = {
    list: (budget) => readKeys(gateway, prefix, budget),
    follow: (revision, sink, signal) => new WatchRound(shared, signal).run(prefix, revision, sink),
  }
  const mirror: Mirror | null = identity.mode === 'member' ? new Mirror(source, context) : null
  const lease = mirror && new OwnLease(gateway, clock, log, identity.timing)
  const writes = new Writes({ gateway, prefix, mirror, lease })
  return { ...shared, useProxies: options.useProxies, http, gateway, writes, mirror, lease }
}
