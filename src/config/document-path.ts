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
