/*
 * The JSON format of the packets that members of the built-in Raft group exchange. Parsing checks every field, because the input comes from the
 * network.
 */
import { isCount, isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import {
  type Body,
  type Entry,
  type EntryBody,
  type Membership,
  type Message,
  type NodeId,
  nodeId,
  type Snapshot,
} from '../core/types.ts'

/** One message on a link. `group` is the sender's group ID, if it has one. */
export type Packet =
  | { readonly kind: 'raft'; readonly message: Message; readonly group?: string | undefined }
  | {
      readonly kind: 'request'
      readonly number: number
      readonly body: JsonObject
      readonly group?: string | undefined
    }
  | { readonly kind: 'answer'; readonly number: number; readonly body: JsonObject }
  /** A Raft message on its way through a third member. */
  | { readonly kind: 'relay'; readonly message: Message; readonly group?: string | undefined }

/**
 * The JSON has one-letter keys: `r` is a Raft message and `v` a relayed one, `q` and `a` are the number of a request and of its answer, `b` is their
 * body, and `g` is the sender's group ID.
 */
export function printPacket(packet: Packet): string {
  switch (packet.kind) {
    case 'raft': {
      const { from, to, term, body } = packet.message
      return JSON.stringify({ r: [from, to, term, body], g: packet.group })
    }
    case 'relay': {
      const { from, to, term, body } = packet.message
      // A relayed message is disguised as a request, which an older release answers as unknown. Any other form would make that release hang up.
      return JSON.stringify({ q: 0, b: {}, v: [from, to, term, body], g: packet.group })
    }
    case 'request':
      return JSON.stringify({ q: packet.number, b: packet.body, g: packet.group })
    case 'answer':
      return JSON.stringify({ a: packet.number, b: packet.body })
  }
}

/** @returns `null` for a text that no version of this program sends */
export function parsePacket(text: string): Packet | null {
  const json = parseJson(text)
  if (!isObject(json)) return null
  const { r, v, q, a, b, g } = json
  const sender = typeof g === 'string' ? { group: g } : {}
  if (Array.isArray(v)) {
    const message = parseMessage(v as readonly Json[])
    return message && { kind: 'relay', message, ...sender }
  }
  if (isObject(b) && isCount(q)) return { kind: 'request', number: q, body: b, ...sender }
  if (isObject(b) && isCount(a)) return { kind: 'answer', number: a, body: b }
  if (!Array.isArray(r)) return null
  const message = parseMessage(r as readonly Json[])
  return message && { kind: 'raft', message, ...sender }
}

function parseMessage([from, to, term, body]: readonly Json[]): Message | null {
  if (typeof from !== 'string' || typeof to !== 'string' || !isCount(term) || !isObject(body)) return null
  const parsed = parseBody(body)
  return parsed && { from: nodeId(from), to: nodeId(to), term, body: parsed }
}

function parseBody(json: JsonObject): Body | null {
  const { kind } = json
  if (typeof kind !== 'string') return null
  switch (kind) {
    case 'pre-vote':
      return hasWholeNumbers(json, 'lastIndex', 'lastTerm') ? (json as Body) : null
    case 'vote':
      return hasWholeNumbers(json, 'lastIndex', 'lastTerm') && typeof json['transfer'] === 'boolean'
        ? (json as Body)
        : null
    case 'pre-vote-answer':
    case 'vote-answer':
      return typeof json['granted'] === 'boolean' ? (json as Body) : null
    case 'append': {
      if (!hasWholeNumbers(json, 'prevIndex', 'prevTerm', 'commit') || !Array.isArray(json['entries'])) return null
      const entries = (json['entries'] as readonly Json[]).map(parseEntry)
      return entries.includes(null) || !areInOrder(entries as Entry[], json['prevIndex'] as number)
        ? null
        : ({ ...json, entries } as unknown as Body)
    }
    case 'append-accepted':
      return hasWholeNumbers(json, 'index') ? (json as Body) : null
    case 'append-rejected':
      return hasWholeNumbers(json, 'index', 'hint', 'hintTerm') ? (json as Body) : null
    case 'heartbeat':
      return hasWholeNumbers(json, 'commit', 'round') ? (json as Body) : null
    case 'heartbeat-answer':
      return hasWholeNumbers(json, 'round') ? (json as Body) : null
    case 'campaign-now':
      return { kind }
    case 'read-index':
      return hasWholeNumbers(json, 'read') ? (json as Body) : null
    case 'read-index-answer':
      return hasWholeNumbers(json, 'read') && (json['index'] === null || hasWholeNumbers(json, 'index'))
        ? (json as Body)
        : null
    case 'snapshot': {
      const snapshot = parseSnapshot(json['snapshot'])
      return snapshot && { kind, snapshot }
    }
    default:
      return null
  }
}

function parseEntry(json: Json): Entry | null {
  if (!isObject(json) || !hasWholeNumbers(json, 'index', 'term') || !isObject(json['body'])) return null
  const body = parseEntryBody(json['body'])
  return body && { index: json['index'] as number, term: json['term'] as number, body }
}

function parseEntryBody({ kind, command, membership }: JsonObject): EntryBody | null {
  if (kind === 'nothing') return { kind }
  if (kind === 'command' && typeof command === 'string') return { kind, command }
  if (kind !== 'membership') return null
  const parsed = parseMembership(membership)
  return parsed && { kind, membership: parsed }
}

function parseMembership(json: Json | undefined): Membership | null {
  if (!isObject(json)) return null
  const voters = parseIds(json['voters'])
  const learners = parseIds(json['learners'])
  return voters && learners && { voters, learners }
}

function parseIds(json: Json | undefined): NodeId[] | null {
  if (!Array.isArray(json) || !json.every((id) => typeof id === 'string')) return null
  return (json as readonly string[]).map(nodeId)
}

function parseSnapshot(json: Json | undefined): Snapshot | null {
  if (!isObject(json) || !hasWholeNumbers(json, 'index', 'term') || typeof json['data'] !== 'string') return null
  const membership = parseMembership(json['membership'])
  return membership && { index: json['index'] as number, term: json['term'] as number, membership, data: json['data'] }
}

/** Whether the entries follow `prevIndex` without a gap. */
function areInOrder(entries: readonly Entry[], prevIndex: number): boolean {
  return entries.every(({ index }, i) => index === prevIndex + 1 + i)
}

function hasWholeNumbers(json: JsonObject, ...keys: readonly string[]): boolean {
  return keys.every((key) => isCount(json[key]))
}
