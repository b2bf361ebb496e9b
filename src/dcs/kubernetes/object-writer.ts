// Kubernetes has no conditional write of one key, only of a whole object by its resourceVersion. So each round of a write checks the conditions on
// the cached object (`known`), and patches that version of it. After a conflict it reads the object again, and begins another round.

import { KEYS } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { type Answer, messageOf, type Request } from '../../kubernetes/gateway.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Lease } from '../../ports/dcs.ts'
import { conditionHolds } from '../tree/one-step.ts'
import type { Condition, ExtraWrite, Write, WriteOutcome } from '../tree/tree.ts'
import { isOnlyRenewedSince, lockChanges, REWRITTEN_AFTER } from './lock.ts'
import {
  type AnnotationChanges,
  annotationsFor,
  isChanged,
  type KubeObject,
  keysOf,
  type Part,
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
 * Writes the cluster's keys as annotations of its Endpoints or ConfigMaps, each of which is a `Part`. Each write depends on the version of the object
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

  /** @param beside another key on the same object, written in the same step */
  async write(part: Part, write: Write, budget: Budget, beside?: ExtraWrite): Promise<WriteOutcome> {
    const { known, places, clock } = this.#parts
    const { key, to } = write
    let wasReadInThisWrite = false
    let unanswered: { readonly changes: AnnotationChanges; readonly lease: Lease | null } | null = null
    for (let round = 1; round <= ROUNDS; round += 1) {
      if (known.get(part) === undefined) {
        const read = await this.readAgain(part, budget)
        if (typeof read === 'string') return { kind: 'unknown', reason: read }
        wasReadInThisWrite = true
      }
      const object = known.get(part) ?? null
      // If the object has the values of an attempt whose answer was lost, that attempt was applied, because no other client writes exactly these
      // values.
      if (unanswered && object && !isChanged(object.annotations, unanswered.changes))
        return this.#applied(part, write, object, unanswered.lease)
      const keys = known.keys(part)
      const present = keys.get(key) ?? null
      const isMet = (condition: Condition): boolean =>
        conditionHolds(condition, keys) || isOnlyRenewalSince(write, condition, object)
      // The write applies if all conditions of any one list in `when` hold. `to` is the new value, or `null` for a deletion.
      if (!write.when.some((conditions) => conditions.every(isMet))) {
        if (wasReadInThisWrite) return { kind: 'not-applied', present, lease: null }
        // The known object may be outdated, so it is read again before the write is refused.
        const read = await this.readAgain(part, budget)
        if (typeof read === 'string') return { kind: 'unknown', reason: read }
        wasReadInThisWrite = true
        continue
      }
      if (to === null && present === null) return { kind: 'applied', version: null, lease: null }
      const besideChanges = beside ? annotationsFor(beside.key, beside.text) : {}
      const changes = { ...this.#changes(part, write, object), ...besideChanges }
      const lease = key === KEYS.leader && to ? { sentAt: clock.now(), lastsMs: this.#parts.timing.now.ttlMs } : null
      // These pods still have the leader's label. It is removed once this member has written the lock.
      const formerLeaders = lease ? labelledAsLeader(this.#parts) : []
      const answer = await this.#send(part, write, object, changes, budget)
      if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
      const written = answer.status === 200 || answer.status === 201 ? readObject(answer.document) : null
      if (written) {
        for (const pod of formerLeaders) void removeLeaderLabel(this.#parts, pod)
        return this.#applied(part, write, written, lease)
      }
      const reason = `${places.nameOf(part)} cannot be written: ${answer.status} ${messageOf(answer.document)}`
      // After 409 another client has changed or created the object, and after 404 it was deleted.
      // `doubtful` means that an attempt of this request got no clear answer, and so may have been applied.
      if (answer.status !== 409 && answer.status !== 404) {
        return { kind: answer.doubtful || answer.status < 400 ? 'unknown' : 'forbidden', reason }
      }
      if (answer.doubtful) unanswered = { changes, lease }
      // The conflict shows that the mirror may have missed a change, so its keys are discarded too.
      this.#parts.member?.mirror.drop(reason)
      const read = await this.readAgain(part, budget)
      if (typeof read === 'string') return { kind: 'unknown', reason: read }
      wasReadInThisWrite = true
    }
    return { kind: 'unknown', reason: `others keep writing ${places.nameOf(part)}` }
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
    const when: Write['when'] = [[{ kind: 'text', key: KEYS.initialize, text: '' }]]
    return (await this.write('config', { key: KEYS.initialize, to: null, when, effort: 'persist' }, budget)).kind
  }

  /** Reads the object from the API server. @returns the object, `null` if it does not exist, or a string that says why it cannot be read */
  async readAgain(part: Part, budget: Budget): Promise<KubeObject | null | string> {
    const { gateway, places, known, clock } = this.#parts
    const askedAt = clock.now()
    const answer = await gateway.call({ method: 'GET', path: this.#path(part) }, budget, 'persist')
    if (answer.kind === 'unreachable') return answer.reason
    const object = answer.status === 200 ? readObject(answer.document) : null
    if (!object && answer.status !== 404) {
      return `${places.nameOf(part)} cannot be read: ${answer.status} ${messageOf(answer.document)}`
    }
    known.recordRead(part, object, askedAt)
    return object
  }

  /** Patches the object at its known resourceVersion, or creates it if it does not exist. */
  async #send(
    part: Part,
    { key, to, effort }: Write,
    object: KubeObject | null,
    changes: AnnotationChanges,
    budget: Budget,
  ): Promise<Answer> {
    const { gateway, places, known, member } = this.#parts
    const after = withAnnotationChanges(object?.annotations ?? {}, changes)
    // `keysOf` reads the keys from an object, so it gets a stand-in with the annotations as they will be after this write.
    const preview = { name: '', uid: '', resourceVersion: '0', labels: {}, isTerminating: false, annotations: after }
    const keys = known.keysOf(part, preview)
    // The write is announced to the mirror (the agent's watched copy of the keys), so that its own watch event does not wake the HA loop.
    const endOwnWrites = keysOf(part).map((one) => member?.mirror.ownWrites.begin(one, keys.get(one)?.text ?? null))
    // The leader's Endpoints get the pod's address in the same write as the lock.
    const subsets = part === 'leader' && key === KEYS.leader ? (member?.pod.subsets(to !== null) ?? {}) : {}
    const metadata: JsonObject = {
      name: places.nameOf(part),
      labels: places.labels,
      ...(object ? { annotations: changes, resourceVersion: object.resourceVersion } : { annotations: after }),
    }
    const request: Request = object
      ? { method: 'PATCH', path: this.#path(part), body: { metadata, ...subsets } }
      : {
          method: 'POST',
          path: places.collection,
          body: { apiVersion: 'v1', kind: places.kind, metadata, ...subsets },
        }
    return gateway.call({ ...request, metadata: 'PartialObjectMetadata' }, budget, effort).finally(() => {
      for (const end of endOwnWrites) end?.()
    })
  }

  /** The annotations that this write sets, or removes by `null`. The leader key consists of several. */
  #changes(part: Part, { key, to, when, strictVersion }: Write, object: KubeObject | null): AnnotationChanges {
    const { clock, timing, member, places, name } = this.#parts
    if (key !== KEYS.leader) {
      const keepEndpoints = part === 'leader' || places.kind !== 'Endpoints' ? {} : KEEP_ENDPOINTS
      const initializer = key === KEYS.initialize ? { [INITIALIZER]: to?.text === '' ? name : null } : {}
      return { ...annotationsFor(key, to?.text ?? null), ...initializer, ...keepEndpoints }
    }
    if (to === null) return { leader: null }
    const holder = member?.pod.holder ?? { name, uid: '' }
    const changes = lockChanges(object?.annotations ?? {}, holder, timing.now.ttlMs, clock.wallMs())
    // In fast failover, replicas may delete the lock by a version that the leader has announced. Every write changes that version here, so a write
    // that is more than a renewal records the previous version in `REWRITTEN_AFTER`, which withdraws that permission. A renewal is recognized by its
    // conditions: they concern only the text of a key, which for the lock is its holder's name.
    const isRenewal = this.#hasWrittenLock && when.flat().every(({ kind }) => kind === 'text')
    const isMarked = object && (strictVersion || (!isRenewal && REWRITTEN_AFTER in object.annotations))
    return isMarked ? { ...changes, [REWRITTEN_AFTER]: object.resourceVersion } : changes
  }

  /** Records a successful write in the cache and the mirror, so that the next read need not wait for the watch. */
  #applied(part: Part, { key, to }: Write, object: KubeObject, lease: Lease | null): WriteOutcome {
    const { known, member } = this.#parts
    if (key === KEYS.leader && to) this.#hasWrittenLock = true
    known.recordIfNewer(part, object, object.resourceVersion)
    const keys = known.keysOf(part, object)
    for (const one of keysOf(part)) {
      member?.mirror.applyOwnWrite({ key: one, revision: object.resourceVersion, to: keys.get(one) ?? null })
    }
    return { kind: 'applied', version: to === null ? null : (keys.get(key)?.version ?? null), lease }
  }

  #path(part: Part): string {
    const { places } = this.#parts
    return `${places.collection}/${encodeURIComponent(places.nameOf(part))}`
  }
}

/** Whether a revocation of the lock may go ahead although the version differs, because the lock was only renewed since. See `Write.strictVersion`. */
function isOnlyRenewalSince({ to, strictVersion }: Write, condition: Condition, object: KubeObject | null): boolean {
  if (!strictVersion || to !== null || condition.kind !== 'version' || condition.key !== KEYS.leader) return false
  return object !== null && isOnlyRenewedSince(object, condition.version)
}
