// Builds the request for an etcd v3 watch on a cluster's keys, and parses the stream of JSON messages with which etcd answers.

import * as v from 'valibot'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { HttpStream } from '../../http/client.ts'
import { errorFrom, type ServerError, serverError } from './errors.ts'
import { rangeOfPrefix } from './kv.ts'
import { type Header, Int64, JsonDocuments, KeyValue, nextRevision, readHeader } from './wire.ts'

/** One change as a watch reports it; keys are absolute. */
export type KeyEvent =
  | { readonly kind: 'put'; readonly kv: KeyValue }
  | { readonly kind: 'delete'; readonly key: string; readonly modRevision: string }

/** One parsed message of a watch. */
export type WatchMessage =
  | { readonly kind: 'created'; readonly header: Header }
  | { readonly kind: 'changes'; readonly header: Header; readonly changes: readonly KeyEvent[] }
  /** A sign of life without changes. */
  | { readonly kind: 'progress'; readonly header: Header }
  /** The server has ended the watch. `compacted`: it no longer has the requested revision. */
  | { readonly kind: 'ended'; readonly error: ServerError; readonly compacted: boolean }

/** Asks for every change below `prefix` that is newer than `afterRevision`. */
export function watchRequest(prefix: string, afterRevision: string): JsonObject {
  return { create_request: { ...rangeOfPrefix(prefix), start_revision: nextRevision(afterRevision) } }
}

/** A document longer than this is no watch message: etcd itself refuses values above 1.5 MB by default. */
const LONGEST_DOCUMENT = 64 * 1024 * 1024

/** Yields the messages in order, until the stream ends or a message ends the watch. */
export async function* readWatch(stream: HttpStream): AsyncGenerator<WatchMessage> {
  const documents = new JsonDocuments()
  for await (const chunk of stream.chunks) {
    for (const document of documents.push(chunk)) {
      const message = readMessage(document)
      yield message
      if (message.kind === 'ended') return
    }
    if (documents.pendingLength > LONGEST_DOCUMENT) {
      yield ended('a message without an end')
      return
    }
  }
}

const WatchResult = s.lazy(() =>
  s.snakeCase({
    created: s.flag,
    canceled: s.flag,
    cancelReason: s.orNull(s.text),
    compactRevision: Int64,
    events: s.orNull(v.array(s.json)),
  }),
)
/** The type is the name or the number of etcd's enum value. Any other event than a deletion is a put. */
const Events = s.lazy(() => v.array(s.object({ type: s.orNull(v.picklist(['DELETE', 1])), kv: KeyValue })))

/** Parses one message. One that cannot be read ends the watch, because it may have held a change. */
export function readMessage(document: Json | undefined): WatchMessage {
  if (!isObject(document)) return ended('a message that is not a JSON object')
  const { result = null } = document
  const fields = s.read(WatchResult, result)
  if (!fields) {
    return { kind: 'ended', error: errorFrom(document) ?? serverError('a message without a result'), compacted: false }
  }
  if (fields.canceled) {
    const compacted = fields.compactRevision !== '0'
    const text = fields.cancelReason ?? (compacted ? 'the past was compacted away' : 'the watch was cancelled')
    return { kind: 'ended', error: serverError(text), compacted }
  }
  const header = readHeader(result)
  if (fields.created) return { kind: 'created', header }
  if (!fields.events) return { kind: 'progress', header }
  const changes = s
    .read(Events, fields.events)
    ?.map(
      ({ type, kv }): KeyEvent =>
        type === null ? { kind: 'put', kv } : { kind: 'delete', key: kv.key, modRevision: kv.modRevision },
    )
  return changes ? { kind: 'changes', header, changes } : ended('an event that cannot be read')
}

function ended(text: string): WatchMessage {
  return { kind: 'ended', error: serverError(text), compacted: false }
}
