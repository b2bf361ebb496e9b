import { connect } from 'node:net'
import type { Member } from '../cluster/keys/member.ts'
import { memberAddress } from '../cluster/reports/member-rows.ts'
import { FAR_MS } from '../cluster/settings/default-replication.ts'
import { elapsedMs, type Instant } from '../cluster/time.ts'
import { type Clock, withBudget } from '../ports/clock.ts'
import type { Job } from '../ports/scheduler.ts'
import { ADDRESS_ATTEMPT_MS } from './client.ts'

const ATTEMPT_MS = 3000
/** TCP repeats a lost first packet after this time, so a longer handshake does not show the distance. */
const SYN_RETRANSMIT_MS = 1000
/** A round trip counts as longer than before only if this many handshakes show it, and none is shorter. */
const SAMPLES = 3
/** A measurement is kept this long, also after the member's DCS key is gone, because an election still asks the server of a former leader. */
const KEPT_MS = 600_000

interface Server {
  readonly name: string
  readonly host: string
  readonly port: number
}

/**
 * Measures the round trip to each other member, from which the time limits of requests are derived. It times a TCP handshake with the member's
 * PostgreSQL port. The kernel answers that, so the result does not depend on that member's load, agent or release.
 */
export class RoundTrips {
  readonly #clock: Clock
  readonly #timeHandshake: typeof timeHandshake
  readonly #known = new Map<string, { readonly ms: number; readonly at: Instant }>()

  constructor(clock: Clock, time = timeHandshake) {
    this.#clock = clock
    this.#timeHandshake = time
  }

  /** Whole milliseconds, by the member's name. */
  get byMember(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#known].map(([name, { ms }]) => [name, ms]))
  }

  get longestMs(): number {
    return Math.max(0, ...Object.values(this.byMember))
  }

  /** The background task. It also runs when its `key`, the list of servers, changes. */
  job(others: () => readonly Member[]): Job {
    return {
      key: () => JSON.stringify(serversOf(others())),
      run: (signal) => this.measure(serversOf(others()), signal),
    }
  }

  async measure(servers: readonly Server[], signal: AbortSignal): Promise<{ readonly failed: boolean }> {
    await Promise.all(servers.map((server) => this.#measureOne(server, signal)))
    for (const [name, { at }] of this.#known) if (elapsedMs(at, this.#clock.now()) > KEPT_MS) this.#known.delete(name)
    return { failed: servers.some(({ name }) => !this.#known.has(name)) }
  }

  /**
   * No handshake is shorter than the round trip, so each can lower the known value. One can raise it only if no packet was lost and this agent did not
   * wait for the CPU. A busy host may never have such a handshake, so any that shows a near member gives the first value.
   */
  async #measureOne(server: Server, signal: AbortSignal): Promise<void> {
    let leastMs = Number.POSITIVE_INFINITY
    let undisturbed = 0
    for (let attempts = 0; attempts < 2 * SAMPLES && undisturbed < SAMPLES && leastMs > noiseMs(0); attempts++) {
      const sample = await withBudget(this.#clock, ATTEMPT_MS, signal, (budget) =>
        this.#timeHandshake(server, this.#clock, budget.signal),
      )
      if (sample === null) break
      leastMs = Math.min(leastMs, sample.ms)
      if (sample.ms < SYN_RETRANSMIT_MS && sample.starvedMs <= noiseMs(sample.ms)) undisturbed++
    }
    const known = this.#known.get(server.name)
    const knownMs = known?.ms ?? 0
    if (undisturbed < SAMPLES && leastMs > (known ? knownMs + noiseMs(knownMs) : FAR_MS)) return
    const ms = Math.abs(leastMs - knownMs) <= noiseMs(knownMs) ? knownMs : Math.floor(leastMs)
    this.#known.set(server.name, { ms, at: this.#clock.now() })
  }
}

/** Measures once. The result lacks the members that did not answer. */
export async function measureRoundTrips(
  members: readonly Member[],
  clock: Clock,
  signal: AbortSignal,
): Promise<RoundTrips['byMember']> {
  const trips = new RoundTrips(clock)
  await trips.measure(serversOf(members), signal)
  return trips.byMember
}

function serversOf(members: readonly Member[]): readonly Server[] {
  return members.flatMap((member) => {
    const { host, port } = memberAddress(member)
    return host && port && port < 65536 ? [{ name: member.name, host, port }] : []
  })
}

/** A difference up to this size is ignored, so that the failover time that `status` forecasts for an unchanged network stays the same. */
const noiseMs = (ms: number): number => Math.max(2, ms / 10)

/**
 * Times one TCP handshake. A refused connection counts too, because it also takes one round trip. Nothing is sent, so PostgreSQL logs no error.
 * @returns the time without the DNS lookup, and for how much of it this agent could not run; `null`: the host did not answer
 */
export function timeHandshake(
  { host, port }: Pick<Server, 'host' | 'port'>,
  clock: Clock,
  signal: AbortSignal,
): Promise<{ readonly ms: number; readonly starvedMs: number } | null> {
  return new Promise((resolve) => {
    let sentAt = clock.now()
    // This first call keeps earlier waits for a CPU from being charged to the handshake.
    clock.starvedMs?.(sentAt)
    const socket = connect({ host, port, signal, autoSelectFamilyAttemptTimeout: ADDRESS_ATTEMPT_MS })
    const answered = (): void => {
      resolve({ ms: elapsedMs(sentAt, clock.now()), starvedMs: clock.starvedMs?.(sentAt) ?? 0 })
      socket.destroy()
    }
    socket.on('connectionAttempt', () => (sentAt = clock.now()))
    socket.on('connect', answered)
    socket.on('error', ({ code }: NodeJS.ErrnoException) => (code === 'ECONNREFUSED' ? answered() : resolve(null)))
  })
}
