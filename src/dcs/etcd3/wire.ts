/*
 * Encodes and decodes the messages of etcd's JSON gateway (spec dcs.md 3.2). Keys and values are in base64, 64-bit numbers are decimal text, and
 * fields that are zero, false or empty are left out. IDs and revisions stay text here, because they exceed what a JavaScript number holds exactly.
 */

import * as v from 'valibot'
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'

/** A 64-bit number as decimal text; `0` where it is missing or something else. */
export const Int64 = s.or(
  s.parsed(s.text, (value) => {
    if (typeof value === 'string') return /^-?\d+$/.test(value) ? value : null
    return typeof value === 'number' && Number.isSafeInteger(value) ? String(value) : null
  }),
  '0',
)
const IdOrNull = s.orNull(v.pipe(Int64, v.notValue('0')))
const Base64 = v.pipe(s.text, v.transform(decode))

/** A key of etcd with its decoded value. */
export type KeyValue = s.Output<typeof KeyValue>
export const KeyValue = s.lazy(() =>
  s.snakeCase({ key: Base64, value: s.or(Base64, ''), modRevision: Int64, lease: IdOrNull }),
)

/** The answer to `/kv/range`. */
export const Range = s.lazy(() => s.object({ kvs: s.listOf(KeyValue) }))

/** What every answer says about the server that gave it. */
export type Header = s.Output<typeof Header>
const Header = s.lazy(() =>
  s.snakeCase({
    clusterId: IdOrNull,
    revision: Int64,
    raftTerm: s.orNull(
      v.pipe(
        Int64,
        v.notValue('0'),
        v.transform((term) => BigInt(term)),
      ),
    ),
  }),
)

export function readHeader(answer: Json): Header {
  return s.readFields(Header, isObject(answer) && answer['header'])
}

export function encode(text: string): string {
  return Buffer.from(text, 'utf8').toString('base64')
}

export function decode(base64: string): string {
  return Buffer.from(base64, 'base64').toString('utf8')
}

/**
 * Returns, in base64, the exclusive end of the range of all keys that begin with `prefix`. That is the prefix up to its last byte below 0xff, with
 * that byte increased by one.
 */
export function prefixEnd(prefix: string): string {
  const bytes = Buffer.from(prefix, 'utf8')
  for (let i = bytes.length - 1; i >= 0; i -= 1) {
    const byte = bytes[i] as number
    if (byte < 0xff) return Buffer.concat([bytes.subarray(0, i), Buffer.from([byte + 1])]).toString('base64')
  }
  // The prefix has no byte below 0xff, so the range goes to the end of the key space.
  return Buffer.from([0]).toString('base64')
}

export function nextRevision(revision: string): string {
  return (BigInt(revision) + 1n).toString()
}

/**
 * The first JSON document of an answer. The gateway's streaming calls end it with a newline and may append the text of
 * HTTP trailers.
 */
export function firstDocument(body: string): JsonObject | undefined {
  const whole = parseJson(body)
  if (whole !== undefined) return isObject(whole) ? whole : undefined
  for (const document of new JsonDocuments().push(body)) return isObject(document) ? document : undefined
  return undefined
}

/** Cuts a stream of JSON objects, separated by white space or nothing, out of chunks that end anywhere. */
export class JsonDocuments {
  #text = ''
  /** How much of `#text` has been examined, so that each character is looked at only once. */
  #scanned = 0
  #depth = 0
  #inString = false
  #escaped = false

  /** The length of the document that has not ended yet. The reader of a stream has to limit it. */
  get pendingLength(): number {
    return this.#text.length
  }

  /** @returns the documents that are complete now; `undefined` for one that is not JSON */
  push(chunk: string): (Json | undefined)[] {
    this.#text += chunk
    const documents: (Json | undefined)[] = []
    let start = 0
    for (let i = this.#scanned; i < this.#text.length; i += 1) {
      if (!this.#endsDocument(this.#text[i] as string)) continue
      documents.push(parseJson(this.#text.slice(start, i + 1)))
      start = i + 1
    }
    this.#text = this.#text.slice(start)
    this.#scanned = this.#text.length
    return documents
  }

  /** Takes the next character, and returns whether it closes the outermost object or array. */
  #endsDocument(char: string): boolean {
    if (this.#inString) {
      if (this.#escaped) this.#escaped = false
      else if (char === '\\') this.#escaped = true
      else if (char === '"') this.#inString = false
      return false
    }
    if (char === '"') this.#inString = true
    else if (char === '{' || char === '[') this.#depth += 1
    else if (char === '}' || char === ']') {
      this.#depth -= 1
      return this.#depth === 0
    }
    return false
  }
}
