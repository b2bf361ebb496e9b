import type { JsonObject } from '../../cluster/text/json.ts'
import { createHttpClient } from '../../http/client.ts'
import { type Access, Gateway } from '../../http/gateway.ts'
import { loadTls } from '../../http/tls.ts'
import { adapterContext } from '../tree/context.ts'
import { Mirror } from '../tree/mirror.ts'
import { type MirroredParts } from '../tree/mirrored-tree.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import { meaningOf } from './errors.ts'
import { type ConsulOptions, parseConsulOptions } from './options.ts'
import { ConsulService } from './service.ts'
import { OwnSession } from './session.ts'
import { PrefixSource } from './source.ts'

/** The components of the Consul adapter. */
export interface Parts extends MirroredParts {
  readonly name: string
  readonly gateway: Gateway
  /** `null` for a client such as `matriarchctl`. */
  readonly member: {
    readonly session: OwnSession
    readonly source: PrefixSource
    readonly service: ConsulService
  } | null
  /** Applies the reloaded `consul` section of the configuration, and reads the certificates from their files again. */
  readonly reload: (section: JsonObject) => void
}

export function assemble(initial: ConsulOptions, identity: StoreIdentity, deps: StoreDeps): Parts {
  const { name, scope } = identity
  const context = adapterContext('consul', identity, deps)
  let options = initial
  const gateway = new Gateway(accessBy(options, deps), {
    ...context,
    meaning: meaningOf,
    onAllEndpointsFailed: () => mirror?.drop('the DCS does not answer'),
  })
  const reload = (section: JsonObject): void => {
    const parsed = parseConsulOptions(section)
    if (parsed.kind === 'problems') return
    const { http } = gateway.access
    options = parsed.options
    gateway.access = accessBy(options, deps)
    // The old client is closed later, so that its running requests can end.
    const { loopWaitMs, retryTimeoutMs } = context.timing()
    void context.clock.sleep(loopWaitMs + retryTimeoutMs, context.closing).then(() => http.close())
  }
  const shared = { ...context, gateway }
  const source = new PrefixSource({ ...shared, consistency: () => options.consistency })
  const mirror: Mirror | null = identity.mode === 'member' ? new Mirror(source, context) : null
  const member = mirror && {
    source,
    session: new OwnSession({ ...shared, name: `${scope}-${name}`, node: `${scope}-sessions`, checks: options.checks }),
    service: new ConsulService({ ...shared, scope, name, options: () => options.service }),
  }
  return { ...shared, name, mirror, member, reload }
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
