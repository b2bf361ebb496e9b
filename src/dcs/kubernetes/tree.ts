import type { StoredValue } from '../../cluster/keys/stored.ts'
import { version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { messageOf } from '../../kubernetes/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import type { Listing } from '../tree/cache.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { ExtraWrite, HeldKey, KeepOutcome, Keys, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { waitForStore } from '../tree/waiting.ts'
import { ObjectWriter } from './object-writer.ts'
import { ATOMIC_KEY_GROUPS, isChanged, type Part, partOf, readObject } from './objects.ts'
import type { Parts } from './parts.ts'
import { podLabels } from './pod-labels.ts'
import { podChange } from './source.ts'

/**
 * The DCS adapter for Kubernetes (spec dcs.md 3.7). A member key is an annotation of its pod. The other keys are annotations of four Endpoints or
 * ConfigMaps, each called a `Part`. Kubernetes expires nothing, so a lock that was not renewed in time (`known.isLockExpired`) is only hidden from the
 * keys that this class returns.
 *
 * `#parts` has the adapter's components. `known` is the last seen state of each object. `member` is `null` for a client such as `matriarchctl`. For
 * an agent it has its pod, and the `mirror`, a cache of the keys that a watch keeps current.
 */
export class KubernetesTree implements Tree {
  /** The groups of keys that one write can check atomically. */
  readonly atomic = ATOMIC_KEY_GROUPS
  /** This adapter can itself tell two agents with the same member name apart. */
  readonly separatesNamesakes = true
  readonly #parts: Parts
  readonly #writer: ObjectWriter
  /** Why the key that was last written together with a renewal of the lock was refused, so that the log says it only once. */
  #lastRefusalLogged = ''
  /** The last result of `copy` with its inputs, so that `copy` stays the same object while nothing changes. `isOver`: the lock has expired. */
  #lastCopy: { readonly keys: Keys; readonly isOver: boolean; readonly visible: Keys } | null = null

  constructor(parts: Parts) {
    this.#parts = parts
    this.#writer = new ObjectWriter(parts)
  }

  /** The cached keys, without a lock that has expired. It is `null` for a client, and while the mirror is not ready. */
  get copy(): Keys | null {
    const { member, known } = this.#parts
    if (!member?.mirror.ready) return null
    const { keys } = member.mirror.cache
    const isOver = known.isLockExpired
    if (this.#lastCopy?.keys !== keys || this.#lastCopy.isOver !== isOver) {
      this.#lastCopy = { keys, isOver, visible: known.visible(keys) }
    }
    return this.#lastCopy.visible
  }

  /** Kubernetes has no sessions, so the pod that took a lock serves as the lock's session. */
  get session(): string | null {
    return this.#parts.member?.pod.holder?.uid ?? null
  }

  start(signal: AbortSignal): Promise<StartOutcome> {
    const { clock, log, timing } = this.#parts
    return waitForStore('kubernetes', { clock, log, timing: timing.now }, signal, (budget) => this.#connect(budget))
  }

  /**
   * A client only tests that it can read. An agent finds its pod, removes the `initialize` key of a bootstrap that it left unfinished, and starts the
   * watch.
   */
  async #connect(budget: Budget): Promise<StartOutcome> {
    const { member } = this.#parts
    if (!member) {
      const read = await this.readAll(budget)
      return read.kind === 'done' ? { kind: 'ready' } : { kind: 'stopped', reason: read.reason }
    }
    const pod = await member.pod.find(budget)
    if (typeof pod === 'string') return { kind: 'stopped', reason: pod }
    if ((await this.#writer.forgetOwnBootstrap(budget)) === 'unknown') {
      return { kind: 'stopped', reason: 'the object with the configuration cannot be read or written' }
    }
    member.mirror.start()
    return { kind: 'ready' }
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { member, known, timing } = this.#parts
    if (!member) return this.readAll(budget)
    const { mirror } = member
    const isCurrent = () => mirror.whenCurrent(budget, timing.now.ttlMs)
    if (!(await isCurrent())) return { kind: 'unknown', reason: mirror.trouble }
    if (known.isLockExpired && known.get('leader')) {
      // A silent watch looks like a leader that has stopped renewing. Only a read from the API server tells them apart.
      const object = await this.#writer.readAgain('leader', budget)
      if (typeof object === 'string') return { kind: 'unknown', reason: object }
      if (!known.isLockExpired) {
        // The lock was renewed after all, so the watch has missed that. The mirror lists and watches anew.
        mirror.drop('it has missed a renewal')
        if (!(await isCurrent())) return { kind: 'unknown', reason: mirror.trouble }
      }
    }
    const { copy } = this
    return copy ? { kind: 'done', value: copy } : { kind: 'unknown', reason: mirror.trouble }
  }

  async readAll(budget: Budget, only: readonly string[] = []): Promise<StoreOutcome<Keys>> {
    const parts = [...new Set(only.map(partOf))].filter((part) => part !== null)
    // If the caller names its keys, only their objects are read. A full listing includes the cluster's pods, for which the API server scans all pods
    // of the namespace, and a failover would wait for that.
    if (parts.length > 0) return this.#readParts(parts, budget)
    const { source } = this.#parts
    const listing = await source.list(budget)
    if (typeof listing === 'string') return { kind: 'unknown', reason: listing }
    const own = this.#parts.known.visible(asKeys(listing))
    // A listing of a whole Citus formation shows its groups. The keys of each group are added under its number.
    if (source.groups.size === 0) return { kind: 'done', value: own }
    const all = new Map(own)
    for (const number of source.groups) {
      const group = this.#parts.group(number)
      const read = await group.source.list(budget)
      if (typeof read === 'string') return { kind: 'unknown', reason: read }
      for (const [key, stored] of group.known.visible(asKeys(read))) all.set(`${number}/${key}`, stored)
    }
    return { kind: 'done', value: all }
  }

  async #readParts(parts: readonly Part[], budget: Budget): Promise<StoreOutcome<Keys>> {
    const objects = await Promise.all(parts.map((part) => this.#writer.readAgain(part, budget)))
    const reason = objects.find((object) => typeof object === 'string')
    if (typeof reason === 'string') return { kind: 'unknown', reason }
    return { kind: 'done', value: new Map(parts.flatMap((part) => [...this.#parts.known.keys(part)])) }
  }

  write(write: Write, budget: Budget): Promise<WriteOutcome> {
    if (write.key.startsWith(KEYS.members)) return this.#writePod(write, budget)
    const part = partOf(write.key)
    // The write is skipped: the key `optime/leader` is only for Patroni older than 2.1, which does not read it on Kubernetes.
    if (part === null) return Promise.resolve({ kind: 'applied', version: null, lease: null })
    return this.#writer.write(part, write, budget)
  }

  /** Renews a key that this member holds. `beside` is a second key to write in the same request. `not-held` makes the caller write the key anew. */
  async prolong({ key, text }: HeldKey, budget: Budget, beside?: ExtraWrite): Promise<KeepOutcome> {
    const { clock, timing, known, name, options } = this.#parts
    if (key !== KEYS.leader) {
      // A member key does not expire. But the pod must be written if its labels are wrong, because someone changed them or the lock has moved.
      const labels = podLabels(text, this.#isLeader, options.role)
      const pod = known.pod(name)
      if (!pod || isChanged(pod.labels, labels)) return { kind: 'not-held' }
      return { kind: 'kept', lease: { sentAt: clock.now(), lastsMs: timing.now.ttlMs } }
    }
    // The lock is rewritten only if it still has this member's text. With `persist` the write is retried until the budget is spent.
    const when: Write['when'] = [[{ kind: 'text', key, text }]]
    const outcome = await this.#writer.write(
      'leader',
      { key, to: { text, onSession: true }, when, effort: 'persist' },
      budget,
      beside,
    )
    if (outcome.kind === 'forbidden' && beside) {
      // The key `beside` may be too large. The renewal matters more, so it is repeated without that key.
      const kept = await this.prolong({ key, text, session: null, always: true }, budget)
      const trouble = `The lock is renewed without the key ${beside.key}: ${outcome.reason}`
      if (kept.kind === 'kept' && trouble !== this.#lastRefusalLogged) this.#parts.log.warning(trouble)
      this.#lastRefusalLogged = trouble
      return kept
    }
    if (beside) this.#lastRefusalLogged = ''
    if (outcome.kind === 'not-applied') return { kind: 'not-held' }
    if (outcome.kind !== 'applied') return outcome
    return outcome.lease ? { kind: 'kept', lease: outcome.lease } : { kind: 'not-held' }
  }

  /** The pods stay, but lose their member keys. */
  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { gateway, places, member, known } = this.#parts
    const read = await this.readAll(budget)
    if (read.kind !== 'done') return { kind: 'unknown', reason: read.reason }
    const mirror = member?.mirror
    // The mirror is told to expect these deletions as this agent's own. Each function in `ends` ends one such expectation.
    const ends = [...read.value.keys()].map((key) => mirror?.ownWrites.begin(key, null))
    try {
      const pods = [...read.value.keys()].filter((key) => key.startsWith(KEYS.members))
      const requests = [
        { method: 'DELETE', path: places.collection, query: { labelSelector: places.selector } } as const,
        ...pods.map((key) => {
          const path = `${places.pods}/${key.slice(KEYS.members.length)}`
          return { method: 'PATCH', path, body: { metadata: { annotations: { status: null } } } } as const
        }),
      ]
      for (const request of requests) {
        const answer = await gateway.call(request, budget, 'persist')
        if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
        if (answer.status === 403) return { kind: 'forbidden', reason: messageOf(answer.document) }
        if (answer.status !== 200 && answer.status !== 404) {
          return { kind: 'unknown', reason: `${answer.status} ${messageOf(answer.document)}` }
        }
      }
      const askedAt = this.#parts.clock.now()
      for (const part of places.parts) known.recordRead(part, null, askedAt)
      await mirror?.refresh(budget)
      return { kind: 'applied', version: null, lease: null }
    } finally {
      for (const end of ends) end?.()
    }
  }

  /** Tells the mirror that the API server has shown its keys to be outdated, so that the next `read` does not use them. */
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
    const { member, connection, closing } = this.#parts
    closing.abort()
    await member?.mirror.close()
    connection.close()
  }

  get #isLeader(): boolean {
    const { known, name } = this.#parts
    return known.keys('leader').get(KEYS.leader)?.text === name
  }

  /** The member key is on the pod, which other clients change all the time, so the write does not depend on its version. */
  async #writePod({ key, to, effort }: Write, budget: Budget): Promise<WriteOutcome> {
    const { gateway, places, known, options, member, clock, timing } = this.#parts
    const text = to?.text ?? null
    const labels = text === null ? {} : podLabels(text, this.#isLeader, options.role)
    const path = `${places.pods}/${key.slice(KEYS.members.length)}`
    const body = { metadata: { annotations: { status: text }, labels } }
    const done = member?.mirror.ownWrites.begin(key, text)
    const sentAt = clock.now()
    const answer = await gateway
      .call({ method: 'PATCH', path, body, metadata: 'PartialObjectMetadata' }, budget, effort)
      .finally(done)
    if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
    const pod = answer.status === 200 ? readObject(answer.document) : null
    if (!pod) {
      const reason = `the pod cannot be written: ${answer.status} ${messageOf(answer.document)}`
      // The pod may have been written if the answer is an unreadable success, or if an earlier attempt got no answer (`doubtful`).
      return { kind: answer.status === 200 || answer.doubtful ? 'unknown' : 'forbidden', reason }
    }
    known.recordPod(pod)
    for (const change of podChange(pod)) member?.mirror.applyOwnWrite(change)
    return {
      kind: 'applied',
      version: text === null ? null : version(pod.resourceVersion),
      lease: { sentAt, lastsMs: timing.now.ttlMs },
    }
  }
}

function asKeys({ keys }: Listing): Keys {
  return new Map(keys.flatMap(({ key, to }): (readonly [string, StoredValue])[] => (to ? [[key, to]] : [])))
}
