import { readState } from '../../src/diagnostics/status/reading/read-state.ts'
import type { ClusterState } from '../../src/diagnostics/status/state.ts'
import type { Member } from '../harness/member.ts'
import { sleep } from '../harness/wait.ts'
import type { Violation } from './checker.ts'
import { type Acknowledged, acknowledgedWrites, type History, isTimely, type Moment } from './history.ts'

/** What a member answered when it was asked whether clients can write (`GET /dashboard/state`). */
export interface Claim {
  readonly teller: string
  readonly askedAt: Moment
  readonly answeredAt: Moment
  readonly code: string
  readonly sentence: string
  readonly problems: readonly { readonly member: string | null; readonly text: string }[]
}

const ASK_EVERY_MS = 500
const ANSWER_LIMIT_MS = 5_000
/** A member's claim that clients can write is wrong if no write has succeeded for this long. */
const UNPROVEN_MS = 3_000
/** An agent may reuse the answer that it gave to another client this long ago. */
export const SHARED_MS = 1_000
/** Clients write every few milliseconds, so a longer gap means a disturbance. */
const STEADY_MS = 500

/** Asks every member twice a second, and keeps what it says. */
export class ClaimKeeper {
  readonly claims: (Claim & { readonly state: ClusterState })[] = []
  readonly #stop = new AbortController()
  readonly #running: readonly Promise<void>[]

  /** @param now the clock of the history that the claims are compared with */
  constructor(members: readonly Member[], now: () => Moment) {
    this.#running = members.map((member) => this.#ask(member, now))
  }

  /** What each member has said last. */
  get latest(): readonly Claim[] {
    return [...new Map(this.claims.map((claim) => [claim.teller, claim])).values()]
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await Promise.all(this.#running)
  }

  async #ask(member: Member, now: () => Moment): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const askedAt = now()
      const answer = await member.rest('GET', '/dashboard/state', undefined, ANSWER_LIMIT_MS)
      const state = readState(answer?.json)
      if (state) {
        const { verdict, problems } = state
        this.claims.push({ teller: member.name, askedAt, answeredAt: now(), ...verdict, problems, state })
      }
      await sleep(Math.max(1, ASK_EVERY_MS - (now() - askedAt)))
    }
  }
}

/** Compares what members said with what clients achieved at that time; wrong claims in a row are one violation. */
export function wrongClaims(claims: readonly Claim[], history: History): readonly Violation[] {
  const writes = acknowledgedWrites(history).filter(isTimely)
  const wrong: { readonly first: Claim; readonly last: Claim }[] = []
  for (const teller of new Set(claims.map((claim) => claim.teller))) {
    let open = false
    for (const claim of claims.filter((one) => one.teller === teller)) {
      const previous = wrong.at(-1)
      const isWrong = isRefuted(claim, writes)
      if (isWrong && open && previous?.first.code === claim.code) wrong[wrong.length - 1] = { ...previous, last: claim }
      else if (isWrong) wrong.push({ first: claim, last: claim })
      open = isWrong
    }
  }
  if (!claims.some(({ code }) => code === 'writable'))
    return [{ rule: 'verdict', text: 'no member ever said that clients can write' }]
  return wrong.map(({ first, last }) => {
    const during = `from ${(first.askedAt / 1000).toFixed(1)} s to ${(last.answeredAt / 1000).toFixed(1)} s`
    return { rule: 'verdict', text: `${first.teller} was wrong ${during}: ${first.code}: ${first.sentence}` }
  })
}

function isRefuted({ askedAt, answeredAt, code }: Claim, writes: readonly Acknowledged[]): boolean {
  const between = (from: Moment, to: Moment) => writes.slice(firstFrom(writes, from), firstFrom(writes, to))
  if (code.startsWith('writable'))
    return askedAt >= UNPROVEN_MS && between(askedAt - UNPROVEN_MS, answeredAt).length === 0
  if (code !== 'no-primary') return false
  // The claim that there is no primary is wrong only if writes also continue after the answer. Earlier writes may come from a primary that had just
  // ended.
  const [from, to] = [askedAt - SHARED_MS, answeredAt + STEADY_MS]
  const during = between(from, to)
  const times = [from, ...during.map(({ at }) => at), to]
  const isSteady = times.every((at, i) => at - (times[i - 1] ?? at) < STEADY_MS)
  return isSteady && new Set(during.map(({ node }) => node)).size === 1
}

/** How often each verdict was given, the most frequent first. */
export function claimCounts(claims: readonly Claim[]): string {
  const counts = new Map<string, number>()
  for (const { code } of claims) counts.set(code, (counts.get(code) ?? 0) + 1)
  return [...counts]
    .sort((a, b) => b[1] - a[1])
    .map(([code, count]) => `${count} ${code}`)
    .join(', ')
}

/** @returns the index of the first write that was acknowledged at `at` or later */
function firstFrom(writes: readonly { readonly at: Moment }[], at: Moment): number {
  let [low, high] = [0, writes.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if ((writes[middle]?.at ?? at) < at) low = middle + 1
    else high = middle
  }
  return low
}
