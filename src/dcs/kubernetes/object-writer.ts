// Kubernetes has no conditional write of one key, only of a whole object by its resourceVersion. So each round of a write checks the conditions on
// the cached object (`known`), and patches that version of it. After a conflict it reads the object again, and begins another round.

import { KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { type Answer, messageOf, type Request } from '../../kubernetes/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Lease } from '../../ports/dcs.ts'
import { conditionHolds } from '../tree/conditions.ts'
import { asOwnWrites } from '../tree/mirror.ts'
import type { Condition, ExtraWrite, Write, WriteOutcome } from '../tree/tree.ts'
import { isOnlyRenewedSince, lockChanges, REWRITTEN_AFTER } from './lock.ts'
import {
  type AnnotationChanges,
  annotationsFor,
  isChanged,
  type KubeObject,
  keysOf,
  type ObjectId,
  readObject,
  withAnnotationChanges,
} from './objects.ts'
import type { Parts } from './parts.ts'
import { labelledAsLeader, removeLeaderLabel } from './stale-labels.ts'

/** The most attempts for one write, while other clients keep changing the same object. */
const ROUNDS = 5
/** The control plane removes Endpoints without a Service, unless they have this annotation of a leader election. Its value does not matter. */
const KEEP_ENDPOINTS = { 'control-plane.alpha.kubernetes.io/leader': '{}' }

/** Only Matriarch writes this annotation. It names the member that is initializing the cluster. */
const INITIALIZER = 'initializer'

/**
 * Writes the cluster's keys as annotations of its Endpoints or ConfigMaps. Each write depends on the version of the object
 * at which its conditions held. So an attempt without an answer can be judged later: if the object has another version by then, the attempt was
 * carried out or never will be.
 */
export class ObjectWriter {
  readonly #parts: Parts
  /**
   * Whether this agent has written the lock yet. Its first write never counts as a mere renewal (see `#changes`), so that replicas cannot revoke the
   * lock by a version that an earlier agent of this member announced for fast failover.
   */
  #hasWrittenLock = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** @param extraWrite must be on the same object */
  async write(objectId: ObjectId, write: Write, budget: Budget, extraWrite?: ExtraWrite): Promise<WriteOutcome> {
    const { known, names, clock } = this.#parts
    const { key, newValue } = write
    let wasReadInThisWrite = false
    let unanswered: { readonly changes: AnnotationChanges; readonly lease: Lease | null } | null = null
    for (let round = 1; round <= ROUNDS; round += 1) {
      if (known.get(objectId) === undefined) {
        const read = await this.readAgain(objectId, budget)
        if (typeof read === 'string') return { kind: 'unknown', reason: read }
        wasReadInThisWrite = true
      }
      const object = known.get(objectId) ?? null
      // If the object has the values of an attempt whose answer was lost, that attempt was applied, because no other client writes exactly these
      // values.
      if (unanswered && object && !isChanged(object.annotations, unanswered.changes))
        return this.#applied(objectId, write, object, unanswered.lease)
      const keys = known.keys(objectId)
      const present = keys.get(key) ?? null
      const isMet = (condition: Condition): boolean =>
        conditionHolds(condition, keys) || isOnlyRenewalSince(write, condition, object)
      if (!write.onlyIf.some((conditions) => conditions.every(isMet))) {
        if (wasReadInThisWrite) return { kind: 'not-applied', present, lease: null }
        // The known object may be outdated, so it is read again before the write is refused.
        const read = await this.readAgain(objectId, budget)
        if (typeof read === 'string') return { kind: 'unknown', reason: read }
        wasReadInThisWrite = true
        continue
      }
      if (newValue === null && present === null) return { kind: 'applied', version: null, lease: null }
      const extraChanges = extraWrite ? annotationsFor(extraWrite.key, extraWrite.text) : {}
      const changes = { ...this.#changes(objectId, write, object), ...extraChanges }
      const lease =
        key === KEYS.leader && newValue ? { sentAt: clock.now(), lastsMs: this.#parts.timing().ttlMs } : null
      const formerLeaders = lease ? labelledAsLeader(this.#parts) : []
      const answer = await this.#send(objectId, write, object, changes, budget)
      if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
      const written = answer.status === 200 || answer.status === 201 ? readObject(answer.document) : null
      if (written) {
        for (const pod of formerLeaders) void removeLeaderLabel(this.#parts, pod)
        return this.#applied(objectId, write, written, lease)
      }
      const reason = `${names.nameOf(objectId)} cannot be written: ${answer.status} ${messageOf(answer.document)}`
      // After 409 another client has changed or created the object, and after 404 it was deleted.
      if (answer.status !== 409 && answer.status !== 404) {
        return { kind: answer.mayHaveApplied || answer.status < 400 ? 'unknown' : 'forbidden', reason }
      }
      if (answer.mayHaveApplied) unanswered = { changes, lease }
      // The conflict shows that the mirror may have missed a change, so its keys are discarded too.
      this.#parts.mirror?.drop(reason)
      const read = await this.readAgain(objectId, budget)
      if (typeof read === 'string') return { kind: 'unknown', reason: read }
      wasReadInThisWrite = true
    }
    return { kind: 'unknown', reason: `others keep writing ${names.nameOf(objectId)}` }
  }

  /**
   * Removes the empty `initialize` key of a bootstrap that an earlier agent of this member began. On Kubernetes that key does not expire, so it
   * would keep every member from bootstrapping until an operator removes it.
   */
  async forgetOwnBootstrap(budget: Budget): Promise<WriteOutcome['kind']> {
    const object = await this.readAgain('config', budget)
    if (typeof object === 'string') return 'unknown'
    const { initialize, [INITIALIZER]: initializer } = object?.annotations ?? {}
    if (initialize !== '' || initializer !== this.#parts.name) return 'applied'
    this.#parts.log.warning(
      'The last start of this member ended while it initialized the cluster: every member may begin again',
    )
    const onlyIf: Write['onlyIf'] = [[{ kind: 'text', key: KEYS.initialize, text: '' }]]
    return (await this.write('config', { key: KEYS.initialize, newValue: null, onlyIf, effort: 'persist' }, budget))
      .kind
  }

  /** Reads the object from the API server. @returns the object, `null` if it does not exist, or a string that says why it cannot be read */
  async readAgain(objectId: ObjectId, budget: Budget): Promise<KubeObject | null | string> {
    const { gateway, names, known, clock } = this.#parts
    const askedAt = clock.now()
    const answer = await gateway.call({ method: 'GET', path: this.#path(objectId) }, budget, 'persist')
    if (answer.kind === 'unreachable') return answer.reason
    const object = answer.status === 200 ? readObject(answer.document) : null
    if (!object && answer.status !== 404) {
      return `${names.nameOf(objectId)} cannot be read: ${answer.status} ${messageOf(answer.document)}`
    }
    known.recordRead(objectId, object, askedAt)
    return object
  }

  /** Patches the object at its known resourceVersion, or creates it if it does not exist. */
  async #send(
    objectId: ObjectId,
    { key, newValue, effort }: Write,
    object: KubeObject | null,
    changes: AnnotationChanges,
    budget: Budget,
  ): Promise<Answer> {
    const { gateway, names, known, pod, mirror } = this.#parts
    const after = withAnnotationChanges(object?.annotations ?? {}, changes)
    // `keysOf` reads the keys from an object, so it gets a stand-in with the annotations as they will be after this write.
    const preview = { name: '', uid: '', resourceVersion: '0', labels: {}, isTerminating: false, annotations: after }
    const keys = known.keysOf(objectId, preview)
    const writes = keysOf(objectId).map((one) => ({ key: one, text: keys.get(one)?.text ?? null }))
    // The leader's Endpoints get the pod's address in the same write as the lock.
    const subsets = objectId === 'leader' && key === KEYS.leader ? (pod?.subsets(newValue !== null) ?? {}) : {}
    const metadata: JsonObject = {
      name: names.nameOf(objectId),
      labels: names.labels,
      ...(object ? { annotations: changes, resourceVersion: object.resourceVersion } : { annotations: after }),
    }
    const request: Request = object
      ? { method: 'PATCH', path: this.#path(objectId), body: { metadata, ...subsets } }
      : {
          method: 'POST',
          path: names.collection,
          body: { apiVersion: 'v1', kind: names.kind, metadata, ...subsets },
        }
    return asOwnWrites(mirror, writes, () =>
      gateway.call({ ...request, metadata: 'PartialObjectMetadata' }, budget, effort),
    )
  }

  /** The annotations that this write sets, or removes by `null`. The leader key consists of several. */
  #changes(
    objectId: ObjectId,
    { key, newValue, onlyIf, strictVersion }: Write,
    object: KubeObject | null,
  ): AnnotationChanges {
    const { clock, timing, pod, names, name } = this.#parts
    if (key !== KEYS.leader) {
      const keepEndpoints = objectId === 'leader' || names.kind !== 'Endpoints' ? {} : KEEP_ENDPOINTS
      const initializer = key === KEYS.initialize ? { [INITIALIZER]: newValue?.text === '' ? name : null } : {}
      return { ...annotationsFor(key, newValue?.text ?? null), ...initializer, ...keepEndpoints }
    }
    if (newValue === null) return { leader: null }
    const holder = pod?.holder ?? { name, uid: '' }
    const changes = lockChanges(object?.annotations ?? {}, holder, timing().ttlMs, clock.wallMs())
    // In fast failover, replicas may delete the lock by a version that the leader has announced. Every write changes that version here, so a write
    // that is more than a renewal records the previous version in `REWRITTEN_AFTER`, which withdraws that permission. A renewal is recognized by its
    // conditions: they concern only the text of a key, which for the lock is its holder's name.
    const isRenewal = this.#hasWrittenLock && onlyIf.flat().every(({ kind }) => kind === 'text')
    const isMarked = object && (strictVersion || (!isRenewal && REWRITTEN_AFTER in object.annotations))
    return isMarked ? { ...changes, [REWRITTEN_AFTER]: object.resourceVersion } : changes
  }

  /** Records a successful write in the cache and the mirror, so that the next read need not wait for the watch. */
  #applied(objectId: ObjectId, { key, newValue }: Write, object: KubeObject, lease: Lease | null): WriteOutcome {
    const { known, mirror } = this.#parts
    if (key === KEYS.leader && newValue) this.#hasWrittenLock = true
    known.recordIfNewer(objectId, object, object.resourceVersion)
    const keys = known.keysOf(objectId, object)
    for (const one of keysOf(objectId)) {
      mirror?.applyOwnWrite({ key: one, revision: object.resourceVersion, newValue: keys.get(one) ?? null })
    }
    return { kind: 'applied', version: newValue === null ? null : (keys.get(key)?.version ?? null), lease }
  }

  #path(objectId: ObjectId): string {
    const { names } = this.#parts
    return `${names.collection}/${encodeURIComponent(names.nameOf(objectId))}`
  }
}

/** Whether a revocation of the lock may go ahead although the version differs, because the lock was only renewed since. See `Write.strictVersion`. */
function isOnlyRenewalSince(
  { newValue, strictVersion }: Write,
  condition: Condition,
  object: KubeObject | null,
): boolean {
  if (!strictVersion || newValue !== null || condition.kind !== 'version' || condition.key !== KEYS.leader) return false
  return object !== null && isOnlyRenewedSince(object, condition.version)
}
