import { elapsedMs, type Instant, later } from '../cluster/time.ts'
import { budgetOf, type Clock } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import type { KubernetesApi } from './api.ts'
import type { Texts } from './core/kinds/parts.ts'
import { type ObjectName, objectOf, type Patch, type Reference } from './core/kubernetes.ts'
import type { Vitals } from './health/vitals.ts'

interface Deps {
  readonly api: Pick<KubernetesApi, 'get' | 'create' | 'merge'>
  readonly clock: Clock
  readonly log: Log
  /** The name of this operator's pod. */
  readonly identity: string
  /** The holder publishes these on the Lease. A `null` removes an entry. */
  readonly annotations?: Patch<Texts>
  /** Receives each attempt's error from the API server, for the operator's health check. */
  readonly vitals?: Pick<Vitals, 'recordLeaseAttempt'>
}

/** Another operator takes the Lease when it has not changed for this long. */
const LEASE_MS = 30_000
/** The holder stops working this long after it sent its last renewal. */
const WORK_LIMIT_MS = 20_000
const RENEW_EVERY_MS = 3000

/**
 * Elects one of the operators that manage the same clusters, while the others stand by. Two active operators could each stop a member at the same
 * time.
 */
export class Lease {
  readonly #deps: Deps
  readonly #reference: Reference<'Lease'>
  /**
   * The Lease's `resourceVersion`, and when this operator first saw it. Expiry is measured from then, so the clocks of two operators need not agree.
   */
  #seen: { readonly version: string; readonly since: Instant } | null = null

  constructor(deps: Deps, names: ObjectName) {
    this.#deps = deps
    this.#reference = { kind: 'Lease', ...names }
  }

  /**
   * Runs `work` whenever this operator holds the Lease, until the signal aborts. The signal of `work` aborts when the Lease is lost or was not
   * renewed in time.
   */
  async whileHeld(work: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#deps
    let lastLogged = ''
    while (!signal.aborted) {
      const until = later(clock.now(), WORK_LIMIT_MS)
      const obstacle = await this.#claim(until, signal)
      if (obstacle === null) {
        log.info(`This operator works: it holds the Lease ${this.#reference.name}`)
        const held = new AbortController()
        await Promise.all([work(held.signal), this.#renew(until, signal).finally(() => held.abort())])
      } else {
        if (obstacle !== lastLogged) log.warning(`This operator waits: ${obstacle}`)
        await clock.sleep(RENEW_EVERY_MS, signal)
      }
      lastLogged = obstacle ?? ''
    }
    await this.#release()
  }

  /**
   * Renews the Lease until the signal aborts, or too little of the time to work is left for another renewal.
   */
  async #renew(mayWorkUntil: Instant, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps
    let until = mayWorkUntil
    while (!signal.aborted && elapsedMs(clock.now(), until) > RENEW_EVERY_MS) {
      await clock.sleep(RENEW_EVERY_MS, signal)
      const sent = clock.now()
      if ((await this.#claim(until, signal)) === null) until = later(sent, WORK_LIMIT_MS)
    }
  }

  /**
   * Takes or renews the Lease.
   * @returns the reason for a failure, or `null`
   */
  async #claim(deadline: Instant, signal: AbortSignal): Promise<string | null> {
    const { api, clock, identity, vitals, annotations } = this.#deps
    const reportToHealth = (trouble: string | null): string | null => {
      vitals?.recordLeaseAttempt(trouble)
      return trouble
    }
    const { kind, ...metadata } = this.#reference
    const budget = { deadline, signal }
    const read = await api.get(this.#reference, budget)
    const found = read.kind === 'absent' ? await api.create(objectOf(kind, { metadata }), budget) : read
    if (found.kind !== 'done') return reportToHealth(found.failure)
    const version = found.object.metadata?.resourceVersion ?? ''
    const holder = found.object.spec?.holderIdentity ?? ''
    if (this.#seen?.version !== version) this.#seen = { version, since: clock.now() }
    // The Lease can be taken if it has no holder, is this operator's own, or has not changed for `LEASE_MS`.
    const isFree = holder === '' || holder === identity || elapsedMs(this.#seen.since, clock.now()) > LEASE_MS
    if (!isFree) {
      reportToHealth(null)
      return `${holder} holds the Lease ${metadata.name}`
    }
    // The API wants microseconds.
    const renewTime = new Date(clock.wallMs()).toISOString().replace('Z', '000Z')
    const spec = { holderIdentity: identity, leaseDurationSeconds: LEASE_MS / 1000, renewTime }
    const written = await api.merge(
      this.#reference,
      { metadata: { resourceVersion: version, ...(annotations && { annotations }) }, spec },
      budget,
    )
    return reportToHealth(written.failure)
  }

  /** Releases the Lease at shutdown, so that the next operator need not wait for it to expire. */
  async #release(): Promise<void> {
    const { api, clock, identity } = this.#deps
    const budget = budgetOf(clock, RENEW_EVERY_MS, new AbortController().signal)
    const found = await api.get(this.#reference, budget)
    if (found.kind !== 'done' || found.object.spec?.holderIdentity !== identity) return
    const metadata = { resourceVersion: found.object.metadata?.resourceVersion ?? '' }
    await api.merge(this.#reference, { metadata, spec: { holderIdentity: null } }, budget)
  }
}
