/**
 * Existing configuration files were written for PyYAML, so they must mean here what they mean there. The `yaml` library supplies only the syntax
 * tree. This module resolves scalars, aliases and merge keys itself, limits the size, and keeps each key's line for messages.
 */

import {
  type Document,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  type Node,
  parseDocument,
  Scalar,
  visit,
  type YAMLMap,
} from 'yaml'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { floatValue, integerValue, resolveScalar, scalarKind } from './yaml-scalars.ts'

/** A path into a document. Each step is the key of a mapping or the index of a list. */
export type Path = readonly (string | number)[]

/** A YAML document as plain data. Aliased parts are shared, so a small text never grows into a large tree. */
export interface YamlDocument {
  readonly kind: 'document'
  readonly value: Json
  /** Returns the line (from 1) of the key or item at `path`, or else that of its nearest parent. It is `null` for an empty document. */
  lineOf(path: Path): number | null
  /** The number, boolean or date at `path` as it was written, `0123` for 83; `null` for anything else. */
  writtenAt(path: Path): string | null
  /** The keys that appear more than once in one mapping. All but the last occurrence have no effect. */
  readonly repeated: readonly RepeatedKey[]
}

/** A repeated key, with the line of an occurrence that has no effect. */
export interface RepeatedKey {
  readonly key: string
  readonly line: number
}

/** Why a text is not YAML. The message never quotes the text, which may contain a password. */
export interface YamlError {
  readonly kind: 'error'
  readonly message: string
  readonly line: number | null
  /** The dotted path of the keys that enclose the faulty line, as far as the indentation shows them. */
  readonly key: string
}

/** Matches a character that YAML does not allow in a document. */
const UNPRINTABLE = /[^\t\n\r\x20-\x7e\x85\u00a0-\ud7ff\ue000-\ufefe\uff00-\ufffd\u{10000}-\u{10ffff}]/u

/** Matches a no-break space where text pasted from a web page has them: in the indentation, after a dash or after the colon of a key. */
const NO_BREAK_SPACE = /^[ -]*(?:\w[\w.-]*:)?[\u00a0\u2007\u202f]/m

/** No real configuration is longer. The limit matters because the agent renews no lease while it parses. */
const LENGTH_MAX = 2 ** 21
/** The time to parse grows with the tokens, not with the characters. A line of a list has six tokens, so 30,000 lines fit. */
const TOKENS_MAX = 200_000
/** A recursive walk of a deeper document, here or in the library, would overflow the stack. */
const DEPTH_MAX = 100
const TOO_DEEP = `it is nested deeper than ${DEPTH_MAX} levels`
/**
 * These limit the size with all aliases expanded. A small text with aliases of aliases becomes a large tree for any code that compares or prints it.
 */
const ENTRIES_MAX = 1_000_000
const EXPANDED_LENGTH_MAX = 4 * LENGTH_MAX
/** The limit for entries that merge keys (`<<`) bring in. Unlike an alias, which shares its value, a merge key copies the entries. */
const MERGED_MAX = 200_000

/**
 * Reads one YAML 1.1 document as PyYAML's safe loader does (spec configuration.md 1.1): its scalars, anchors, aliases
 * and merge keys; the last of duplicate keys wins; key order is kept. Keys that are not text get their JSON spelling.
 */
