import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { leastTryMs, timeLeftMs } from '../../http/budget.ts'
import type { Answer } from '../../http/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, Lease, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import type { Listing } from '../tree/cache.ts'
import { isKnownKey } from '../tree/known-keys.ts'
import { conditionHolds } from '../tree/one-step.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { Condition, HeldKey, KeepOutcome, Keys, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { waitForStore } from '../tree/waiting.ts'
import { isInvalidSession } from './errors.ts'
import { pathOf, readListing, readVerdict, transaction } from './keys.ts'
import type { Parts } from './parts.ts'

/** The most attempts for one write. It is repeated if the cached keys were outdated, the session had ended, or another session held the key. */
const MAX_ATTEMPTS = 4

/**
 * The tree of keys on Consul (spec dcs.md 3.4). A member reads from its `mirror`, a cache that a watch keeps current, while a client such as
 * `matriarchctl` asks Consul each time. Consul cannot make a write conditional on a value, so such a condition is checked here and sent as a version.
 */
export class ConsulTree implements Tree {
  /** Consul may end a session before its TTL has passed, without its holder noticing. */
  readonly losesSessions = true
  /** One transaction can check any keys of the cluster's tree. */
  readonly atomic = 'tree'
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The cached keys; `null` in a client, and while the mirror is not ready. */
  get copy(): Keys | null {
    const mirror = this.#parts.member?.mirror
    return mirror?.ready ? mirror.cache.keys : null
  }

  get session(): string | null {
    return this.#parts.member?.session.id ?? null
  }

