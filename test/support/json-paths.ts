import { isObject, type Json, type JsonObject } from '../../src/cluster/text/json.ts'

/** Returns the value at a path in a document that a test examines, or `undefined` if a part of the path is missing. */
export function valueAt(object: Json | undefined, ...path: readonly string[]): Json | undefined {
  return path.reduce<Json | undefined>((part, key) => (isObject(part) ? part[key] : undefined), object)
}

/** Returns an empty string if the value is missing or no string. */
export function textAt(object: Json | undefined, ...path: readonly string[]): string {
  const value = valueAt(object, ...path)
  return typeof value === 'string' ? value : ''
}

/** Returns an empty map if the value is missing or no map. */
export function mapAt(object: Json | undefined, ...path: readonly string[]): JsonObject {
  const value = valueAt(object, ...path)
  return isObject(value) ? value : {}
}

/** Returns an empty list if the value is missing or no list. */
export function listAt(object: Json | undefined, ...path: readonly string[]): readonly Json[] {
  const value = valueAt(object, ...path)
  return Array.isArray(value) ? (value as readonly Json[]) : []
}
