import type { StoredValue } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { type Instant, later } from '../../cluster/time.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import { isNewer } from '../tree/revision.ts'
import type { Keys } from '../tree/tree.ts'
import { type Holder, isHeldBy, lockRecord, lockTtlMs } from './lock.ts'
import { type KubeObject, keysIn, type ObjectId } from './objects.ts'

interface Known {
  /** `null`: the object does not exist at that version. */
  readonly object: KubeObject | null
  readonly resourceVersion: string
  readonly at: Instant
}

interface Deps {
  readonly clock: Clock
  readonly timing: () => DcsTiming
  /** This pod; `null` for a client. */
  readonly holder: () => Holder | null
  /** `until` is when the lock expires without another renewal, or `null` if it is gone. */
  readonly onLockExpiryChange: (until: Instant | null) => void
}

/**
 * Keeps the cluster's objects as they were last seen, because writes depend on their versions. It also tracks when the lock expires. Kubernetes does
 * not expire a lock, so each agent decides that by its own clock: the lock holds for its `ttl` from the moment at which this agent last saw the
 * lock's annotations change.
 */
export class KnownObjects {
  readonly #deps: Deps
  readonly #objects = new Map<ObjectId, Known>()
  readonly #pods = new Map<string, KubeObject>()
  #lockAnnotations = ''
  #lockUntil: Instant | null = null

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** @returns `null` if the object does not exist, and `undefined` if nothing is known about it */
  get(objectId: ObjectId): KubeObject | null | undefined {
    return this.#objects.get(objectId)?.object
  }

  get pods(): readonly KubeObject[] {
    return [...this.#pods.values()]
  }

  pod(name: string): KubeObject | null {
    return this.#pods.get(name) ?? null
  }

  /**
   * Notes an object from a watch or from the answer to a write, unless a newer version of it is known.
   * @param object `null`: it was deleted at that version
   */
  recordIfNewer(objectId: ObjectId, object: KubeObject | null, resourceVersion: string): void {
    const known = this.#objects.get(objectId)
    if (!known || isNewer(resourceVersion, known.resourceVersion)) this.#set(objectId, object, resourceVersion)
  }

  /**
   * Notes the answer to a read that was sent at `askedAt`. The answer replaces the known object even if it has a lower version, because a restored
   * API server starts with lower versions. The known object stays only if it is newer and this agent has learned of it after `askedAt`.
   */
  recordRead(objectId: ObjectId, object: KubeObject | null, askedAt: Instant): void {
    const known = this.#objects.get(objectId)
    const resourceVersion = object?.resourceVersion ?? known?.resourceVersion ?? '0'
    if (known && known.at > askedAt && isNewer(known.resourceVersion, resourceVersion)) return
    this.#set(objectId, object, resourceVersion)
  }

  recordPod(pod: KubeObject): void {
    this.#pods.set(pod.name, pod)
  }

  forgetPod(name: string): void {
    this.#pods.delete(name)
  }

  /** When the lock on the leader object expires, or has expired; `null`: no member has it. */
  get lockUntil(): Instant | null {
    return this.#lockUntil
  }

  get isLockExpired(): boolean {
    return this.#lockUntil !== null && this.#lockUntil <= this.#deps.clock.now()
  }

  /** The keys on one object as they are now. */
  keys(objectId: ObjectId): Keys {
    const object = this.get(objectId)
    return object ? this.visible(this.keysOf(objectId, object)) : new Map()
  }

  /** The keys of an object. A lock in this member's name counts as its own only if this very pod took it. */
  keysOf(objectId: ObjectId, object: KubeObject): ReadonlyMap<string, StoredValue> {
    const keys = new Map(keysIn(objectId, object))
    const holder = this.#deps.holder()
    const lock = keys.get(KEYS.leader)
    if (objectId !== 'leader' || !lock || !holder || lock.text !== holder.name) return keys
    if (isHeldBy(object, holder)) keys.set(KEYS.leader, { ...lock, session: holder.uid })
    else keys.set(KEYS.leader, { ...lock, text: `${lock.text} (another pod of this name)` })
    return keys
  }

  /** Hides a lock that has expired, and the members whose pods are terminating, except for the leader and this member. */
  visible(keys: Keys): Keys {
    const leader = this.isLockExpired ? undefined : keys.get(KEYS.leader)?.text
    const own = this.#deps.holder()?.name
    const hidden = [...keys.keys()].filter((key) => {
      if (key === KEYS.leader) return leader === undefined
      const name = key.startsWith(KEYS.members) ? key.slice(KEYS.members.length) : null
      return name !== null && name !== leader && name !== own && this.#pods.get(name)?.isTerminating === true
    })
    if (hidden.length === 0) return keys
    return new Map([...keys].filter(([key]) => !hidden.includes(key)))
  }

  #set(objectId: ObjectId, object: KubeObject | null, resourceVersion: string): void {
    const at = this.#deps.clock.now()
    this.#objects.set(objectId, { object, resourceVersion, at })
    if (objectId !== 'leader') return
    const annotations = object?.annotations ?? {}
    // Any change of the lock's annotations counts as a renewal, from which the `ttl` runs again.
    const record = lockRecord(annotations)
    if (record === this.#lockAnnotations) return
    this.#lockAnnotations = record
    this.#lockUntil = annotations['leader'] ? later(at, lockTtlMs(annotations, this.#deps.timing().ttlMs)) : null
    this.#deps.onLockExpiryChange(this.#lockUntil)
  }
}
