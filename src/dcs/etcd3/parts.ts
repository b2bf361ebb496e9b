import { createHttpClient, type HttpClient } from '../../http/client.ts'
import { loadTls } from '../../http/tls.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { type NameServices, nameServices } from '../etcd/names.ts'
import type { EtcdOptions } from '../etcd/options.ts'
import { Mirror, type Source } from '../tree/mirror.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import { Connection } from './connection.ts'
import { Gateway } from './gateway.ts'
import { OwnLease } from './lease.ts'
import { readKeys } from './reading.ts'
import { Session } from './session.ts'
import { Topology } from './topology.ts'
import { WatchRound } from './watch-round.ts'
import { Writes } from './writes.ts'

/** The components of the etcd v3 adapter. */
export interface Parts {
  readonly prefix: string
  readonly clock: Clock
  readonly log: Log
  /** The configured endpoints are proxies, so etcd's own list of servers is not used. */
  readonly useProxies: boolean
  /** Holds the current timing, which a change of the dynamic configuration replaces. */
  readonly timing: { now: DcsTiming }
  readonly http: HttpClient
  readonly topology: Topology
  readonly session: Session
  readonly gateway: Gateway
  readonly writes: Writes
  /** The components that only a member has; `null` for a client such as `matriarchctl`. */
  readonly member: { readonly lease: OwnLease; readonly mirror: Mirror } | null
  readonly notify: { listener: (event: StoreEvent) => void }
  readonly closing: AbortController
}

/**
 * Wires the components together. `connection` makes one request to one server, `topology` knows the servers, `session` logs in, and `gateway` retries
 * a request across the servers. A member also has its etcd lease, and `mirror`, a cache of the keys that a watch keeps current.
 */
export function assemble(
  options: EtcdOptions,
  identity: StoreIdentity,
  deps: StoreDeps,
  services: NameServices = {},
): Parts {
  const { clock, log, random } = deps
  const timing = { now: identity.timing }
  const closing = new AbortController()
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
  // `heard` is called for each good answer, and `replaced` when etcd turns out to be another cluster or to have been restored.
  const connection = new Connection(http, clock, log, {
    heard: (header) => mirror?.recordDcsRevision(header.revision),
    replaced: () => mirror?.forgetRevisions(),
  })
  const topology = new Topology(options, connection, {
    ...nameLookup,
    clock,
    random,
    changed: () => mirror?.drop('another server is in use'),
  })
  const session = new Session(options.credentials, {
    connection,
    topology,
    clock,
    log,
    retryTimeoutMs: () => timing.now.retryTimeoutMs,
  })
  const gateway = new Gateway({
    connection,
    topology,
    session,
    clock,
    random,
    log,
    timing: () => timing.now,
    closing: closing.signal,
    onAllEndpointsFailed: () => mirror?.drop('the DCS does not answer'),
  })
  const notify: Parts['notify'] = { listener: () => {} }
  const { prefix } = identity
  const watching = { connection, topology, session, clock, log, timing: () => timing.now }
  const source: Source = {
    list: (budget) => readKeys(gateway, prefix, budget),
    follow: (revision, sink, signal) => new WatchRound(watching, signal).run(prefix, revision, sink),
  }
  const mirror: Mirror | null =
    identity.mode === 'client'
      ? null
      : new Mirror(source, { ...watching, store: 'etcd', notify: (event) => notify.listener(event) })
  const common = {
    prefix,
    useProxies: options.useProxies,
    clock,
    log,
    timing,
    http,
    topology,
    session,
    gateway,
    notify,
    closing,
  }
  if (!mirror) return { ...common, writes: new Writes(gateway, prefix, null), member: null }

  const lease = new OwnLease(gateway, clock, log, identity.timing)
  const member = { lease, mirror }
  return { ...common, writes: new Writes(gateway, prefix, member), member }
}
