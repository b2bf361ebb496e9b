import type { JsonObject } from '../../cluster/text/json.ts'
import { createHttpClient } from '../../http/client.ts'
import { type Access, Gateway } from '../../http/gateway.ts'
import { loadTls } from '../../http/tls.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { Mirror } from '../tree/mirror.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import { meaningOf } from './errors.ts'
import { type ConsulOptions, type ConsulOptionsOutcome } from './options.ts'
import { ConsulService } from './service.ts'
import { OwnSession } from './session.ts'
import { PrefixSource } from './source.ts'

/** The components of the Consul adapter. */
export interface Parts {
  readonly name: string
  readonly prefix: string
  readonly clock: Clock
  readonly log: Log
  /** The timings in force. They are wrapped in an object, so that all components see a change. */
  readonly timing: { now: DcsTiming }
  readonly gateway: Gateway
  /** The components that only a member has; `null` for a client such as `matriarchctl`. */
  readonly member: { readonly session: OwnSession; readonly mirror: Mirror; readonly source: PrefixSource } | null
  readonly service: ConsulService | null
  /** Holds the function that is told of changes in the DCS. It does nothing until the adapter sets it. */
  readonly notify: { listener: (event: StoreEvent) => void }
  readonly closing: AbortController
  /** Applies the reloaded `consul` section of the configuration, and reads the certificates from their files again. */
  readonly reload: (section: JsonObject) => void
}

/**
 * Wires the components together. `gateway` sends the HTTP requests, `source` lists and watches the keys, `mirror` caches them, and `service`
 * registers the member in Consul's service catalog.
 */
export function assemble(
  options: ConsulOptions,
  identity: StoreIdentity,
  deps: StoreDeps,
  parseSection: (section: JsonObject) => ConsulOptionsOutcome,
): Parts {
  const { clock, log, random } = deps
  const { name, prefix, scope } = identity
  const timing = { now: identity.timing }
  const common = { clock, log, timing: () => timing.now }
  const current = { options }
  const gateway = new Gateway(accessBy(options, deps), {
    ...common,
    random,
    meaning: meaningOf,
    onAllEndpointsFailed: () => mirror?.drop('the DCS does not answer'),
  })
  const notify: Parts['notify'] = { listener: () => {} }
  const closing = new AbortController()
  const reload = (section: JsonObject): void => {
    const parsed = parseSection(section)
    if (parsed.kind === 'problems') return
    const { http } = gateway.access
    current.options = parsed.options
    gateway.access = accessBy(parsed.options, deps)
    // The old client is closed later, so that its running requests can end.
    void clock.sleep(timing.now.loopWaitMs + timing.now.retryTimeoutMs, closing.signal).then(() => http.close())
  }
  const rest = { name, prefix, clock, log, timing, gateway, notify, closing, reload }
  const source = new PrefixSource({ ...common, gateway, prefix, consistency: () => current.options.consistency })
  const mirror: Mirror | null =
    identity.mode === 'client'
      ? null
      : new Mirror(source, { ...common, store: 'consul', notify: (event) => notify.listener(event) })
  if (!mirror) return { ...rest, member: null, service: null }

  const session = new OwnSession({
    ...common,
    gateway,
    name: `${scope}-${name}`,
    // The catalog node to which the sessions of this cluster belong.
    node: `${scope}-sessions`,
    checks: options.checks,
  })
  const service = new ConsulService({
    ...common,
    gateway,
    scope,
    name,
    options: () => current.options.service,
    closing: closing.signal,
  })
  return { ...rest, member: { session, mirror, source }, service }
}

/** Creates the HTTP client, and says what each request to Consul carries: the ACL token and the data center. */
function accessBy({ endpoints, token, dataCenter, tls, verify }: ConsulOptions, deps: StoreDeps): Access {
  const http = createHttpClient(
    { tls: () => loadTls(tls, verify ? 'full' : 'none'), userAgent: deps.userAgent },
    deps.clock,
  )
  return {
    http,
    endpoints,
    headers: token === null ? {} : { 'x-consul-token': token },
    query: dataCenter === null ? {} : { dc: dataCenter },
  }
}
