import * as v from 'valibot'
import { version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { type Json, parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { HttpStream } from '../../http/client.ts'
import type { StreamAttempt } from '../../http/gateway.ts'
import { type Gateway, messageOf, type Request } from '../../kubernetes/gateway.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import type { Change, Listing } from '../tree/cache.ts'
import { type Sink, type Source, WATCH_DROPPED, type WatchEnd, watchFailure } from '../tree/mirror.ts'
import { isNewer } from '../tree/revision.ts'
import type { KnownObjects } from './known-objects.ts'
import { type ClusterObjectNames, groupOf } from './object-names.ts'
import { type KubeObject, keysOf, OBJECT_IDS, type ObjectId, readObject } from './objects.ts'

interface Deps {
  readonly gateway: Gateway
  readonly names: ClusterObjectNames
  readonly known: KnownObjects
  readonly clock: Clock
  readonly timing: () => DcsTiming
}

/** After this time a watch ends and everything is listed again, which limits how long an event that a server failed to send stays unnoticed. */
const WATCH_SECONDS = 600
const LONGEST_EVENT = 4 * 1024 * 1024

type Collection = 'objects' | 'pods'

const List = s.lazy(() =>
  s.object({ metadata: s.object({ resourceVersion: v.pipe(s.text, v.digits()) }), items: s.listOf(s.json) }),
)
const WatchEvent = s.lazy(() => s.object({ type: s.orNull(s.text), object: s.or(s.json, null) }))

/**
 * Lists and watches the cluster's keys for the agent's cache. They are annotations in two collections, so two watches run: one on the Endpoints or
 * ConfigMaps (`objects`), and one on the pods, which carry the member keys. Only metadata is read.
 */
export class ObjectSource implements Source {
  readonly #deps: Deps
  /** The Citus groups that the last listing showed. There are none if the labels name one group. */
  groups: ReadonlySet<number> = new Set()

  constructor(deps: Deps) {
    this.#deps = deps
  }

  async list(budget: Budget): Promise<Listing | string> {
    const { known, names, clock } = this.#deps
    const askedAt = clock.now()
    const [objects, pods] = await Promise.all([this.#items('objects', budget), this.#items('pods', budget)])
    if (typeof objects === 'string') return objects
    if (typeof pods === 'string') return pods
    this.groups = new Set(names.group === null ? objects.items.flatMap((one) => groupOf(one) ?? []) : [])
    const changes: Change[] = []
    for (const objectId of OBJECT_IDS) {
      const object = objects.items.find(({ name }) => name === names.nameOf(objectId)) ?? null
      known.recordRead(objectId, object, askedAt)
      if (object) changes.push(...this.#changesOf(objectId, object).filter(({ newValue }) => newValue !== null))
    }
    for (const pod of pods.items) {
      known.recordPod(pod)
      changes.push(...podChange(pod).filter(({ newValue }) => newValue !== null))
    }
    // The objects and the pods were listed at two revisions, and only up to the older one is everything known. The watch starts there, and reports
    // the changes between the two revisions once more.
    const revision = isNewer(objects.revision, pods.revision) ? pods.revision : objects.revision
    return { revision, keys: changes }
  }

  /** Watches both collections from `revision` on, and passes the changes to `sink`. Returns the reason once either watch has ended. */
  async follow(revision: string, sink: Sink, signal: AbortSignal): Promise<WatchEnd> {
    const watches = new AbortController()
    const end = (): void => watches.abort()
    signal.addEventListener('abort', end, { once: true })
    try {
      const open = (collection: Collection) => this.#open(collection, revision, watches.signal)
      const [objects, pods] = await Promise.all([open('objects'), open('pods')])
      if (signal.aborted) return WATCH_DROPPED
      if (objects.kind === 'failed') return watchFailure(objects.reason)
      if (pods.kind === 'failed') return watchFailure(pods.reason)
      sink.began()
      const onEvent = (collection: Collection) => (event: Json) => this.#passOnEvent(collection, event, revision, sink)
      const ended = await Promise.race([readLines(objects, onEvent('objects')), readLines(pods, onEvent('pods'))])
      return signal.aborted ? WATCH_DROPPED : ended
    } finally {
      signal.removeEventListener('abort', end)
      watches.abort()
    }
  }

  async #items(
    collection: Collection,
    budget: Budget,
  ): Promise<{ readonly revision: string; readonly items: readonly KubeObject[] } | string> {
    const { gateway } = this.#deps
    const request = { ...this.#request(collection, {}), metadata: 'PartialObjectMetadataList' } as const
    const answer = await gateway.call(request, budget, 'persist')
    if (answer.kind === 'unreachable') return answer.reason
    const list = s.read(List, answer.document)
    if (answer.status !== 200 || !list) {
      return `a list of ${collection} was answered with ${answer.status} ${messageOf(answer.document)}`.trim()
    }
    return { revision: list.metadata.resourceVersion, items: list.items.flatMap((item) => readObject(item) ?? []) }
  }

  #open(collection: Collection, revision: string, signal: AbortSignal): Promise<StreamAttempt> {
    const query = {
      watch: 'true',
      allowWatchBookmarks: 'true',
      resourceVersion: revision,
      timeoutSeconds: String(WATCH_SECONDS),
    }
    return this.#deps.gateway.stream({ ...this.#request(collection, query), metadata: 'PartialObjectMetadata' }, signal)
  }

  #request(collection: Collection, query: Readonly<Record<string, string>>): Request {
    const { names } = this.#deps
    const selector = { labelSelector: names.selector }
    // A pod that has ended is no member. With this selector the watch reports its end as a deletion.
    const alive = { fieldSelector: 'status.phase!=Failed,status.phase!=Succeeded' }
    return collection === 'objects'
      ? { method: 'GET', path: names.collection, query: { ...selector, ...query } }
      : { method: 'GET', path: names.pods, query: { ...selector, ...alive, ...query } }
  }

  /**
   * Passes one watch event on to `sink`.
   * @param revision where both watches began. The sink is told that it has all changes only up to there, because the other watch may lag behind
   * @returns why the watch is over, if it is
   */
  #passOnEvent(collection: Collection, event: Json, revision: string, sink: Sink): WatchEnd | null {
    const { known, names } = this.#deps
    const { type, object: given } = s.readFields(WatchEvent, event)
    if (type === 'BOOKMARK') return null
    const object = type === 'ERROR' ? null : readObject(given)
    if (!object) return watchFailure(`the watch of ${collection} ended: ${messageOf(given) || 'an event that is none'}`)
    const isGone = type === 'DELETED'
    if (collection === 'pods') {
      if (isGone) known.forgetPod(object.name)
      else known.recordPod(object)
      sink.changed(podChange(isGone ? { ...object, annotations: {} } : object), revision)
      return null
    }
    const objectId = names.idOf(object.name)
    if (objectId === null) return null
    known.recordIfNewer(objectId, isGone ? null : object, object.resourceVersion)
    sink.changed(this.#changesOf(objectId, isGone ? { ...object, annotations: {} } : object, isGone), revision)
    return null
  }

  /** One change for each key that this object can hold. */
  #changesOf(objectId: ObjectId, object: KubeObject, isGone = false): readonly Change[] {
    const keys = this.#deps.known.keysOf(objectId, object)
    return keysOf(objectId).map((key) => ({
      key,
      revision: object.resourceVersion,
      newValue: isGone ? null : (keys.get(key) ?? null),
    }))
  }
}

/** A pod without the annotation `status` is not a member yet. */
export function podChange({ name, annotations, resourceVersion }: KubeObject): readonly Change[] {
  const text = annotations['status']
  const newValue = text === undefined ? null : { text, version: version(resourceVersion), session: null }
  return [{ key: `${KEYS.members}${name}`, revision: resourceVersion, newValue }]
}

/** Passes each line of a watch to `onEvent` as JSON, and returns why the watch has ended. */
async function readLines(stream: HttpStream, onEvent: (event: Json) => WatchEnd | null): Promise<WatchEnd> {
  let rest = ''
  for await (const chunk of stream.chunks) {
    const lines = `${rest}${chunk}`.split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) {
      const end = line.trim() === '' ? null : onEvent(parseJson(line) ?? null)
      if (end) return end
    }
    if (rest.length > LONGEST_EVENT) return watchFailure('an event of the watch is too long')
  }
  return { reason: 'the server ended the watch', expected: true }
}
