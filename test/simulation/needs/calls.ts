import { type Instant, later } from '../../../src/cluster/time.ts'
import type { Log } from '../../../src/ports/log.ts'
import { callWorld, type Limit } from '../engine/call.ts'
import { type Filters, overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'
import { FAILURES, type Failure, SYSTEM_ERROR } from './failures.ts'

/** One call of a port that has not begun yet. */
export interface Call {
  /** The port and the method, such as `dcs.acquire`. */
  readonly name: string
  readonly host: Host
  readonly failure: Failure
  readonly given: unknown[]
  readonly proceed: () => Promise<unknown>
}

/** `fails` and `hangs` last for good. `unanswered` happens once: the request takes effect, but its answer is lost. */
export type Way = 'fails' | 'hangs' | 'unanswered'

/** Passes each asynchronous call of every port to `handle`. */
export function intercepting(handle: (call: Call) => Promise<unknown>): Filters['ports'] {
  function wrappers(port: object, failures: object, prefix: string, host: Host): object {
    const entries = Object.entries(failures).flatMap(([key, failure]: [string, Failure]) => {
      const part: unknown = Reflect.get(port, key)
      const name = prefix + key
      if (typeof part === 'object' && part) return [[key, overriding(part, wrappers(part, failure, `${name}.`, host))]]
      if (typeof part !== 'function') return []
      return [
        [key, (...given: unknown[]) => handle({ name, host, failure, given, proceed: () => part.apply(port, given) })],
      ]
    })
    return Object.fromEntries(entries)
  }
  return (ports, host) => ({
    ...ports,
    ...wrappers(ports, FAILURES, '', host),
    ...('log' in ports ? { log: expectingErrors(ports.log) } : {}),
  })
}

/** The exception that the simulation itself has thrown shows no bug. Any other still does. */
function expectingErrors(log: Log): Log {
  return { ...log, error: (text, cause) => (cause === SYSTEM_ERROR ? log.warning(text) : log.error(text, cause)) }
}

export function waysOf({ hang, isRemote }: Failure): readonly Way[] {
  if (hang === 'never') return ['fails']
  return isRemote ? ['fails', 'hangs', 'unanswered'] : ['fails', 'hangs']
}

const ENDLESS: Limit = { signal: new AbortController().signal }

/** Finds the signal or the budget among the arguments, and adds the adapter's own limit. */
function limitOf({ given, host }: Call, hang: Failure['hang']): Limit {
  if (hang === 'file') return ENDLESS
  const having = (key: string): unknown => given.find((one) => typeof one === 'object' && one !== null && key in one)
  const limit = (having('deadline') ?? { signal: having('aborted') ?? ENDLESS.signal }) as Limit
  if (typeof hang !== 'number') return limit
  const own = later(host.clock.now(), hang)
  return { ...limit, deadline: Math.min(own, limit.deadline ?? own) as Instant }
}

/** Even a failure takes a moment, so that a caller which repeats it at once cannot stop the simulated time. */
const FAILURE_MS = 2

/** @param hung collects a function for each call that hangs, which lets it go on */
export async function deny(call: Call, way: Way, hung: (() => void)[]): Promise<unknown> {
  const { host, failure, given } = call
  if (!host.agent) return new Promise(() => {})
  if (failure.isKnown?.(host, ...given)) return call.proceed()
  if (way === 'unanswered') void call.proceed()
  const { disk } = host.server
  if (way === 'hangs' && failure.hang === 'file' && !disk.isHung) {
    disk.hang()
    hung.push(() => disk.recover())
  }
  const shouldContinue = await callWorld<boolean>(
    host.agent.process,
    host.clock,
    limitOf(call, way === 'fails' ? FAILURE_MS : failure.hang),
    () => false,
    (finish) => {
      if (way === 'hangs') hung.push(() => finish(true))
    },
  )
  if (shouldContinue) return call.proceed()
  return way === 'fails' ? failure.result(...given) : (failure.late ?? failure.result(...given))
}
