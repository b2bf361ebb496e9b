import { version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { messageOf } from '../../kubernetes/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import { keysOfListing } from '../tree/cache.ts'
import { asOwnWrite, asOwnWrites, deletionsOf } from '../tree/mirror.ts'
import { MirroredTree } from '../tree/mirrored-tree.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { ExtraWrite, HeldKey, Keys, ProlongOutcome, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { ObjectWriter } from './object-writer.ts'
import { ATOMIC_KEY_GROUPS, isChanged, OBJECT_IDS, type ObjectId, objectIdOf, readObject } from './objects.ts'
import type { Parts } from './parts.ts'
import { podLabels } from './pod-labels.ts'
import { podChange } from './source.ts'

/**
 * The DCS adapter for Kubernetes (spec dcs.md 3.7). A member key is an annotation of its pod. The other keys are annotations of four Endpoints or
 * ConfigMaps. Kubernetes expires nothing, so a lock that was not renewed in time is only hidden from the keys that this class returns.
 */
export class KubernetesTree extends MirroredTree<Parts> implements Tree {
  readonly atomic = ATOMIC_KEY_GROUPS
  readonly separatesNamesakes = true
  readonly #writer: ObjectWriter
  /** Why the key that was last written together with a renewal of the lock was refused, so that the log says it only once. */
  #lastRefusalLogged = ''
  /** The last result of `cachedKeys` with its inputs, so that `cachedKeys` stays the same object while nothing changes. */
  #lastCopy: { readonly keys: Keys; readonly isLockExpired: boolean; readonly visible: Keys } | null = null

  constructor(parts: Parts) {
    super(parts)
    this.#writer = new ObjectWriter(parts)
  }

  /** The cached keys, without a lock that has expired. It is `null` for a client, and while the mirror is not ready. */
  override get cachedKeys(): Keys | null {
    const { mirror, known } = this.parts
    if (!mirror?.ready) return null
    const { keys } = mirror.cache
    const { isLockExpired } = known
    if (this.#lastCopy?.keys !== keys || this.#lastCopy.isLockExpired !== isLockExpired) {
      this.#lastCopy = { keys, isLockExpired, visible: known.visible(keys) }
    }
    return this.#lastCopy.visible
  }

  /** Kubernetes has no sessions, so the pod that took a lock serves as the lock's session. */
  get session(): string | null {
    return this.parts.pod?.holder?.uid ?? null
  }

  /**
   * A client only tests that it can read. An agent finds its pod, removes the `initialize` key of a bootstrap that it left unfinished, and starts the
   * watch.
   */
  protected async connect(budget: Budget): Promise<StartOutcome> {
    const { pod, mirror } = this.parts
    if (!pod) {
      const read = await this.readAll(budget)
      return read.kind === 'done' ? { kind: 'ready' } : { kind: 'stopped', reason: read.reason }
    }
    const failure = await pod.find(budget)
    if (failure !== null) return { kind: 'stopped', reason: failure }
    if ((await this.#writer.forgetOwnBootstrap(budget)) === 'unknown') {
      return { kind: 'stopped', reason: 'the object with the configuration cannot be read or written' }
    }
    mirror?.start()
    return { kind: 'ready' }
  }

  override async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { mirror, known, timing } = this.parts
    if (!mirror) return this.readAll(budget)
    const isCurrent = () => mirror.whenCurrent(budget, timing().ttlMs)
    if (!(await isCurrent())) return { kind: 'unknown', reason: mirror.lastFailure }
    if (known.isLockExpired && known.get('leader')) {
      // A silent watch looks like a leader that has stopped renewing. Only a read from the API server tells them apart.
      const object = await this.#writer.readAgain('leader', budget)
      if (typeof object === 'string') return { kind: 'unknown', reason: object }
      if (!known.isLockExpired) {
        // The lock was renewed after all, so the watch has missed that. The mirror lists and watches anew.
        mirror.drop('it has missed a renewal')
        if (!(await isCurrent())) return { kind: 'unknown', reason: mirror.lastFailure }
      }
    }
    const { cachedKeys } = this
    return cachedKeys ? { kind: 'done', value: cachedKeys } : { kind: 'unknown', reason: mirror.lastFailure }
  }

  async readAll(budget: Budget, only: readonly string[] = []): Promise<StoreOutcome<Keys>> {
    const objectIds = [...new Set(only.map(objectIdOf))].filter((objectId) => objectId !== null)
    // If the caller names its keys, only their objects are read. A full listing includes the cluster's pods, for which the API server scans all pods
    // of the namespace, and a failover would wait for that.
    if (objectIds.length > 0) return this.#readObjects(objectIds, budget)
    const { source } = this.parts
    const listing = await source.list(budget)
    if (typeof listing === 'string') return { kind: 'unknown', reason: listing }
    const own = this.parts.known.visible(keysOfListing(listing))
    // A listing of a whole Citus formation shows its groups. The keys of each group are added under its number.
    if (source.groups.size === 0) return { kind: 'done', value: own }
    const all = new Map(own)
    for (const number of source.groups) {
      const group = this.parts.group(number)
      const read = await group.source.list(budget)
      if (typeof read === 'string') return { kind: 'unknown', reason: read }
      for (const [key, stored] of group.known.visible(keysOfListing(read))) all.set(`${number}/${key}`, stored)
    }
    return { kind: 'done', value: all }
  }

  async #readObjects(objectIds: readonly ObjectId[], budget: Budget): Promise<StoreOutcome<Keys>> {
    const objects = await Promise.all(objectIds.map((objectId) => this.#writer.readAgain(objectId, budget)))
    const reason = objects.find((object) => typeof object === 'string')
    if (typeof reason === 'string') return { kind: 'unknown', reason }
    return { kind: 'done', value: new Map(objectIds.flatMap((objectId) => [...this.parts.known.keys(objectId)])) }
  }

  write(write: Write, budget: Budget): Promise<WriteOutcome> {
    if (write.key.startsWith(KEYS.members)) return this.#writePod(write, budget)
    const objectId = objectIdOf(write.key)
    // The write is skipped: the key `optime/leader` is only for Patroni older than 2.1, which does not read it on Kubernetes.
    if (objectId === null) return Promise.resolve({ kind: 'applied', version: null, lease: null })
    return this.#writer.write(objectId, write, budget)
  }

  async prolong({ key, text }: HeldKey, budget: Budget, extraWrite?: ExtraWrite): Promise<ProlongOutcome> {
    const { clock, timing, known, name, options } = this.parts
    if (key !== KEYS.leader) {
      // A member key does not expire. But the pod must be written if its labels are wrong, because someone changed them or the lock has moved.
      const labels = podLabels(text, this.#isLeader, options.role)
      const pod = known.pod(name)
      if (!pod || isChanged(pod.labels, labels)) return { kind: 'not-held' }
      return { kind: 'kept', lease: { sentAt: clock.now(), lastsMs: timing().ttlMs } }
    }
    const onlyIf: Write['onlyIf'] = [[{ kind: 'text', key, text }]]
    const outcome = await this.#writer.write(
      'leader',
      { key, newValue: { text, onSession: true }, onlyIf, effort: 'persist' },
      budget,
      extraWrite,
    )
    if (outcome.kind === 'forbidden' && extraWrite) {
      // The key `extraWrite` may be too large. The renewal matters more, so it is repeated without that key.
      const kept = await this.prolong({ key, text, session: null, mustAskDcs: true }, budget)
      const warning = `The lock is renewed without the key ${extraWrite.key}: ${outcome.reason}`
      if (kept.kind === 'kept' && warning !== this.#lastRefusalLogged) this.parts.log.warning(warning)
      this.#lastRefusalLogged = warning
      return kept
    }
    if (extraWrite) this.#lastRefusalLogged = ''
    if (outcome.kind === 'not-applied') return { kind: 'not-held' }
    if (outcome.kind !== 'applied') return outcome
    return outcome.lease ? { kind: 'kept', lease: outcome.lease } : { kind: 'not-held' }
  }

  /** The pods stay, but lose their member keys. */
  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { gateway, names, mirror, known } = this.parts
    const read = await this.readAll(budget)
    if (read.kind !== 'done') return { kind: 'unknown', reason: read.reason }
    return asOwnWrites(mirror, deletionsOf(read.value), async () => {
      const pods = [...read.value.keys()].filter((key) => key.startsWith(KEYS.members))
      const requests = [
        { method: 'DELETE', path: names.collection, query: { labelSelector: names.selector } } as const,
        ...pods.map((key) => {
          const path = `${names.pods}/${key.slice(KEYS.members.length)}`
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
      const askedAt = this.parts.clock.now()
      for (const objectId of OBJECT_IDS) known.recordRead(objectId, null, askedAt)
      await mirror?.refresh(budget)
      return { kind: 'applied', version: null, lease: null }
    })
  }

  reload(section: JsonObject): void {
    this.parts.reload(section)
  }

  async close(): Promise<void> {
    const { mirror, connection, endBackgroundWork } = this.parts
    endBackgroundWork()
    await mirror?.close()
    connection.close()
  }

  get #isLeader(): boolean {
    const { known, name } = this.parts
    return known.keys('leader').get(KEYS.leader)?.text === name
  }

  /** The member key is on the pod, which other clients change all the time, so the write does not depend on its version. */
  async #writePod(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { key, newValue, effort } = write
    const { gateway, names, known, options, mirror, clock, timing } = this.parts
    const text = newValue?.text ?? null
    const labels = text === null ? {} : podLabels(text, this.#isLeader, options.role)
    const path = `${names.pods}/${key.slice(KEYS.members.length)}`
    const body = { metadata: { annotations: { status: text }, labels } }
    const sentAt = clock.now()
    const request = { method: 'PATCH', path, body, metadata: 'PartialObjectMetadata' } as const
    const answer = await asOwnWrite(mirror, write, () => gateway.call(request, budget, effort))
    if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
    const pod = answer.status === 200 ? readObject(answer.document) : null
    if (!pod) {
      const reason = `the pod cannot be written: ${answer.status} ${messageOf(answer.document)}`
      return { kind: answer.status === 200 || answer.mayHaveApplied ? 'unknown' : 'forbidden', reason }
    }
    known.recordPod(pod)
    for (const change of podChange(pod)) mirror?.applyOwnWrite(change)
    return {
      kind: 'applied',
      version: text === null ? null : version(pod.resourceVersion),
      lease: { sentAt, lastsMs: timing().ttlMs },
    }
  }
}
