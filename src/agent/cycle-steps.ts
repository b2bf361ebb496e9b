import type { JournalEvent } from '../cluster/reports/journal-event.ts'
import { isObject, type Json } from '../cluster/text/json.ts'
import type { TimedEntry } from '../ports/journal.ts'

/** Members that were asked, and members that were considered, one by one: nobody reads more of them. */
const MEMBERS_MAX = 50
/** Anything else that was seen or asked: more of it is a cycle gone wild, which must not eat the memory. */
const OTHERS_MAX = 500

/** The steps of one cycle. What was decided and what was done is always kept; steps about many members are summed up. */
export class CycleSteps {
  readonly #steps: TimedEntry[] = []
  readonly #members = { asked: 0, considered: 0 }
  #others = 0
  /** Members with the same outcome, and where their sum stands among the steps. */
  readonly #sums = new Map<string, { readonly index: number; members: number }>()

  get list(): readonly TimedEntry[] {
    return this.#steps
  }

  add({ kind, what, detail }: JournalEvent, at: number): void {
    const step = { at, kind, what, ...(detail === null ? {} : { detail }) }
    if (kind === 'decided' || kind === 'did') this.#steps.push(step)
    else if (kind === 'considered' || what.startsWith('status of ')) {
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

/** What many members can have in common: their positions differ. */
function outcome(detail: Json | undefined): Json {
  const { verdict, answer = 'reachable' } = isObject(detail) ? detail : {}
  return verdict === undefined ? { answer } : { verdict }
}