export function parseYaml(source: string): YamlDocument | YamlError {
  // A CR alone ends a line in YAML, but not for the library.
  const text = source.replace(/^\ufeff/, '').replace(/\r(?!\n)/g, '\n')
  const lines = new LineCounter()
  const failed = (message: string, offset: number): YamlError => {
    const line = lines.linePos(offset).line
    return { kind: 'error', message, line, key: enclosingKeys(text, line) }
  }
  const bad = UNPRINTABLE.exec(text)
  if (bad) {
    const line = text.slice(0, bad.index).split('\n').length
    return { kind: 'error', message: 'special characters are not allowed', line, key: enclosingKeys(text, line) }
  }
  if (text.length > LENGTH_MAX) {
    return { kind: 'error', message: `it is longer than ${LENGTH_MAX} characters`, line: null, key: '' }
  }
  const excess = tokenExcess(text)
  if (excess !== null) return { kind: 'error', message: excess, line: null, key: '' }
  let parsed: Document.Parsed
  try {
    parsed = parse(text, lines)
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    return { kind: 'error', message: TOO_DEEP, line: null, key: '' }
  }
  const first = parsed.errors[0]
  if (first) {
    if (first.message.includes('call stack')) return failed(TOO_DEEP, first.pos[0])
    const blank = NO_BREAK_SPACE.exec(text)
    if (blank) return failed('this line has a no-break space where YAML needs an ordinary space', blank.index)
    const offset = first.message.startsWith('Missing closing') ? lastScalarBefore(parsed, first.pos[0]) : first.pos[0]
    return failed(withoutQuotations(first.code, first.message), offset)
  }
  const reader = new Reader()
  try {
    const value = reader.read(parsed.contents)
    const top = parsed.contents?.range?.[0]
    return {
      kind: 'document',
      value,
      lineOf: (path) => (top === undefined ? null : lines.linePos(reader.placeOf(value, path, top).offset).line),
      writtenAt: (path) => reader.placeOf(value, path, 0).written,
      repeated: reader.repeated.map(({ key, offset }) => ({ key, line: lines.linePos(offset).line })),
    }
  } catch (error) {
    if (error instanceof Unreadable) return failed(error.message, error.offset)
    throw error
  }
}

/** Returns why the text is too large or too deep to parse, or `null`. The lexer alone is quick, and stops at the limit. */
function tokenExcess(text: string): string | null {
  let count = 0
  let depth = 0
  for (const token of new Lexer().lex(text)) {
    if (token === '[' || token === '{') depth += 1
    if (token === ']' || token === '}') depth -= 1
    if (depth > DEPTH_MAX) return TOO_DEEP
    if (++count > TOKENS_MAX) return `it has more than ${TOKENS_MAX} YAML tokens (keys, values, punctuation and spaces)`
  }
  return null
}

function parse(text: string, lineCounter: LineCounter): Document.Parsed {
  return parseDocument(text, {
    version: '1.1',
    schema: 'failsafe',
    merge: false,
    resolveKnownTags: false,
    uniqueKeys: false,
    prettyErrors: false,
    logLevel: 'error',
    lineCounter,
  })
}

/** Thrown by `Reader` for a node that cannot be turned into data. `offset` is the node's position in the text. */
class Unreadable extends Error {
  readonly offset: number
  constructor(message: string, node: Node) {
    super(message)
    this.offset = node.range?.[0] ?? 0
  }
}

const TAG = 'tag:yaml.org,2002:'

/** The size of a value with all its aliases expanded. */
interface Size {
  readonly entries: number
  readonly depth: number
  /** The number of characters in the keys and texts of the value. */
  readonly length: number
}
const leaf = (value: unknown): Size => ({ entries: 1, depth: 0, length: typeof value === 'string' ? value.length : 0 })

/** Turns the syntax tree into data, remembering where each key and item stood. */
class Reader {
  readonly #anchors = new Map<string, Json>()
  /** The position in the text of each entry, for every mapping and list that was built. */
  readonly #positions = new WeakMap<object, Map<string | number, Position>>()
  readonly #sizes = new WeakMap<object, Size>()
  readonly repeated: { readonly key: string; readonly offset: number }[] = []
  #depth = 0
  #merged = 0

