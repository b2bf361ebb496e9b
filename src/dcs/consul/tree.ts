import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { leastTryMs, timeLeftMs } from '../../http/budget.ts'
import type { Answer } from '../../http/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Lease, StoreOutcome } from '../../ports/dcs.ts'
import { readOutcomeOf } from '../tree/cache.ts'
import { conditionHolds } from '../tree/conditions.ts'
import { asOwnWrite, asOwnWrites, deletionsOf } from '../tree/mirror.ts'
import { MirroredTree } from '../tree/mirrored-tree.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { Condition, HeldKey, Keys, ProlongOutcome, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { answerText, isInvalidSession } from './errors.ts'
import { pathOf, readListing, readVerdict, transaction } from './keys.ts'
import type { Parts } from './parts.ts'

/** The most attempts for one write. It is repeated if the cached keys were outdated, the session had ended, or another session held the key. */
const MAX_ATTEMPTS = 4

/** The tree of keys on Consul (spec dcs.md 3.4). Consul cannot make a write conditional on a value, so such a condition is checked here and sent as a version. */
export class ConsulTree extends MirroredTree<Parts> implements Tree {
  readonly losesSessions = true
  readonly atomic = 'tree'

  get session(): string | null {
    return this.parts.member?.session.id ?? null
  }

  protected async connect(budget: Budget): Promise<StartOutcome> {
    const { member, mirror } = this.parts
    if (!member) {
      const read = await this.readAll(budget)
      return read.kind === 'done' ? { kind: 'ready' } : { kind: 'stopped', reason: read.reason }
    }
    const session = await member.session.ensure(budget)
    if (session.kind !== 'held') return { kind: 'stopped', reason: session.reason }
    mirror?.start()
    return { kind: 'ready' }
  }

