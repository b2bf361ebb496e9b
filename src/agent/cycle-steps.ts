import { isMemberAsked, type JournalEvent } from '../cluster/reports/journal-event.ts'
import { isObject, type Json } from '../cluster/text/json.ts'
import type { TimedEntry } from '../ports/journal.ts'

/**
 * The most members whose status request gets a step of its own in the journal of one cycle. The same limit applies to `considered` steps. Further
 * members are summarized, because nobody would read a longer list.
 */
const MEMBERS_MAX = 50
/** The limit for all other `saw` and `asked` steps, so that a runaway cycle cannot use up the memory. */
const OTHERS_MAX = 500

/**
 * Collects the journal entries (steps) of one HA cycle: what the agent `saw`, `asked`, `considered`, `decided` and `did`. The last two kinds are
 * always kept. The others are limited, and steps about many members are summarized.
 */
export class CycleSteps {
  readonly #steps: TimedEntry[] = []
  readonly #members = { asked: 0, considered: 0 }
  #others = 0
  /** For each outcome, the number of summarized members that had it, and the index of their summary in `#steps`. */
  readonly #sums = new Map<string, { readonly index: number; members: number }>()

  get list(): readonly TimedEntry[] {
    return this.#steps
  }

  add({ kind, what, detail }: JournalEvent, at: number): void {
    const step = { at, kind, what, ...(detail === null ? {} : { detail }) }
    if (kind === 'decided' || kind === 'did') this.#steps.push(step)
    else if (kind === 'considered' || isMemberAsked(step)) {
      const counted = kind === 'considered' ? 'considered' : 'asked'
      this.#members[counted] += 1
      if (this.#members[counted] <= MEMBERS_MAX) this.#steps.push(step)
      else this.#sumUp(step)
    } else {
      this.#others += 1
      if (this.#others <= OTHERS_MAX) this.#steps.push(step)
    }
  }

  #sumUp(step: TimedEntry): void {
    const detail = outcome(step.detail)
    const key = JSON.stringify([step.kind, detail])
    const sum = this.#sums.get(key) ?? { index: this.#steps.length, members: 0 }
    sum.members += 1
    this.#sums.set(key, sum)
    const members = `${sum.members} more ${sum.members === 1 ? 'member' : 'members'}`
    this.#steps[sum.index] = { ...step, what: step.kind === 'considered' ? members : `status of ${members}`, detail }
  }
}

/** Reduces a step's detail to its verdict or answer. Many members can share that outcome, while their WAL positions differ. */
function outcome(detail: Json | undefined): Json {
  const { verdict, answer = 'reachable' } = isObject(detail) ? detail : {}
  return verdict === undefined ? { answer } : { verdict }
}