  read(node: Node | null): Json {
    if (node === null) return null
    if (++this.#depth > DEPTH_MAX) throw new Unreadable(TOO_DEEP, node)
    const value = this.#readWithAnchor(node)
    this.#depth -= 1
    return value
  }

  /** Enforces the size limits on a list or mapping with its aliases expanded, which is how a walk of it will see it. */
  #withSizeChecked<T extends object>(value: T, node: Node): T {
    const inner = Object.values(value).map(
      (one) => (typeof one === 'object' && one !== null && this.#sizes.get(one)) || leaf(one),
    )
    const entries = inner.reduce((sum, one) => sum + one.entries, 1)
    const depth = 1 + inner.reduce((deepest, one) => Math.max(deepest, one.depth), 0)
    if (entries > ENTRIES_MAX) throw new Unreadable(`with its aliases it has more than ${ENTRIES_MAX} entries`, node)
    if (depth > DEPTH_MAX) throw new Unreadable(TOO_DEEP, node)
    const keys = Array.isArray(value) ? [] : Object.keys(value)
    const length = [...keys, ...inner].reduce((sum, one) => sum + one.length, 0)
    if (length > EXPANDED_LENGTH_MAX)
      throw new Unreadable(`with its aliases it is longer than ${EXPANDED_LENGTH_MAX} characters`, node)
    this.#sizes.set(value, { entries, depth, length })
    return value
  }

  #readWithAnchor(node: Node): Json {
    if (isAlias(node)) {
      const value = this.#anchors.get(node.source)
      if (value === undefined)
        throw new Unreadable('an alias (*name) has no anchor before it; text that begins with * needs quotes', node)
      return value
    }
    const value = this.#readOwn(node)
    if ('anchor' in node && typeof node.anchor === 'string') this.#anchors.set(node.anchor, value)
    return value
  }

  /**
   * Returns where the entry at `path` stands in the text. If there is none, it returns the place of its nearest parent, with `written` set to `null`.
   * `top` is the offset of the document's root.
   */
  placeOf(root: Json, path: Path, top: number): Position {
    let place: Position = { offset: top, written: null }
    let value: Json | undefined = root
    for (const step of path) {
      const found = typeof value === 'object' && value !== null ? this.#positions.get(value)?.get(step) : undefined
      if (found === undefined) return { ...place, written: null }
      place = found
      value = (value as Readonly<Record<string | number, Json>>)[step]
    }
    return place
  }

  #readOwn(node: Node): Json {
    if (isMap(node)) return this.#readMap(node)
    if (isSeq(node)) {
      refuseTag(node, ['seq'])
      const items = node.items.map((item) => this.read(asNode(item)))
      this.#positions.set(items, new Map(node.items.map((item, i) => [i, positionAt(asNode(item), asNode(item))])))
      return this.#withSizeChecked(items, node)
    }
    return isScalar(node) ? readScalar(node) : null
  }

  #readMap(map: YAMLMap): JsonObject {
    refuseTag(map, ['map', 'set'])
    const merged: Entry[] = []
    const own: Entry[] = []
    for (const pair of map.items) {
      const keyNode = asNode(pair.key)
      const valueNode = asNode(pair.value)
      if (isMergeKey(keyNode)) {
        merged.push(...this.#entriesToMerge(valueNode ?? keyNode))
        continue
      }
      const key = keyText(this.read(keyNode), keyNode ?? map)
      own.push({ key, value: this.read(valueNode), place: positionAt(keyNode ?? valueNode ?? map, valueNode) })
    }
    const last = new Map(own.map((entry) => [entry.key, entry]))
    for (const entry of own)
      if (last.get(entry.key) !== entry) this.repeated.push({ key: entry.key, offset: entry.place.offset })
    // Merged keys come first in the result, as in PyYAML; a later entry of the same key wins.
    const entries = [...merged, ...own]
    const value = Object.fromEntries(entries.map((entry) => [entry.key, entry.value]))
    this.#positions.set(value, new Map(entries.map((entry) => [entry.key, entry.place])))
    return this.#withSizeChecked(value, map)
  }

  #entriesToMerge(node: Node): Entry[] {
    const value = this.read(node)
    // Of several merged mappings the first wins in YAML. The list is reversed, because here a later entry overwrites an earlier one.
    const sources = Array.isArray(value) ? (value as readonly Json[]).toReversed() : [value]
    return sources.flatMap((source) => {
      if (typeof source !== 'object' || source === null || Array.isArray(source))
        throw new Unreadable('expected a mapping or a list of mappings for merging', node)
      this.#merged += Object.keys(source).length
      if (this.#merged > MERGED_MAX)
        throw new Unreadable(`its merge keys (<<) copy more than ${MERGED_MAX} entries`, node)
      const places = this.#positions.get(source)
      return Object.entries(source).map(([key, item]) => ({ key, value: item, place: places?.get(key) ?? NO_POSITION }))
    })
  }
}