  override async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { member, mirror } = this.parts
    const read = await super.read(budget)
    if (read.kind !== 'done' || !mirror || !member?.source.mayBeOutdated) return read
    if (!(await mirror.refresh(budget))) return { kind: 'unknown', reason: mirror.lastFailure }
    return { kind: 'done', value: mirror.cache.keys }
  }

  /** Lists the keys in Consul's `consistent` mode, because the agent decides on the result, or an operator sees it. */
  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { gateway, prefix } = this.parts
    const request = { method: 'GET', path: pathOf(prefix), query: { recurse: '1', consistent: '1' } } as const
    const answer = await gateway.call(request, budget, 'persist')
    if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
    return readOutcomeOf(readListing(prefix, answer) ?? answerText(answer))
  }

  write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { mirror } = this.parts
    return asOwnWrite(mirror, write, async () => {
      let outcome: WriteOutcome = { kind: 'not-applied', present: null, lease: null }
      for (const conditions of write.onlyIf) {
        outcome = await this.#attempt(write, conditions, budget)
        if (outcome.kind !== 'not-applied') break
      }
      // The keys are listed again after a deletion, because Consul's answer does not say as of which revision the key is gone.
      if (outcome.kind === 'applied' && write.newValue === null) await mirror?.refresh(budget)
      return outcome
    }).finally(() => this.#updateService(write.key, write.newValue?.text ?? null))
  }

  /** Keeps a key of this member alive through its session, and checks that the key still has this text and that session. */
  async prolong(held: HeldKey, budget: Budget): Promise<ProlongOutcome> {
    const { member } = this.parts
    if (!member) return { kind: 'not-held' }
    this.#updateService(held.key, held.text)
    const session = await (held.mustAskDcs ? member.session.renew(budget) : member.session.ensure(budget))
    if (session.kind !== 'held') return session
    const known = this.cachedKeys ? this.cachedKeys.get(held.key) : held
    if (known?.text !== held.text || known.session !== session.id) return { kind: 'not-held' }
    return { kind: 'kept', lease: session.lease }
  }

  deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { gateway, prefix, mirror } = this.parts
    return asOwnWrites(mirror, deletionsOf(mirror?.cache.keys), async () => {
      const request = { method: 'DELETE', path: pathOf(prefix), query: { recurse: '1' } } as const
      const answer = await gateway.call(request, budget, 'persist')
      if (answer.kind === 'unreachable' || answer.status !== 200) return outcomeOfBadAnswer(answer)
      await mirror?.refresh(budget)
      return { kind: 'applied', version: null, lease: null }
    })
  }

  reload(section: JsonObject): void {
    this.parts.reload(section)
  }

  async close(): Promise<void> {
    const { member, mirror, gateway, endBackgroundWork } = this.parts
    await member?.service.finish()
    endBackgroundWork()
    await mirror?.close()
    gateway.access.http.close()
  }

  /** Writes under one of the alternative sets of conditions in `write.onlyIf`, and rebuilds the transaction for as long as that can help. */
  async #attempt(write: Write, conditions: readonly Condition[], budget: Budget): Promise<WriteOutcome> {
    const { gateway, prefix, member } = this.parts
    const { key, newValue } = write
    const cachedAtStart = this.cachedKeys
    let knownKeys = cachedAtStart
    let deletesFirst = false
    let mayHaveApplied = false
    for (let round = 1; ; round += 1) {
      const needsSession = newValue?.onSession === true && member !== null
      const session = needsSession ? await member.session.ensure(budget) : null
      if (session && session.kind !== 'held') return session
      const [id, lease] = session ? [session.id, session.lease] : [null, null]
      const textConditions = conditions.filter((condition) => condition.kind === 'text')
      if (!textConditions.every((condition) => knownKeys && conditionHolds(condition, knownKeys))) {
        // Consul cannot compare values. So the value is read and compared here, and the write is conditional on the version that was read.
        const read = await this.readAll(budget)
        if (read.kind !== 'done') return { kind: 'unknown', reason: read.reason }
        knownKeys = read.value
        if (!textConditions.every((condition) => conditionHolds(condition, read.value))) {
          return { kind: 'not-applied', present: read.value.get(key) ?? null, lease }
        }
      }
      const owner = knownKeys?.get(key)?.session ?? null
      // A bootstrap writes an empty `initialize` that is bound to its session. The system identifier replaces that value, and must not vanish
      // with the session.
      deletesFirst ||=
        newValue !== null && ((owner !== null && owner !== id) || (id === null && key === KEYS.initialize))
      const checks = conditions.map((condition) => {
        if (condition.kind !== 'text') return condition
        const seen = knownKeys?.get(condition.key)?.version
        return seen === undefined
          ? ({ kind: 'absent', key: condition.key } as const)
          : ({ kind: 'version', key: condition.key, version: seen } as const)
      })
      const body = transaction(prefix, write, checks, { session: id, deletesFirst })
      const answer = await gateway.call({ method: 'PUT', path: '/v1/txn', body }, budget, write.effort)
      mayHaveApplied ||= answer.mayHaveApplied
      if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
      const verdict = readVerdict(answer, checks.length)
      if (verdict.kind === 'applied') return this.#applied(write, id, lease, verdict.revision)
      const isLast = round === MAX_ATTEMPTS
      if (verdict.kind === 'locked-by-other-session' && !deletesFirst && !isLast) {
        deletesFirst = true
        continue
      }
      // A `persist` write retries while its budget lasts. The wait for the lock delay does not count as an attempt.
      if (
        verdict.kind === 'lock-delay' &&
        write.effort === 'persist' &&
        (await this.#waitOutLockDelay(write, budget))
      ) {
        round -= 1
        continue
      }
      if (verdict.kind === 'lock-delay') return { kind: 'forbidden', reason: verdict.reason }
      // Of the other errors only an invalid session is worth another attempt, which gets a new session.
      if (verdict.kind === 'other') {
        if (id === null || !isInvalidSession(verdict.reason) || isLast)
          return outcomeOfBadAnswer(answer, verdict.reason, mayHaveApplied)
        member?.session.forget(id)
        continue
      }
      // A condition on a value was sent as a version. One from the cache may have been outdated, so the next attempt reads the keys from Consul.
      const isFromCache = knownKeys !== null && (knownKeys === cachedAtStart || knownKeys === this.cachedKeys)
      if (textConditions.length > 0 && isFromCache && !isLast) {
        knownKeys = null
        continue
      }
      return this.#notApplied(write, { id, lease, mayHaveApplied }, budget)
    }
  }

  /**
   * Waits during the lock delay, in which no member gets the keys of an invalidated session. The former holder retries more often than the
   * others, because its primary may still run, and then no failover is needed.
   * @returns false if the budget leaves no time for the wait
   */
  async #waitOutLockDelay({ key, newValue, onlyIf }: Write, budget: Budget): Promise<boolean> {
    const { clock, timing } = this.parts
    const isFormerHolder = onlyIf
      .flat()
      .some((one) => one.kind === 'text' && one.key === key && one.text === newValue?.text)
    const pauseMs = isFormerHolder ? 50 : 400
    if (timeLeftMs(clock, budget) <= pauseMs + leastTryMs(timing().retryTimeoutMs)) return false
    await clock.sleep(pauseMs, budget.signal)
    return !budget.signal.aborted
  }

  /**
   * Ends a write whose conditions have failed, and reads the key's present value. If the key already has the new value after an attempt whose answer
   * was lost, the write counts as applied.
   */
  async #notApplied(
    write: Write,
    {
      id,
      lease,
      mayHaveApplied,
    }: { readonly id: string | null; readonly lease: Lease | null; readonly mayHaveApplied: boolean },
    budget: Budget,
  ): Promise<WriteOutcome> {
    const { key, newValue } = write
    const read = await this.readAll(budget)
    if (read.kind !== 'done') return { kind: 'unknown', reason: read.reason }
    const present = read.value.get(key) ?? null
    if (mayHaveApplied && (newValue ? present?.text === newValue.text && present.session === id : present === null)) {
      return this.#applied(write, id, lease, present?.version ?? null)
    }
    return { kind: 'not-applied', present, lease }
  }

  #applied(
    { key, newValue }: Write,
    session: string | null,
    lease: Lease | null,
    revision: string | null,
  ): WriteOutcome {
    if (newValue === null) return { kind: 'applied', version: null, lease }
    if (revision === null) return { kind: 'unknown', reason: 'the answer to a transaction has no version in it' }
    const stored: StoredValue = { text: newValue.text, version: version(revision), session }
    this.parts.mirror?.applyOwnWrite({ key, revision, newValue: stored })
    return { kind: 'applied', version: stored.version, lease }
  }

  /** Keeps this member's entry in Consul's service catalog in line with its member key. */
  #updateService(key: string, text: string | null): void {
    const { member, name } = this.parts
    if (text !== null && key === `${KEYS.members}${name}`) member?.service.update(text)
  }
}

/** Turns an unexpected answer to a write into an outcome. It is `unknown` after a server error or a lost answer, and otherwise a refusal. */
function outcomeOfBadAnswer(answer: Answer, reason = '', mayHaveApplied = answer.mayHaveApplied): WriteOutcome {
  if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
  const text = reason || answerText(answer)
  if (mayHaveApplied || answer.status >= 500) return { kind: 'unknown', reason: text }
  return { kind: 'forbidden', reason: text, ...(answer.status === 413 && { isTooLarge: true }) }
}
