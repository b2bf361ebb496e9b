import type { KeyProblem } from '../../../cluster/reports/problem.ts'
import { isObject, type Json, type JsonObject } from '../../../cluster/text/json.ts'
import { shortForm } from '../../../cluster/text/values.ts'

/** Describes one invalid field. `key` is its path, such as `spec.volume.size`. */
export type FieldProblem = Pick<KeyProblem, 'key' | 'message'>

/** Prints a value such as `true` or `5` as it is written in YAML. */
export function plainText(value: Json): string {
  return typeof value === 'string' ? value : JSON.stringify(value)
}

/** These are the forms of Kubernetes quantities that the CRD accepts. */
export const MEMORY = /^(\d+(e\d+)?|\d+(\.\d+)?(e\d+)?[EPTGMK]i?)$/
export const CPU = /^(\d+m|\d+(\.\d{1,3})?)$/

/** Reads the fields of an object one by one. It collects each invalid value with its key, and treats that field as unset. */
export class FieldReader {
  readonly problems: FieldProblem[]
  readonly #object: JsonObject
  readonly #path: string
  /** The keys that the parser has asked for. `#parts` has the readers of the nested maps. `unread` needs both. */
  readonly #known = new Set<string>()
  readonly #parts: FieldReader[] = []

  constructor(object: JsonObject, path: string, problems: FieldProblem[] = []) {
    this.#object = object
    this.#path = path
    this.problems = problems
  }

  /** Such as `spec.volume`. */
  get path(): string {
    return this.#path
  }

  /** Returns the value unchecked, for fields that the API server validates itself. */
  any(key: string): Json | undefined {
    this.#known.add(key)
    return this.#object[key] ?? undefined
  }

  /** Returns a string that matches `form`. A number counts as its text. */
  text(key: string, form?: RegExp, expected = 'a text'): string | undefined {
    return this.#expect(key, expected, (value) => {
      const text = typeof value === 'number' ? String(value) : value
      return typeof text === 'string' && (form === undefined || form.test(text)) ? text : undefined
    })
  }

  number(key: string, min = 0, max = Number.MAX_SAFE_INTEGER): number | undefined {
    const expected =
      max === Number.MAX_SAFE_INTEGER ? `a whole number from ${min}` : `a whole number from ${min} to ${max}`
    return this.#expect(key, expected, (value) =>
      typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max ? value : undefined,
    )
  }

  flag(key: string): boolean | undefined {
    return this.#expect(key, 'true or false', (value) => (typeof value === 'boolean' ? value : undefined))
  }

  texts(key: string): readonly string[] | undefined {
    return this.#expect(key, 'a list of texts', (value) =>
      Array.isArray(value) && value.every((item) => typeof item === 'string')
        ? (value as readonly string[])
        : undefined,
    )
  }

  /** A map of texts; numbers and booleans are taken as they are written. */
  textMap(key: string): Readonly<Record<string, string>> | undefined {
    return this.#expect(key, 'a map of texts', (value) => {
      if (!isObject(value)) return undefined
      const entries = Object.entries(value)
      if (entries.some(([, item]) => item === null || typeof item === 'object')) return undefined
      return Object.fromEntries(entries.map(([name, item]) => [name, plainText(item)]))
    })
  }

  list(key: string): readonly Json[] | undefined {
    return this.#expect(key, 'a list', (value) => (Array.isArray(value) ? (value as readonly Json[]) : undefined))
  }

  map(key: string): JsonObject | undefined {
    return this.#expect(key, 'a map', (value) => (isObject(value) ? value : undefined))
  }

  /** Returns a reader for the map at `key`, or for an empty map if there is none. */
  part(key: string): FieldReader {
    const part = new FieldReader(this.map(key) ?? {}, `${this.#path}.${key}`, this.problems)
    this.#parts.push(part)
    return part
  }

  /** Returns the maps in the list at `key`. If `known` is given, any other key in them is listed by `unread`. */
  maps(key: string, known?: readonly string[]): readonly JsonObject[] {
    const list = this.list(key) ?? []
    if (!list.every(isObject)) this.addProblem(key, 'has an entry that is not a map')
    const maps = list.filter(isObject)
    for (const [index, map] of known ? maps.entries() : []) {
      const part = new FieldReader(map, `${this.#path}.${key}[${index}]`, this.problems)
      for (const name of known ?? []) part.any(name)
      this.#parts.push(part)
    }
    return maps
  }

  /** A reader for each map in the list at `key`. */
  parts(key: string): readonly FieldReader[] {
    const parts = this.maps(key).map(
      (map, index) => new FieldReader(map, `${this.#path}.${key}[${index}]`, this.problems),
    )
    this.#parts.push(...parts)
    return parts
  }

  has(key: string): boolean {
    return this.any(key) !== undefined
  }

  /** Records a problem once. An empty `key` stands for this object itself. */
  addProblem(key: string, message: string): void {
    const path = key === '' ? this.#path : `${this.#path}.${key}`
    const isKnown = this.problems.some((one) => one.key === path && one.message === message)
    if (!isKnown) this.problems.push({ key: path, message })
  }

  /** Lists the paths of the fields that the parser has not read, which are the unknown ones. */
  unread(): readonly string[] {
    const own = Object.keys(this.#object).filter((key) => !this.#known.has(key))
    return [...own.map((key) => `${this.#path}.${key}`), ...this.#parts.flatMap((part) => part.unread())]
  }

  /** Reads one field with `read`, which returns `undefined` for an invalid value. A missing field and a `null` are unset, and no problem. */
  #expect<T>(key: string, expected: string, read: (value: Json) => T | undefined): T | undefined {
    const value = this.any(key)
    if (value === undefined) return undefined
    const understood = read(value)
    if (understood === undefined) this.addProblem(key, `is ${shortForm(value)}: expected ${expected}`)
    return understood
  }
}
