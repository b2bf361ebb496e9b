import { after } from 'node:test'
import type { Clock } from '../../../src/ports/clock.ts'
import { LogBook } from '../../support/real.ts'
import { storeContract } from '../../support/store-contract.ts'
import { HostClock, ProcessClock } from '../engine/clock.ts'
import { Process } from '../engine/process.ts'
import { Rng } from '../engine/random.ts'
import { Scheduler } from '../engine/scheduler.ts'
import { Network } from '../net/network.ts'
import { createSimDcs } from './dcs.ts'
import { StoreService } from './service.ts'
import { REAL_STORES, type StoreStyle } from './styles.ts'

/**
 * The variants of the simulated DCS. Each must pass the same contract tests as the real DCS adapters, because the simulated agents rely on that
 * contract.
 */
const STYLES: Readonly<Record<string, StoreStyle>> = {
  'virtual store, shared sessions': { sessions: 'shared', tellsAll: true, watchDelayMs: 5 },
  'virtual store, a session per key': { sessions: 'per-key', tellsAll: true, watchDelayMs: 5 },
  'virtual store that looks at one key at a time': { sessions: 'shared', tellsAll: true, watchDelayMs: 5, atomic: [] },
  ...Object.fromEntries(
    Object.entries(REAL_STORES).map(([name, weakness]) => [
      `virtual ${name}`,
      { ...weakness, tellsAll: true, watchDelayMs: 5 },
    ]),
  ),
  'virtual store that grants less than ttl': { sessions: 'shared', tellsAll: true, watchDelayMs: 5, grantedShare: 0.5 },
}

for (const [name, style] of Object.entries(STYLES)) {
  storeContract(name, async () => {
    const scheduler = new Scheduler()
    const rng = new Rng(name)
    const network = new Network(scheduler, rng.fork('network'))
    const clocks = { host: new HostClock(scheduler, 0, -1000), observer: new Process(scheduler, { wakesCode: true }) }
    const clock: Clock = new ProcessClock(clocks.host, clocks.observer)
    const stores = new Map<string, StoreService>()
    let opened = 0
    keepTimeGoing(scheduler)
    return {
      clock,
      ttlMs: 20_000,
      exceptions: style.membersStay
        ? { '1.7 a member key expires with its member': 'members are pods, which stay' }
        : {},
      pass: (ms) => clock.sleep(ms, new AbortController().signal),
      open: async (tree, member) => {
        const store = stores.get(tree) ?? new StoreService(scheduler, network, rng.fork(tree), style)
        stores.set(tree, store)
        const process = new Process(scheduler, { wakesCode: true })
        const client = { name: member, incarnation: `${member}#${++opened}`, store, process, clock: clocks.host }
        const dcs = createSimDcs(client, new LogBook())
        dcs.configure({ ttlMs: 20_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 })
        return dcs
      },
    }
  })
}

/** The contract tests sleep on the simulated clock but never advance it. This advances it continuously in the background, 1 ms at a time. */
function keepTimeGoing(scheduler: Scheduler): void {
  const end = new AbortController()
  const turn = async (): Promise<void> => {
    while (!end.signal.aborted) await scheduler.run(scheduler.now + 1, () => false)
  }
  void turn()
  after(() => end.abort())
}