  start(signal: AbortSignal): Promise<StartOutcome> {
    const { clock, log, timing } = this.#parts
    return waitForStore('consul', { clock, log, timing: timing.now }, signal, (budget) => this.#connect(budget))
  }

  async #connect(budget: Budget): Promise<StartOutcome> {
    const { member } = this.#parts
    if (!member) {
      const read = await this.readAll(budget)
      return read.kind === 'done' ? { kind: 'ready' } : { kind: 'stopped', reason: read.reason }
    }
    // A session outcome `held` means that this agent has a live session.
    const session = await member.session.ensure(budget)
    if (session.kind !== 'held') return { kind: 'stopped', reason: session.reason }
    member.mirror.start()
    return { kind: 'ready' }
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { member, timing } = this.#parts
    if (!member) {
      const read = await this.readAll(budget)
      if (read.kind !== 'done') return read
      return { kind: 'done', value: new Map([...read.value].filter(([key]) => isKnownKey(key))) }
    }
    const { mirror, source } = member
    // In a quiet cluster the watch covers only the keys that must wake the HA loop, such as `leader` and `sync` (source.ts), and misses the members'
    // new WAL positions. `mustBeAsked` says that this is so and the last listing is no longer fresh, so the keys are listed again.
    const isCurrent =
      (await mirror.whenCurrent(budget, timing.now.ttlMs)) && (!source.mustBeAsked || (await mirror.refresh(budget)))
    if (!isCurrent) return { kind: 'unknown', reason: mirror.trouble }
    return { kind: 'done', value: mirror.cache.keys }
  }

  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    const listing = await this.#list(budget)
    if (typeof listing === 'string') return { kind: 'unknown', reason: listing }
    const keys = listing.keys.flatMap(({ key, to }): (readonly [string, StoredValue])[] => (to ? [[key, to]] : []))
    return { kind: 'done', value: new Map(keys) }
  }

  async write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const mirror = this.#parts.member?.mirror
    // The write is registered with the mirror while it is under way, so that the watch can recognize its event as this agent's own.
    const done = mirror?.ownWrites.begin(write.key, write.to?.text ?? null)
    try {
      let outcome: WriteOutcome = { kind: 'not-applied', present: null, lease: null }
      for (const conditions of write.when) {
        outcome = await this.#attempt(write, conditions, budget)
        if (outcome.kind !== 'not-applied') break
      }
      // The keys are listed again after a deletion, because Consul's answer does not say as of which revision the key is gone.
      if (outcome.kind === 'applied' && write.to === null) await mirror?.refresh(budget)
      return outcome
    } finally {
      done?.()
      this.#updateService(write.key, write.to?.text ?? null)
    }
  }

  /**
   * Keeps a key of this member alive through its session, and checks that the key still has this text and that session.
   */
  async prolong(held: HeldKey, budget: Budget): Promise<KeepOutcome> {
    const { member } = this.#parts
    if (!member) return { kind: 'not-held' }
    this.#updateService(held.key, held.text)
    // `always` forces a renewal. `ensure` may skip the request if the session was renewed a moment ago.
    const session = await (held.always ? member.session.renew(budget) : member.session.ensure(budget))
    if (session.kind !== 'held') return session
    const now = member.mirror.ready ? member.mirror.cache.get(held.key) : held
    if (now?.text !== held.text || now.session !== session.id) return { kind: 'not-held' }
    return { kind: 'kept', lease: session.lease }
  }

  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { gateway, prefix, member } = this.#parts
    const mirror = member?.mirror
    const endOwnWrites = [...(mirror?.cache.keys.keys() ?? [])].map((key) => mirror?.ownWrites.begin(key, null))
    try {
      const request = { method: 'DELETE', path: pathOf(prefix), query: { recurse: '1' } } as const
      const answer = await gateway.call(request, budget, 'persist')
      if (answer.kind === 'unreachable' || answer.status !== 200) return outcomeOfBadAnswer(answer)
      await mirror?.refresh(budget)
      return { kind: 'applied', version: null, lease: null }
    } finally {
      for (const end of endOwnWrites) end?.()
    }
  }

  /**
   * The caller has found the cached keys to be wrong, so the mirror must not be trusted until it has listed them again.
   */
  contradict(why: string): void {
    this.#parts.member?.mirror.contradict(why)
  }

  listen(listener: (event: StoreEvent) => void): void {
    this.#parts.notify.listener = listener
  }

  configure(timing: DcsTiming): void {
    this.#parts.timing.now = timing
  }

  reload(section: JsonObject): void {
    this.#parts.reload(section)
  }

  async close(): Promise<void> {
    const { member, gateway, service, closing } = this.#parts
    await service?.finish()
    closing.abort()
    await member?.mirror.close()
    gateway.access.http.close()
  }

  /** Writes under one of the alternative sets of conditions in `write.when`, and rebuilds the transaction for as long as that can help. */
  async #attempt(write: Write, conditions: readonly Condition[], budget: Budget): Promise<WriteOutcome> {
    const { gateway, prefix, member } = this.#parts
    const { key, to } = write
    const cachedAtStart = this.copy
    let knownKeys = cachedAtStart
    // `deletesFirst`: the key is bound to another session, so the transaction deletes it first. `mayHaveApplied`: an
    // attempt's answer was lost.
    let deletesFirst = false
    let mayHaveApplied = false
    for (let round = 1; ; round += 1) {
      const needsSession = to?.onSession === true && member !== null
      const session = needsSession ? await member.session.ensure(budget) : null
      if (session && session.kind !== 'held') return session
      const [id, lease] = session ? [session.id, session.lease] : [null, null]
      const textConditions = conditions.filter((condition) => condition.kind === 'text')
      if (
        textConditions.length > 0 &&
        !textConditions.every((condition) => knownKeys && conditionHolds(condition, knownKeys))
      ) {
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
      deletesFirst ||= to !== null && ((owner !== null && owner !== id) || (id === null && key === KEYS.initialize))
      const checks = conditions.map((condition) => {
        if (condition.kind !== 'text') return condition
        const seen = knownKeys?.get(condition.key)?.version
        return seen === undefined
          ? ({ kind: 'absent', key: condition.key } as const)
          : ({ kind: 'version', key: condition.key, version: seen } as const)
      })
      const body = transaction(prefix, write, checks, { session: id, frees: deletesFirst })
      const answer = await gateway.call({ method: 'PUT', path: '/v1/txn', body }, budget, write.effort)
      mayHaveApplied ||= answer.doubtful
      if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
      const verdict = readVerdict(answer, checks.length)
      if (verdict.kind === 'applied') return this.#applied(write, id, lease, verdict.revision)
      const isLast = round === MAX_ATTEMPTS
      // Unlike a session's `held`, the verdict `held` means that another session has the key. `held-back` means that the key is in its lock delay,
      // the time after the end of a session in which Consul lets no other session acquire that session's keys.
      if (verdict.kind === 'held' && !deletesFirst && !isLast) {
        deletesFirst = true
        continue
      }
      // A `persist` write retries while its budget lasts. The wait for the lock delay does not count as an attempt.
      if (verdict.kind === 'held-back' && write.effort === 'persist' && (await this.#waitOutLockDelay(write, budget))) {
        round -= 1
        continue
      }
      if (verdict.kind === 'held-back') return { kind: 'forbidden', reason: verdict.reason }
      // Of the other errors only an invalid session is worth another attempt, which gets a new session.
      if (verdict.kind === 'other') {
        if (id === null || !isInvalidSession(verdict.reason) || isLast)
          return outcomeOfBadAnswer(answer, verdict.reason, mayHaveApplied)
        member?.session.forget(id)
        continue
      }
      // A condition on a value was sent as a version from `knownKeys`. The identity tests ask whether those keys came from the cache and not from
      // `readAll`. If so, the version may have been outdated, so the next attempt reads the keys from Consul.
      if (
        textConditions.length > 0 &&
        knownKeys !== null &&
        (knownKeys === cachedAtStart || knownKeys === this.copy) &&
        !isLast
      ) {
        knownKeys = null
        continue
      }
      return this.#notApplied(write, { id, lease, doubtful: mayHaveApplied }, budget)
    }
  }

  /**
   * Waits during the lock delay, in which no member gets the keys of an invalidated session. The former holder retries more often than the
   * others, because its primary may still run, and then no failover is needed.
   * @returns false if the budget leaves no time for the wait
   */
  async #waitOutLockDelay({ key, to, when }: Write, budget: Budget): Promise<boolean> {
    const { clock, timing } = this.#parts
    const isFormerHolder = when.flat().some((one) => one.kind === 'text' && one.key === key && one.text === to?.text)
    const pauseMs = isFormerHolder ? 50 : 400
    if (timeLeftMs(clock, budget) <= pauseMs + leastTryMs(timing.now.retryTimeoutMs)) return false
    await clock.sleep(pauseMs, budget.signal)
    return !budget.signal.aborted
  }

  /**
   * Ends a write whose conditions have failed, and reads the key's present value. If the key already has the new value after an attempt whose answer
   * was lost (`doubtful`), the write counts as applied.
   */
  async #notApplied(
    write: Write,
    {
      id,
      lease,
      doubtful: mayHaveApplied,
    }: { readonly id: string | null; readonly lease: Lease | null; readonly doubtful: boolean },
    budget: Budget,
  ): Promise<WriteOutcome> {
    const { key, to } = write
    const read = await this.readAll(budget)
    if (read.kind !== 'done') return { kind: 'unknown', reason: read.reason }
    const present = read.value.get(key) ?? null
    if (mayHaveApplied && (to ? present?.text === to.text && present.session === id : present === null)) {
      return this.#applied(write, id, lease, present?.version ?? null)
    }
    return { kind: 'not-applied', present, lease }
  }

  #applied({ key, to }: Write, session: string | null, lease: Lease | null, revision: string | null): WriteOutcome {
    if (to === null) return { kind: 'applied', version: null, lease }
    if (revision === null) return { kind: 'unknown', reason: 'the answer to a transaction has no version in it' }
    const stored: StoredValue = { text: to.text, version: version(revision), session }
    this.#parts.member?.mirror.applyOwnWrite({ key, revision, to: stored })
    return { kind: 'applied', version: stored.version, lease }
  }

  /** Lists the keys in Consul's `consistent` mode, because the agent decides on the result, or an operator sees it. */
  async #list(budget: Budget): Promise<Listing | string> {
    const { gateway, prefix } = this.#parts
    const request = { method: 'GET', path: pathOf(prefix), query: { recurse: '1', consistent: '1' } } as const
    const answer = await gateway.call(request, budget, 'persist')
    if (answer.kind === 'unreachable') return answer.reason
    return readListing(prefix, answer) ?? `Consul answered ${answer.status} ${answer.body.slice(0, 200).trim()}`
  }

  /** Keeps this member's entry in Consul's service catalog in line with its member key. */
  #updateService(key: string, text: string | null): void {
    const { service, name } = this.#parts
    if (text !== null && key === `${KEYS.members}${name}`) service?.update(text)
  }
}

/** Turns an unexpected answer to a write into an outcome. It is `unknown` after a server error or a lost answer, and otherwise a refusal. */
function outcomeOfBadAnswer(answer: Answer, reason = '', mayHaveApplied = answer.doubtful): WriteOutcome {
  if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
  const text = reason || `Consul answered ${answer.status} ${answer.body.slice(0, 200).trim()}`
  return { kind: mayHaveApplied || answer.status >= 500 ? 'unknown' : 'forbidden', reason: text }
}