interface Entry {
  readonly key: string
  readonly value: Json
  readonly place: Position
}

/** The offset of an entry in the text. `written` is the spelling of its value if that is an unquoted number, boolean or date. */
interface Position {
  readonly offset: number
  readonly written: string | null
}
const NO_POSITION: Position = { offset: 0, written: null }

function positionAt(start: Node | null, value: Node | null): Position {
  const offset = start?.range?.[0] ?? 0
  if (!isScalar(value) || value.type !== Scalar.PLAIN || typeof value.value !== 'string')
    return { offset, written: null }
  const kind = scalarKind(value.value)
  return { offset, written: kind === 'text' || kind === 'null' ? null : value.value }
}

function asNode(value: unknown): Node | null {
  return isNode(value) ? value : null
}

function isMergeKey(node: Node | null): node is Scalar<string> {
  return isScalar(node) && node.type === Scalar.PLAIN && node.value === '<<' && node.tag === undefined
}

function keyText(key: Json, node: Node): string {
  if (typeof key === 'string') return key
  if (typeof key === 'object' && key !== null) throw new Unreadable('found unhashable key', node)
  return String(key)
}

/** Throws if the node has an explicit tag other than the `known` standard ones. */
function refuseTag(node: { readonly tag?: string } & Node, known: readonly string[]): void {
  const tag = node.tag
  if (tag !== undefined && tag !== '!' && !known.some((name) => tag === TAG + name))
    throw new Unreadable('an explicit tag (!name) is not supported here; text that begins with ! needs quotes', node)
}

function readScalar(node: Scalar): Json {
  const text = typeof node.value === 'string' ? node.value : ''
  const tag = node.tag
  if (tag === undefined) return node.type === Scalar.PLAIN ? resolveScalar(text) : text
  refuseTag(node, ['str', 'int', 'float', 'bool', 'null', 'timestamp', 'binary'])
  const kind = scalarKind(text)
  const wrong = (): never => {
    throw new Unreadable('the value does not fit its explicit tag', node)
  }
  switch (tag.slice(TAG.length)) {
    case 'int':
      return kind === 'integer' ? (integerValue(text) ?? wrong()) : wrong()
    case 'float':
      return kind === 'float' || kind === 'integer' ? floatValue(text) : wrong()
    case 'bool':
      return kind === 'boolean' ? resolveScalar(text) : wrong()
    case 'null':
      return null
    default:
      return text
  }
}

/** Returns where the text with the missing closing quote begins. The user has to look there, not at the end of the file. */
function lastScalarBefore(parsed: Document, offset: number): number {
  let start = 0
  visit(parsed, {
    Scalar: (_, node) => {
      const begin = node.range?.[0] ?? 0
      if (begin > start && begin < offset) start = begin
    },
  })
  return start
}

/** Removes the parts of the library's messages that quote the source. */
function withoutQuotations(code: string, message: string): string {
  if (code === 'MULTIPLE_DOCS') return 'expected a single document'
  if (code === 'TAG_RESOLVE_FAILED') return 'an explicit tag (!name) is not valid; text that begins with ! needs quotes'
  if (code === 'MULTILINE_IMPLICIT_KEY' || code === 'BLOCK_AS_IMPLICIT_KEY')
    return 'here or in a line next to it, a key has no colon (:) after it, or more or fewer blanks before it than its neighbours'
  return message.replace(/: (?:"|[&*!]).*$/s, '').replace(/(extra characters|escape sequence).*$/s, '$1')
}

/** Returns the dotted keys whose blocks enclose `line`. It goes by indentation, because a broken text has no syntax tree. */
function enclosingKeys(text: string, line: number): string {
  const keys: string[] = []
  let limit = Number.POSITIVE_INFINITY
  for (const one of text.split('\n').slice(0, line).toReversed()) {
    const match = /^( *)(?:- +)?([A-Za-z_][\w.-]*):(?:\s|$)/.exec(one)
    const indent = match?.[1]?.length ?? limit
    if (!match?.[2] || indent >= limit) continue
    keys.unshift(match[2])
    limit = indent
    if (indent === 0) break
  }
  return keys.join('.')
}
