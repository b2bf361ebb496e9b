/* Reads and builds parts of a configuration document, which is JSON of any shape. */
import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { isTruthy, parseBool, textForm } from '../cluster/text/values.ts'

export function at(document: JsonObject, path: readonly string[]): Json | undefined {
  return path.reduce<Json | undefined>((value, key) => (isObject(value) ? value[key] : undefined), document)
}

/** Returns an empty string if the path has no text. */
export function textAt(document: JsonObject, path: readonly string[]): string {
  const value = at(document, path)
  return isTruthy(value) && !isObject(value) ? textForm(value) : ''
}

export function flagAt(document: JsonObject, path: readonly string[]): boolean {
  return parseBool(at(document, path)) === true
}

/** Returns an empty mapping if the path has none. */
export function sectionAt(document: JsonObject, path: readonly string[]): JsonObject {
  const value = at(document, path)
  return isObject(value) ? value : {}
}

/** The section `bootstrap.dcs` of a local configuration, or `null` if it has none. */
export function bootstrapDcs(local: JsonObject): JsonObject | null {
  const section = at(local, ['bootstrap', 'dcs'])
  return isObject(section) ? section : null
}

/** Builds a document that has only this value. */
export function nested([key = '', ...rest]: readonly string[], value: Json): JsonObject {
  return { [key]: rest.length === 0 ? value : nested(rest, value) }
}

export function onlyKeys(document: JsonObject, keys: readonly string[]): JsonObject {
  return Object.fromEntries(Object.entries(document).filter(([key]) => keys.includes(key)))
}

export function withoutKeys(document: JsonObject, keys: readonly string[]): JsonObject {
  return Object.fromEntries(Object.entries(document).filter(([key]) => !keys.includes(key)))
}
