/*
 * The JSON format of the packets that members of the built-in Raft group exchange. Parsing checks every field, because the input comes from the
 * network.
 */

import * as v from 'valibot'
import { type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { Body, type Message, NodeId } from '../core/types.ts'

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
 * The JSON has one-letter keys: `r` is a Raft message and `v` a relayed one (inside an empty request), `q` and `a` are the number of a request and of its answer, `b` is their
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
      return JSON.stringify({ q: 0, b: {}, v: [from, to, term, body], g: packet.group })
    }
    case 'request':
      return JSON.stringify({ q: packet.number, b: packet.body, g: packet.group })
    case 'answer':
      return JSON.stringify({ a: packet.number, b: packet.body })
  }
}

export const PacketDocument = s.lazy(() =>
  s.object({
    r: s.or(s.json, null),
    v: s.orNull(v.array(s.json)),
    q: s.orNull(s.count),
    a: s.orNull(s.count),
    b: s.orNull(s.jsonObject),
    g: s.orNull(s.text),
  }),
)

/** @returns `null` for a text that no version of this program sends */
export function parsePacket(text: string): Packet | null {
  const { r, v: relayed, q, a, b, g } = s.readFields(PacketDocument, parseJson(text))
  const sender = g === null ? {} : { group: g }
  if (!relayed && b && q !== null) return { kind: 'request', number: q, body: b, ...sender }
  if (!relayed && b && a !== null) return { kind: 'answer', number: a, body: b }
  const message = parseMessage(relayed ?? r)
  return message && { kind: relayed ? 'relay' : 'raft', message, ...sender }
}

const Envelope = s.lazy(() => v.tuple([NodeId, NodeId, s.count, Body]))

function parseMessage(json: Json): Message | null {
  const envelope = s.read(Envelope, json)
  if (!envelope) return null
  const [from, to, term, body] = envelope
  const hasGap = body.kind === 'append' && body.entries.some(({ index }, i) => index !== body.prevIndex + 1 + i)
  return hasGap ? null : { from, to, term, body }
}
