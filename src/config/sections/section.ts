import { isOneHost, ONE_HOST } from '../../cluster/text/host-port.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { inOneLine, isTruthy, parseBool, parseInteger, textForm, textItems } from '../../cluster/text/values.ts'
import { defaultOf } from '../keys/all.ts'
import type { Problem } from '../types.ts'

/**
 * A problem before its file and line are looked up. The lookup needs the path in parts, because a key can contain a dot. `fatal` means that the
 * configuration is unusable, and `error` that one configured value is not applied.
 */
export interface Finding extends Pick<Problem<'fatal' | 'error' | 'warning'>, 'severity' | 'message'> {
  readonly path: readonly string[]
}

/** A message may quote what the user wrote, so it is cut at this length. */
const MESSAGE_MAX = 300

/**
 * Reads one mapping of the effective configuration into its type. An invalid value of an optional key is reported and replaced by the default, so
 * that it does not keep the member from running. Apart from an address, these methods put no value into a finding.
 */
export class Section {
  readonly document: JsonObject
  readonly #path: readonly string[]
  readonly #findings: Finding[]

  constructor(document: JsonObject, path: readonly string[], findings: Finding[]) {
    this.document = document
    this.#path = path
    this.#findings = findings
  }

  fatal(key: string, message: string): void {
    this.#addFinding('fatal', key, message)
  }

  error(key: string, message: string): void {
    this.#addFinding('error', key, message)
  }

  warning(key: string, message: string): void {
    this.#addFinding('warning', key, message)
  }

  get(key: string): Json | undefined {
    return Object.hasOwn(this.document, key) ? this.document[key] : undefined
  }

  /** Returns a text or a number as text. An empty text and null count as missing. */
  text(key: string): string | null {
    const value = this.get(key)
    if (value === undefined || value === null || value === '') return null
    if (typeof value !== 'object') return textForm(value)
    // An empty mapping gets no warning, because that is what a top-level key without a value has been turned into.
    if (isTruthy(value)) this.warning(key, 'is not a string, ignored')
    return null
  }

  /** As `text`, with the default of the settings table. */
  textOrDefault(key: string): string {
    return this.text(key) ?? textForm(this.defaultOf(key))
  }

  defaultOf(key: string): Json {
    return defaultOf(this.#at(key).join('.')) ?? null
  }

  /** Reads a `host:port` that is published to other members. */
  address(key: string): string | null {
    const value = this.text(key)
    if (value !== null && !isOneHost(value))
      this.error(key, `'${value}' is not an address that others can connect to: ${ONE_HOST}`)
    return value
  }

  /** As `text`, for a key without which the agent cannot run. */
  required(key: string): string {
    const value = this.text(key)
    if (value === null) this.fatal(key, 'is not defined.')
    return value ?? ''
  }

  /** Any value that is not empty, zero or false counts as true. That includes the text "off", so such a text gets a warning. */
  flag(key: string): boolean {
    const value = this.get(key)
    if (typeof value === 'string' && value !== '' && parseBool(value) === false)
      this.warning(key, 'is text, which counts as true; write false without quotes to switch it off')
    return isTruthy(value)
  }

  /** Reads a key that lets the agent discard data. Unlike with `flag`, only a yes counts, so a template's "false" deletes nothing. */
  permits(key: string): boolean {
    const value = this.get(key)
    const answer = parseBool(value)
    if (answer === undefined && isTruthy(value)) this.warning(key, 'is neither true nor false, using false')
    return answer === true
  }

  /** Returns the default of the settings table if the key is missing, or is no integer. */
  integer(key: string): number {
    const fallback = Number(this.defaultOf(key))
    const value = this.get(key)
    const parsed = parseInteger(value)
    if (parsed === undefined && value !== undefined && value !== null)
      this.warning(key, `is not an integer, using ${fallback}`)
    return parsed ?? fallback
  }

  mapping(key: string): JsonObject {
    const value = this.get(key)
    if (isObject(value)) return value
    if (isTruthy(value)) this.warning(key, 'is not a dictionary, ignored')
    return {}
  }

  /** A reader for a nested mapping, which adds its findings to the same list. */
  section(key: string): Section {
    return new Section(this.mapping(key), this.#at(key), this.#findings)
  }

  /** Returns a mapping's values as text, and leaves out those that are mappings or lists. */
  textMap(key: string): Readonly<Record<string, string>> {
    const section = this.section(key)
    return Object.fromEntries(
      Object.keys(section.document).flatMap((name) => {
        const text = section.text(name)
        return text === null ? [] : [[name, text]]
      }),
    )
  }

  /** Returns `null` if the key is missing or null. A single text counts as a list of one, and null items are left out. */
  list(key: string): readonly string[] | null {
    const value = this.get(key)
    if (value === undefined || value === null) return null
    if (Array.isArray(value)) return textItems(value)
    if (typeof value === 'string' && value !== '') return [value]
    if (isTruthy(value)) this.warning(key, 'is not a list, ignored')
    return null
  }

  #addFinding(severity: Finding['severity'], key: string, message: string): void {
    const path = this.#at(key)
    const known = this.#findings.some((one) => one.message === message && one.path.join('.') === path.join('.'))
    if (!known) this.#findings.push({ severity, path, message: inOneLine(message, MESSAGE_MAX) })
  }

  #at(key: string): readonly string[] {
    return [...this.#path, key]
  }
}
