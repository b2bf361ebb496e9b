import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { Gateway as HttpGateway, NO_ACCESS } from '../../http/gateway.ts'
import { Connection } from '../../kubernetes/connection.ts'
import { type Environment, readApiServer } from '../../kubernetes/credentials.ts'
import { classifyKubernetesAnswer, Gateway } from '../../kubernetes/gateway.ts'
import type { Clock } from '../../ports/clock.ts'
import { adapterContext } from '../tree/context.ts'
import { Mirror } from '../tree/mirror.ts'
import { type MirroredParts } from '../tree/mirrored-tree.ts'
import type { StoreDeps, StoreIdentity } from '../tree/store.ts'
import { KnownObjects } from './known-objects.ts'
import { ClusterObjectNames } from './object-names.ts'
import { type KubernetesOptions, parseKubernetesOptions } from './options.ts'
import { OwnPod } from './own-pod.ts'
import { ObjectSource } from './source.ts'

/** The components of the Kubernetes adapter. */
export interface Parts extends MirroredParts {
  readonly name: string
  readonly options: KubernetesOptions
  readonly gateway: Gateway
  readonly connection: Connection
  readonly names: ClusterObjectNames
  readonly known: KnownObjects
  readonly source: ObjectSource
  /** `null` for a client such as `matriarchctl`. */
  readonly pod: OwnPod | null
  /** The objects of one Citus group, for an adapter whose labels name no group. */
  readonly group: (number: number) => Group
  /** Applies a reloaded `kubernetes` section. Only the retriable HTTP codes change, and the credentials are read again. */
  readonly reload: (section: JsonObject) => void
}

type Group = Pick<Parts, 'known' | 'source'>

export function assemble(
  options: KubernetesOptions,
  identity: StoreIdentity,
  deps: StoreDeps,
  environment: Environment,
): Parts {
  const { name, scope, group, mode } = identity
  const context = adapterContext('kubernetes', identity, deps)
  let { retriable } = options
  const connection = new Connection({
    ...context,
    userAgent: deps.userAgent,
    read: () => readApiServer(options, environment),
    bypass: options.bypassService && mode === 'member',
  })
  const http = new HttpGateway(NO_ACCESS, {
    ...context,
    meaning: (answer) => {
      // The token may have been replaced, so the next request reads the credentials again.
      if (answer.status === 401) connection.invalidateCredentials()
      return classifyKubernetesAnswer(answer, retriable)
    },
    refresh: async (budget) => {
      const access = await connection.access(budget)
      if (typeof access === 'string') return access
      http.access = access
      return null
    },
    onAllEndpointsFailed: () => mirror?.drop('the DCS does not answer'),
  })
  const gateway = new Gateway(http)
  const names = new ClusterObjectNames(options, scope, group)
  const pod = mode === 'member' ? new OwnPod({ ...context, gateway, names, name, options }) : null
  const lockEnd = new LockExpiryTimer(context.clock, context.closing, () => context.notify('leader'))
  const known = new KnownObjects({
    ...context,
    holder: () => pod?.holder ?? null,
    onLockExpiryChange: (until) => {
      if (mode === 'member') lockEnd.expect(until)
    },
  })
  const source = new ObjectSource({ ...context, gateway, names, known })
  const groups = new Map<number, Group>()
  const citusGroup = (number: number): Group => {
    const made = groups.get(number)
    if (made) return made
    const others = new KnownObjects({ ...context, holder: () => null, onLockExpiryChange: () => {} })
    const at = new ClusterObjectNames(options, scope, number)
    const group = { known: others, source: new ObjectSource({ ...context, gateway, names: at, known: others }) }
    groups.set(number, group)
    return group
  }
  const reload = (section: JsonObject): void => {
    const parsed = parseKubernetesOptions(section)
    if (parsed.kind === 'options') retriable = parsed.options.retriable
    connection.invalidateCredentials()
  }
  const mirror: Mirror | null = pod && new Mirror(source, context)
  return {
    ...context,
    name,
    options,
    gateway,
    connection,
    names,
    known,
    source,
    pod,
    mirror,
    group: citusGroup,
    reload,
  }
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
