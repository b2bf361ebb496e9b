import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { Gateway as HttpGateway, NO_ACCESS } from '../../http/gateway.ts'
import { Connection } from '../../kubernetes/connection.ts'
import { type Environment, readApiServer } from '../../kubernetes/credentials.ts'
import { classifyKubernetesAnswer, Gateway } from '../../kubernetes/gateway.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { Mirror } from '../tree/mirror.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import { KnownObjects } from './known-objects.ts'
import { type KubernetesOptions, parseKubernetesOptions } from './options.ts'
import { OwnPod } from './own-pod.ts'
import { ClusterObjectNames } from './places.ts'
import { ObjectSource } from './source.ts'

/** The components of the Kubernetes adapter. */
export interface Parts {
  readonly name: string
  readonly clock: Clock
  readonly log: Log
  /** `now` has the timing settings that are in force. It is replaced when they change. */
  readonly timing: { now: DcsTiming }
  readonly options: KubernetesOptions
  readonly gateway: Gateway
  readonly connection: Connection
  readonly places: ClusterObjectNames
  readonly known: KnownObjects
  readonly source: ObjectSource
  /** The components that only a member has; `null` for a client such as `matriarchctl`. */
  readonly member: { readonly pod: OwnPod; readonly mirror: Mirror } | null
  /** The objects of one Citus group, for an adapter whose labels name no group. */
  readonly group: (number: number) => Group
  /** `listener` receives the changes of the keys. It is set after the components are made. */
  readonly notify: { listener: (event: StoreEvent) => void }
  readonly closing: AbortController
  /** Applies a reloaded `kubernetes` section. Only the retriable HTTP codes change, and the credentials are read again. */
  readonly reload: (section: JsonObject) => void
}

type Group = Pick<Parts, 'known' | 'source'>

/**
 * Wires the components together. `connection` has the address and credentials of the API, `gateway` sends the requests, `places` names the cluster's
 * objects, `source` lists and watches them, and `known` keeps them as last seen. A member also has its own `pod`, and `mirror`, a cache of the keys.
 */
export function assemble(
  options: KubernetesOptions,
  { name, scope, group, mode, timing: given }: StoreIdentity,
  deps: StoreDeps,
  environment: Environment,
): Parts {
  const { clock, log, random, userAgent } = deps
  const timing = { now: given }
  const common = { clock, log, timing: () => timing.now }
  const closing = new AbortController()
  const notify: Parts['notify'] = { listener: () => {} }
  const reloadable = { retriable: options.retriable }
  const connection = new Connection({
    clock,
    log,
    userAgent,
    read: () => readApiServer(options, environment),
    bypass: options.bypassService && mode === 'member',
    closing: closing.signal,
  })
  const http = new HttpGateway(NO_ACCESS, {
    ...common,
    random,
    meaning: (answer) => {
      // The token may have been replaced, so the next request reads the credentials again.
      if (answer.status === 401) connection.invalidateCredentials()
      return classifyKubernetesAnswer(answer, reloadable.retriable)
    },
    refresh: async (budget) => {
      const access = await connection.access(budget)
      if (typeof access === 'string') return access
      http.access = access
      return null
    },
    // The cached keys may be outdated then, so they are discarded.
    onAllEndpointsFailed: () => mirror?.drop('the DCS does not answer'),
  })
  const gateway = new Gateway(http)
  const places = new ClusterObjectNames(options, scope, group)
  const pod = mode === 'member' ? new OwnPod({ gateway, places, log, clock, name, options }) : null
  const lockEnd = new LockExpiryTimer(clock, closing.signal, () => notify.listener('leader'))
  const known = new KnownObjects({
    ...common,
    holder: () => pod?.holder ?? null,
    // `until` is the time at which the lock expires unless it is renewed again.
    lockSeen: (until) => {
      if (mode === 'member') lockEnd.expect(until)
    },
  })
  const source = new ObjectSource({ ...common, gateway, places, known })
  const groups = new Map<number, Group>()
  const citusGroup = (number: number): Group => {
    const made = groups.get(number)
    if (made) return made
    const others = new KnownObjects({ ...common, holder: () => null, lockSeen: () => {} })
    const at = new ClusterObjectNames(options, scope, number)
    const group = { known: others, source: new ObjectSource({ ...common, gateway, places: at, known: others }) }
    groups.set(number, group)
    return group
  }
  const reload = (section: JsonObject): void => {
    const parsed = parseKubernetesOptions(section)
    if (parsed.kind === 'options') reloadable.retriable = parsed.options.retriable
    connection.invalidateCredentials()
  }
  const rest = {
    name,
    clock,
    log,
    timing,
    options,
    gateway,
    connection,
    places,
    known,
    source,
    group: citusGroup,
    notify,
    closing,
    reload,
  }
  const mirror: Mirror | null =
    pod && new Mirror(source, { ...common, store: 'kubernetes', notify: (event) => notify.listener(event) })
  return { ...rest, member: pod && mirror && { pod, mirror } }
}

/** Kubernetes sends no event when a lock expires, so this class reports that moment. */
class LockExpiryTimer {
  readonly #clock: Clock
  readonly #closing: AbortSignal
  readonly #onExpiry: () => void
  #until: Instant | null = null
  #isWaiting = false

  constructor(clock: Clock, closing: AbortSignal, onExpiry: () => void) {
    this.#clock = clock
    this.#closing = closing
    this.#onExpiry = onExpiry
  }

  /** Each renewal moves the expiry, but there is only ever one timer. */
  expect(until: Instant | null): void {
    this.#until = until
    if (!this.#isWaiting) void this.#wait()
  }

  async #wait(): Promise<void> {
    this.#isWaiting = true
    while (this.#until !== null && !this.#closing.aborted) {
      const leftMs = elapsedMs(this.#clock.now(), this.#until)
      if (leftMs > 0) await this.#clock.sleep(leftMs, this.#closing)
      else {
        this.#until = null
        this.#onExpiry()
      }
    }
    this.#isWaiting = false
  }
}
