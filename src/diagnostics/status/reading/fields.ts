import { isObject, type Json, type JsonObject } from '../../../cluster/text/json.ts'
import { inOneLine } from '../../../cluster/text/values.ts'

/** No agent writes a longer text, so a longer one is cut. */
const TEXT_MAX = 1_000
const LIST_MAX = 1_000

/** Reads an untrusted JSON document. A field of the wrong type counts as missing. */
export class Fields {
  readonly #document: JsonObject

  constructor(value: Json | undefined) {
    this.#document = isObject(value) ? value : {}
  }

  get whole(): JsonObject {
    return this.#document
  }

  /** Returns the text on one line and without terminal control characters. */
  text(key: string): string | null {
    const value = this.#document[key]
    return typeof value === 'string' && value !== '' ? inOneLine(value, TEXT_MAX) : null
  }

  number(key: string): number | null {
    const value = this.#document[key]
    return typeof value === 'number' && Number.isFinite(value) ? value : null
  }

  flag(key: string): boolean {
    return this.#document[key] === true
  }

  /** Returns `null` if the field is missing or no boolean. */
  optionalFlag(key: string): boolean | null {
    const value = this.#document[key]
    return typeof value === 'boolean' ? value : null
  }

  has(key: string): boolean {
    return isObject(this.#document[key])
  }

  json(key: string): Json | undefined {
    return this.#document[key]
  }

  in(key: string): Fields {
    return new Fields(this.#document[key])
  }

  object(key: string): JsonObject {
    const value = this.#document[key]
    return isObject(value) ? value : {}
  }

  list<T>(key: string, read: (fields: Fields) => T | null): readonly T[] {
    const value = this.#document[key]
    if (!Array.isArray(value)) return []
    return (value as readonly Json[]).slice(0, LIST_MAX).flatMap((one) => read(new Fields(one)) ?? [])
  }

  numbers(key: string): readonly number[] {
    const value = this.#document[key]
    if (!Array.isArray(value)) return []
    return (value as readonly Json[]).slice(0, LIST_MAX).filter((one) => typeof one === 'number')
  }

  texts(key: string): readonly string[] {
    const value = this.#document[key]
    if (!Array.isArray(value)) return []
    return (value as readonly Json[])
      .slice(0, LIST_MAX)
      .flatMap((one) => (typeof one === 'string' ? [inOneLine(one, TEXT_MAX)] : []))
  }
}
