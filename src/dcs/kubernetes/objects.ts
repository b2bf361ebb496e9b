import { createHash } from 'node:crypto'
import * as v from 'valibot'
import { type StoredValue, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { isObject, type Json, type JsonObject, parseJson, printJson } from '../../cluster/text/json.ts'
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
export type Part = 'leader' | 'config' | 'failover' | 'sync'
export const PARTS: readonly Part[] = ['leader', 'config', 'failover', 'sync']

const KEYS_OF: Readonly<Record<Part, readonly string[]>> = {
  leader: [KEYS.leader, KEYS.status, KEYS.failsafe],
  config: [KEYS.config, KEYS.initialize, KEYS.history],
  failover: [KEYS.failover],
  sync: [KEYS.sync],
}
/** The groups of keys that one write can check atomically. */
export const ATOMIC_KEY_GROUPS: readonly (readonly string[])[] = Object.values(KEYS_OF)

/** @returns `null` for a member's key, which lies on its pod, and for one that Kubernetes has no place for */
export function partOf(key: string): Part | null {
  return PARTS.find((part) => KEYS_OF[part].includes(key)) ?? null
}

/** The names of the keys that this object holds. */
export function keysOf(part: Part): readonly string[] {
  return KEYS_OF[part]
}

export function readObject(value: Json | undefined): KubeObject | null {
  const metadata = s.read(Metadata, isObject(value) && value['metadata'])
  if (!metadata) return null
  const { deletionTimestamp, ...object } = metadata
  return { ...object, isTerminating: deletionTimestamp !== undefined }
}

/** The keys on one of the four objects, each with the text that it has in any other DCS. */
export function keysIn(part: Part, { annotations, resourceVersion }: KubeObject): ReadonlyMap<string, StoredValue> {
  const keys = new Map<string, StoredValue>()
  const put = (key: string, text: string | undefined, own = version(resourceVersion)): void => {
    if (text !== undefined) keys.set(key, { text, version: own, session: null })
  }
  switch (part) {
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
        document(annotations, [...REQUEST_FIELDS, ...(annotations['leader'] === '' ? [STATEMENT] : [])]),
      )
      break
    case 'sync':
      // The key is deleted by removing its annotations, so an object without a leader counts as no key.
      if (annotations['leader']) put(KEYS.sync, document(annotations, ['leader', 'sync_standby', 'quorum']))
      break
  }
  return keys
}

const REQUEST_FLAGS = ['gentle', 'allow_slot_loss', 'allow_unfit']
const REQUEST_FIELDS = ['leader', 'member', 'site', 'scheduled_at', ...REQUEST_FLAGS, 'refusal']
/**
 * Patroni and 5.6 leave this annotation in place when they clear or replace a request, and it must not pass to the next one. So it is written with an
 * empty `leader`, which each of their writes removes or replaces, and counts only beside that.
 */
const STATEMENT = 'old_primary_is_down'

/** The annotations that give a key this text. This is not for the leader key, whose annotations also hold times and a TTL. */
export function annotationsFor(key: string, text: string | null): AnnotationChanges {
  const parsed = text === null ? {} : parseJson(text)
  const fields = isObject(parsed) ? parsed : {}
  const chosen = (names: readonly string[]) =>
    Object.fromEntries(names.map((name) => [name, annotationText(fields[name])]))
  switch (key) {
    case KEYS.status:
      return chosen([
        'optime',
        'shutdown_lsn',
        'slots',
        'retain_slots',
        'current_site',
        'logical_slots',
        'removed_slots',
        'timeline',
        'followed_timeline',
        'partner',
        'stall_failover_at',
        'crash_failover_at',
        'last_leader',
      ])
    case KEYS.failover:
      return {
        ...chosen([...REQUEST_FIELDS, STATEMENT]),
        ...(fields[STATEMENT] === true && !fields['leader'] ? { leader: '' } : {}),
      }
    case KEYS.sync:
      return chosen(['leader', 'sync_standby', 'quorum'])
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

/** Builds the JSON of the `status` key, each of whose fields is an annotation. Without `optime`, the leader's LSN, there is no such key. */
function statusText(annotations: Annotations): string | undefined {
  const {
    optime,
    slots,
    retain_slots: retained,
    logical_slots: logical,
    removed_slots: removed,
    stall_failover_at: stalledAt,
    crash_failover_at: crashedAt,
    current_site: site,
    timeline,
    followed_timeline: followed,
    partner,
    last_leader: leader,
  } = annotations
  const shutdown = annotations['shutdown_lsn']
  if (optime === undefined) return undefined
  const parts: JsonObject = {
    optime: parseInteger(optime) ?? optime,
    ...(shutdown === undefined ? {} : { shutdown_lsn: parseInteger(shutdown) ?? shutdown }),
    ...(slots === undefined ? {} : { slots: parseJson(slots) ?? slots }),
    ...(retained === undefined ? {} : { retain_slots: parseJson(retained) ?? retained }),
    ...(site === undefined ? {} : { current_site: site }),
    ...(logical === undefined ? {} : { logical_slots: parseJson(logical) ?? logical }),
    ...(removed === undefined ? {} : { removed_slots: parseJson(removed) ?? removed }),
    ...(timeline === undefined ? {} : { timeline: parseInteger(timeline) ?? timeline }),
    ...(followed === undefined ? {} : { followed_timeline: parseInteger(followed) ?? followed }),
    ...(partner === undefined ? {} : { partner: parseJson(partner) ?? partner }),
    ...(stalledAt === undefined ? {} : { stall_failover_at: parseInteger(stalledAt) ?? stalledAt }),
    ...(crashedAt === undefined ? {} : { crash_failover_at: parseInteger(crashedAt) ?? crashedAt }),
    ...(leader === undefined ? {} : { last_leader: parseJson(leader) ?? leader }),
  }
  return printJson(parts)
}

/** Builds a key's JSON from these annotations. The flags of a request become booleans and `quorum` a number; the rest stay text. */
function document(annotations: Annotations, names: readonly string[]): string {
  return printJson(
    Object.fromEntries(
      names.flatMap((name): (readonly [string, Json])[] => {
        const text = annotations[name]
        if ([...REQUEST_FLAGS, STATEMENT].includes(name)) return text === 'true' ? [[name, true]] : []
        return text === undefined ? [] : [[name, name === 'quorum' ? (parseInteger(text) ?? text) : text] as const]
      }),
    ),
  )
}
