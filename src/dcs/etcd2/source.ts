import type { Gateway } from '../../http/gateway.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import type { Listing } from '../tree/cache.ts'
import { type Sink, type Source, WATCH_DROPPED, type WatchEnd, watchFailure } from '../tree/mirror.ts'
import { type EtcdNode, pathOf, readListing, readNode, readVerdict } from './keys.ts'

interface Deps {
  readonly gateway: Gateway
  readonly prefix: string
  readonly clock: Clock
  readonly timing: () => DcsTiming
}

/**
 * Feeds the agent's cached copy of the cluster's keys (the `Sink`) from etcd's API v2. It follows the key prefix with long-polling requests that wait
 * for the next event after a known index. The server remembers only the last 1,000 events of its whole key space. If more have passed, or none has
 * come for a while, all keys are read again. That read needs a quorum, so it also detects a server that has lost touch with the others.
 */
export class PrefixSource implements Source {
  readonly #deps: Deps

  constructor(deps: Deps) {
    this.#deps = deps
  }

  async list(budget: Budget): Promise<Listing | string> {
    const { gateway, prefix } = this.#deps
    const query = { recursive: 'true', quorum: 'true' }
    const answer = await gateway.call({ method: 'GET', path: pathOf(prefix), query }, budget, 'persist')
    return answer.kind === 'unreachable' ? answer.reason : readListing(prefix, answer)
  }

  async follow(revision: string, sink: Sink, signal: AbortSignal): Promise<WatchEnd> {
    const { prefix, clock, timing } = this.#deps
    // No change from now on is missed: either the first wait for an event returns it, or the next listing shows it.
    sink.began()
    let lastRevision = revision
    while (!signal.aborted) {
      const event = await this.#nextEvent(lastRevision, signal)
      if (signal.aborted) break
      if (event.kind === 'failed') return watchFailure(event.reason)
      const change = event.kind === 'event' ? readNode(prefix, event.node) : null
      if (change) {
        sink.changed([change])
        lastRevision = change.revision
        continue
      }
      const listing = await withBudget(clock, timing().retryTimeoutMs, signal, (budget) => this.list(budget))
      if (typeof listing === 'string') return watchFailure(listing)
      sink.listed(listing)
      lastRevision = listing.revision
    }
    return WATCH_DROPPED
  }

  #nextEvent(lastRevision: string, signal: AbortSignal): Promise<WaitResult> {
    const { gateway, prefix, clock, timing } = this.#deps
    // The leader renews its key in each cycle, so in a healthy cluster an event arrives within this time.
    return withBudget(clock, timing().loopWaitMs * 1.5, signal, async (budget) => {
      const query = { wait: 'true', recursive: 'true', waitIndex: String(BigInt(lastRevision) + 1n) }
      const answer = await gateway.longPoll({ method: 'GET', path: pathOf(prefix), query }, budget)
      if (budget.signal.aborted) return { kind: 'list-again' }
      if (answer.kind === 'unreachable') return { kind: 'failed', reason: answer.reason }
      const verdict = readVerdict(answer)
      // When a directory is deleted, etcd reports only that, and not each key in it.
      if (verdict.kind === 'node' && !verdict.node.dir) return { kind: 'event', node: verdict.node }
      const hasFailed = verdict.kind === 'forbidden' || verdict.kind === 'unreadable'
      return hasFailed ? { kind: 'failed', reason: verdict.reason } : { kind: 'list-again' }
    })
  }
}

type WaitResult =
  | { readonly kind: 'event'; readonly node: EtcdNode }
  | { readonly kind: 'list-again' }
  | { readonly kind: 'failed'; readonly reason: string }
