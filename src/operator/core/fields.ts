import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'

/** What stands at a path in an object of the API; `undefined` where a part of the path is missing. */
export function valueAt(object: Json | undefined, ...path: readonly string[]): Json | undefined {
  return path.reduce<Json | undefined>((part, key) => (isObject(part) ? part[key] : undefined), object)
}

/** Empty where there is no text. */
export function textAt(object: Json | undefined, ...path: readonly string[]): string {
  const value = valueAt(object, ...path)
  return typeof value === 'string' ? value : ''
}

/** Empty where there is no map. */
export function mapAt(object: Json | undefined, ...path: readonly string[]): JsonObject {
  const value = valueAt(object, ...path)
  return isObject(value) ? value : {}
}

/** Empty where there is no list. */
export function listAt(object: Json | undefined, ...path: readonly string[]): readonly Json[] {
  const value = valueAt(object, ...path)
  return Array.isArray(value) ? (value as readonly Json[]) : []
}

/** Its controller has looked at the object as it is now, so its status is of this generation. */
export function isObserved(object: Json): boolean {
  return valueAt(object, 'status', 'observedGeneration') === valueAt(object, 'metadata', 'generation')
}
