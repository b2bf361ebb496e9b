import type { Clock, Random } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import type { StoreDeps, StoreIdentity } from './store.ts'

/** What all components of one DCS adapter share. */
export interface AdapterContext {
  /** For the log, such as `etcd`. */
  readonly dcsName: string
  readonly prefix: string
  readonly clock: Clock
  readonly log: Log
  readonly random: Random
  readonly timing: () => DcsTiming
  readonly setTiming: (timing: DcsTiming) => void
  readonly notify: (event: StoreEvent) => void
  readonly setListener: (listener: (event: StoreEvent) => void) => void
  /** Aborts at `endBackgroundWork`. */
  readonly closing: AbortSignal
  readonly endBackgroundWork: () => void
}

export function adapterContext(dcsName: string, identity: StoreIdentity, deps: StoreDeps): AdapterContext {
  const { clock, log, random } = deps
  const closing = new AbortController()
  let { timing } = identity
  let listener: (event: StoreEvent) => void = () => {}
  return {
    dcsName,
    prefix: identity.prefix,
    clock,
    log,
    random,
    timing: () => timing,
    setTiming: (changed) => {
      timing = changed
    },
    notify: (event) => listener(event),
    setListener: (added) => {
      listener = added
    },
    closing: closing.signal,
    endBackgroundWork: () => closing.abort(),
  }
}
