import { parseEtcdOptions } from '../../src/dcs/etcd/options.ts'
import { createEtcd2 } from '../../src/dcs/etcd2/index.ts'
import { createEtcd3 } from '../../src/dcs/etcd3/index.ts'
import type { Store, StoreMode } from '../../src/dcs/tree/store.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { DcsTiming } from '../../src/ports/dcs.ts'
import { budget, LogBook, systemClock, systemRandom } from './real.ts'

export const TIMING: DcsTiming = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 3000 }

export interface MadeStore {
  readonly store: Store
  readonly log: LogBook
}

export interface StoreWish {
  /** The name of the configuration section. The default is `etcd3`. */
  readonly kind?: 'etcd' | 'etcd3'
  readonly section: Readonly<Record<string, string | boolean | readonly string[]>>
  readonly name?: string
  readonly prefix?: string
  readonly mode?: StoreMode
  readonly timing?: DcsTiming
  readonly clock?: Clock
}

/** Makes an adapter without starting it. It uses the real clock unless another is given. */
export function makeStore(wish: StoreWish): MadeStore {
  const parsed = parseEtcdOptions(wish.section, wish.kind ?? 'etcd3')
  if (parsed.kind === 'problems') throw new Error(parsed.problems.map(({ message }) => message).join())
  const log = new LogBook()
  const identity = {
    name: wish.name ?? 'a',
    scope: 'batman',
    group: null,
    prefix: wish.prefix ?? '/service/batman/',
    mode: wish.mode ?? 'member',
    timing: wish.timing ?? TIMING,
  }
  const deps = { clock: wish.clock ?? systemClock, random: systemRandom, log, userAgent: 'test' }
  const create = wish.kind === 'etcd' ? createEtcd2 : createEtcd3
  return { store: create(parsed.options, identity, deps), log }
}

export async function startedStore(wish: StoreWish): Promise<MadeStore> {
  const made = makeStore(wish)
  const outcome = await made.store.start(budget(20_000).signal)
  if (outcome.kind !== 'ready') throw new Error(`not started: ${JSON.stringify(outcome)}`)
  return made
}
