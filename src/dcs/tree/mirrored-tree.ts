import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import type { AdapterContext } from './context.ts'
import { isKnownKey } from './known-keys.ts'
import type { Mirror } from './mirror.ts'
import type { StartOutcome } from './store.ts'
import type { Keys } from './tree.ts'
import { waitForStore } from './waiting.ts'

export interface MirroredParts extends AdapterContext {
  /** `null` for a client such as `matriarchctl`, which asks the DCS each time. */
  readonly mirror: Mirror | null
}

/** The part of a `Tree` that is the same for every external DCS, in which an agent reads from a `Mirror`. */
export abstract class MirroredTree<Parts extends MirroredParts> {
  protected readonly parts: Parts

  constructor(parts: Parts) {
    this.parts = parts
  }

  /** Makes one attempt of `start`. After `stopped` it is tried again. */
  protected abstract connect(budget: Budget): Promise<StartOutcome>

  abstract readAll(budget: Budget): Promise<StoreOutcome<Keys>>

  get cachedKeys(): Keys | null {
    const { mirror } = this.parts
    return mirror?.ready ? mirror.cache.keys : null
  }

  start(signal: AbortSignal): Promise<StartOutcome> {
    const { dcsName, clock, log, timing } = this.parts
    return waitForStore(dcsName, { clock, log, timing: timing() }, signal, (budget) => this.connect(budget))
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { mirror, timing } = this.parts
    if (mirror) return mirror.read(budget, timing().ttlMs)
    const read = await this.readAll(budget)
    if (read.kind !== 'done') return read
    return { kind: 'done', value: new Map([...read.value].filter(([key]) => isKnownKey(key))) }
  }

  invalidateCache(why: string): void {
    this.parts.mirror?.invalidate(why)
  }

  listen(listener: (event: StoreEvent) => void): void {
    this.parts.setListener(listener)
  }

  configure(timing: DcsTiming): void {
    this.parts.setTiming(timing)
  }
}
