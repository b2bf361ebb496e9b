import { createHash } from 'node:crypto'
import * as v from 'valibot'
import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { isObject, type Json, parseJson, printJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { parseInteger } from '../../cluster/text/values.ts'

/**
 * The Kubernetes DCS keeps a cluster's keys in the annotations of four objects (Endpoints or ConfigMaps) and of the pods (spec dcs.md 3.7). This file
 * converts between the keys and those annotations, without I/O. Annotations can hold only text.
 */

export type Annotations = Readonly<Record<string, string>>
/** `null`: the annotation is removed. */
export type AnnotationChanges = Readonly<Record<string, string | null>>

/** What all kinds of objects have in common; the rest is not read. */
export type KubeObject = Omit<s.Output<typeof Metadata>, 'deletionTimestamp'> & { readonly isTerminating: boolean }
export const Metadata = s.lazy(() =>
  s.object({
    name: s.text,
    uid: s.or(s.text, ''),
    /** The version of the whole object. The API server takes the versions of all objects from one growing counter. */
    resourceVersion: v.pipe(s.text, v.digits()),
    labels: s.mapOf(s.text),
    annotations: s.mapOf(s.text),
    deletionTimestamp: s.orAbsent(s.text),
  }),
)

/** The objects that hold the keys of a cluster, apart from the pods. */
export type ObjectId = 'leader' | 'config' | 'failover' | 'sync'
export const OBJECT_IDS: readonly ObjectId[] = ['leader', 'config', 'failover', 'sync']

const KEYS_OF: Readonly<Record<ObjectId, readonly string[]>> = {
  leader: [KEYS.leader, KEYS.status, KEYS.failsafe],
  config: [KEYS.config, KEYS.initialize, KEYS.history],
  failover: [KEYS.failover],
  sync: [KEYS.sync],
}
/** The groups of keys that one write can check atomically. */
export const ATOMIC_KEY_GROUPS: readonly (readonly string[])[] = Object.values(KEYS_OF)

/** @returns `null` for a member's key, which lies on its pod, and for one that Kubernetes has no place for */
export function objectIdOf(key: string): ObjectId | null {
  return OBJECT_IDS.find((objectId) => KEYS_OF[objectId].includes(key)) ?? null
}

export function keysOf(objectId: ObjectId): readonly string[] {
  return KEYS_OF[objectId]
}

export function readObject(value: Json | undefined): KubeObject | null {
  const metadata = s.read(Metadata, isObject(value) && value['metadata'])
  if (!metadata) return null
  const { deletionTimestamp, ...object } = metadata
  return { ...object, isTerminating: deletionTimestamp !== undefined }
}

/** The keys on one of the four objects, each with the text that it has in any other DCS. */
export function keysIn(
  objectId: ObjectId,
  { annotations, resourceVersion }: KubeObject,
): ReadonlyMap<string, StoredValue> {
  const keys = new Map<string, StoredValue>()
  const put = (key: string, text: string | undefined, own = version(resourceVersion)): void => {
    if (text !== undefined) keys.set(key, { text, version: own, session: null })
  }
  switch (objectId) {
    case 'leader':
      put(KEYS.leader, annotations['leader'] || undefined)
      put(KEYS.status, statusText(annotations))
      put(KEYS.failsafe, annotations['failsafe'])
      break
    case 'config':
      // Three keys are stored on this object. Each gets a hash of its text as its version instead of the object's `resourceVersion`, so that a write
      // of one key does not seem to change the other two.
      for (const key of KEYS_OF.config) {
        const text = annotations[key]
        if (text !== undefined) put(key, text, version(createHash('sha256').update(text).digest('hex').slice(0, 16)))
      }
      break
    case 'failover':
      put(
        KEYS.failover,
        document(annotations, [...REQUEST_FIELDS, ...(annotations['leader'] === '' ? [OLD_PRIMARY_IS_DOWN] : [])]),
      )
      break
    case 'sync':
      // The key is deleted by removing its annotations, so an object without a leader counts as no key.
      if (annotations['leader']) put(KEYS.sync, document(annotations, SYNC_FIELDS))
      break
  }
  return keys
}

const SYNC_FIELDS = ['leader', 'sync_standby', 'quorum']
const REQUEST_FLAGS = ['gentle', 'allow_slot_loss', 'allow_unfit']
const REQUEST_FIELDS = ['leader', 'member', 'site', 'scheduled_at', ...REQUEST_FLAGS, 'refusal']
/**
 * Patroni and 5.6 leave this annotation in place when they clear or replace a request, and it must not pass to the next one. So it is written with an
 * empty `leader`, which each of their writes removes or replaces, and counts only beside that.
 */
const OLD_PRIMARY_IS_DOWN = 'old_primary_is_down'

/** The annotations that give a key this text. This is not for the leader key, whose annotations also hold times and a TTL. */
export function annotationsFor(key: string, text: string | null): AnnotationChanges {
  const parsed = text === null ? {} : parseJson(text)
  const fields = isObject(parsed) ? parsed : {}
  const chosen = (names: readonly string[]) =>
    Object.fromEntries(names.map((name) => [name, annotationText(fields[name])]))
  switch (key) {
    case KEYS.status:
      return chosen(Object.keys(STATUS_FIELDS))
    case KEYS.failover:
      return {
        ...chosen([...REQUEST_FIELDS, OLD_PRIMARY_IS_DOWN]),
        ...(fields[OLD_PRIMARY_IS_DOWN] === true && !fields['leader'] ? { leader: '' } : {}),
      }
    case KEYS.sync:
      return chosen(SYNC_FIELDS)
    default:
      return { [key]: text }
  }
}

export function withAnnotationChanges(annotations: Annotations, changes: AnnotationChanges): Annotations {
  return Object.fromEntries(
    Object.entries({ ...annotations, ...changes }).flatMap(([key, text]) =>
      text === null ? [] : [[key, text] as const],
    ),
  )
}

export function isChanged(annotations: Annotations, changes: AnnotationChanges): boolean {
  return Object.entries(changes).some(([key, text]) => (annotations[key] ?? null) !== text)
}

function annotationText(value: Json | undefined): string | null {
  if (value === undefined || value === null || value === '') return null
  return typeof value === 'string' ? value : printJson(value)
}

/** Each field of the `status` key is an annotation, and is read by this function. A text that it cannot read stays a text. */
const STATUS_FIELDS: Readonly<Record<string, (text: string) => Json | undefined>> = {
  optime: parseInteger,
  shutdown_lsn: parseInteger,
  slots: parseJson,
  retain_slots: parseJson,
  current_site: String,
  logical_slots: parseJson,
  removed_slots: parseJson,
  timeline: parseInteger,
  followed_timeline: parseInteger,
  partner: parseJson,
  stall_failover_at: parseInteger,
  crash_failover_at: parseInteger,
  last_leader: parseJson,
}

/** Without `optime`, the leader's LSN, there is no `status` key. */
function statusText(annotations: Annotations): string | undefined {
  if (annotations['optime'] === undefined) return undefined
  const fields = Object.entries(STATUS_FIELDS).flatMap(([name, parse]) => {
    const text = annotations[name]
    return text === undefined ? [] : [[name, parse(text) ?? text] as const]
  })
  return printJson(Object.fromEntries(fields))
}

/** Builds a key's JSON from these annotations. The flags of a request become booleans and `quorum` a number; the rest stay text. */
function document(annotations: Annotations, names: readonly string[]): string {
  return printJson(
    Object.fromEntries(
      names.flatMap((name): (readonly [string, Json])[] => {
        const text = annotations[name]
        if ([...REQUEST_FLAGS, OLD_PRIMARY_IS_DOWN].includes(name)) return text === 'true' ? [[name, true]] : []
        return text === undefined ? [] : [[name, name === 'quorum' ? (parseInteger(text) ?? text) : text] as const]
      }),
    ),
  )
}
