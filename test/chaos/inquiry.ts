import { isObject, type Json } from '../../src/cluster/text/json.ts'
import { type MemberJournal, mergedEvents } from '../../src/diagnostics/incidents/events.ts'
import { findIncidents } from '../../src/diagnostics/incidents/find-incidents.ts'
import type { Incident } from '../../src/diagnostics/incidents/incident.ts'
import { parseRecord } from '../../src/ports/journal-records.ts'
import type { Member, Timing } from '../harness/member.ts'
import { sleep } from '../harness/wait.ts'
import { falseClaims, type Hearing, isLasting } from '../simulation/checks/claims.ts'
import { falseStories } from '../simulation/checks/claims-of-why.ts'
import { during } from '../simulation/checks/truth.ts'
import type { Violation } from './checker.ts'
import { type ClaimKeeper, SHARED_MS } from './claims.ts'
import type { FaultRecord, History, Moment } from './history.ts'
import { LOOK_MS, Observer } from './observer.ts'
import type { World } from './world.ts'

const READ_EVERY_MS = 5000
/** The test's `Observer` sees all effects of these faults. During any other fault, it cannot tell which members are able to reach each other. */
const PLAIN_FAULTS: readonly string[] = ['kill-agent', 'kill-host', 'kill-postmaster', 'power-loss', 'switchover']

interface Reading {
  readonly at: Moment
  /** The journals of these members reach back to their first record. */
  readonly whole: readonly string[]
  readonly stories: readonly Incident[]
}

/**
 * Records what really happens in the cluster, and what `matriarchctl why` would say. It then uses the simulator's checks to find false statements of
 * `why` and `status`.
 */
export class Inquiry {
  readonly #observer: Observer
  readonly #readings: Reading[] = []
  readonly #epochMs: number
  readonly #stop = new AbortController()
  readonly #running: Promise<void>

  constructor(world: World, now: () => Moment) {
    this.#observer = new Observer(world, now)
    this.#epochMs = Date.now() - now()
    this.#running = this.#read(world.cluster.members, now)
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await Promise.all([this.#running, this.#observer.stop()])
  }

  /** Of the false claims of one kind, only the first is reported. */
  judge(
    claims: ClaimKeeper['claims'],
    history: History,
    faults: readonly FaultRecord[],
    { ttl, loopWait, retryTimeout }: Timing,
  ): { readonly violations: readonly Violation[]; readonly summary: string } {
    const truths = this.#observer.truths(history)
    const lastingMs = (ttl + 2 * loopWait) * 1000
    const hearings = claims.map(({ state, askedAt, answeredAt }): Hearing => {
      const isHidden = faults.some(
        ({ kind, from, to }) =>
          !PLAIN_FAULTS.includes(kind) && from < answeredAt + lastingMs && to > askedAt - lastingMs,
      )
      const reachable = isHidden ? null : (during(truths, askedAt, askedAt)[0]?.running ?? null)
      return { state, askedAt: askedAt - SHARED_MS - LOOK_MS, answeredAt, reachable }
    })
    // Journal readings after the first clock step are not checked, because `why` merges the journals by the members' wall clocks.
    const steppedAt = Math.min(...faults.filter(({ kind }) => kind === 'clock-step').map(({ from }) => from))
    const readings = this.#readings.filter(({ at }) => at < steppedAt)
    const past = { truths, epochMs: this.#epochMs, cycleMs: (loopWait + retryTimeout) * 1000 + 2 * LOOK_MS }
    const lastDown = (name: string, until: Moment): Moment =>
      truths.findLast(({ at, running }) => at <= until && !running.includes(name))?.at ?? 0
    const wrong = [
      ...hearings.filter(({ askedAt }) => askedAt > 0).flatMap((hearing) => falseClaims(hearing, truths, lastingMs)),
      ...readings.flatMap(({ at, whole, stories }) =>
        falseStories({ at, stories, wholeSince: new Map(whole.map((name) => [name, lastDown(name, at)])) }, past),
      ),
    ]
    const firsts = new Map(wrong.toReversed().map((text) => [text.split('\n', 1).join(), text]))
    const lasting = hearings.filter((hearing) => isLasting(hearing, truths, lastingMs)).length
    const incidents = Math.max(0, ...readings.map(({ stories }) => stories.length))
    const seen = truths.filter(({ unseen, isStoreUp }) => unseen.length === 0 && isStoreUp).length
    return {
      violations: [...firsts.values()].map((text) => ({ rule: 'verdict', text })),
      summary: `judged by ${truths.length} looks (${seen} complete): ${hearings.length} answers of status (${lasting} in a lasting state), ${readings.length} of why (up to ${incidents} incidents)`,
    }
  }

  async #read(members: readonly Member[], now: () => Moment): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const at = now()
      const journals = (await Promise.all(members.map(journalOf))).filter((journal) => journal !== null)
      const whole = journals.filter(({ isWhole }) => isWhole).map(({ member }) => member)
      this.#readings.push({ at, whole, stories: findIncidents(mergedEvents(journals)) })
      await sleep(READ_EVERY_MS)
    }
  }
}

async function journalOf(member: Member): Promise<(MemberJournal & { readonly isWhole: boolean }) | null> {
  const document = (await member.rest('GET', '/journal?limit=1000', undefined, READ_EVERY_MS))?.json as Json | undefined
  if (!isObject(document) || !Array.isArray(document['records'])) return null
  const records = (document['records'] as readonly Json[]).flatMap((one) => parseRecord(one) ?? [])
  return { member: member.name, records, isWhole: document['earlier'] !== true }
}
