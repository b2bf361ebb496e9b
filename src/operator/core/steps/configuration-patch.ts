import { isObject, type Json, type JsonObject } from '../../../cluster/text/json.ts'
import { asMap } from '../kinds/field.ts'

/** Paths of the values that the operator has set, as JSON texts of lists of keys: `["postgresql","parameters","work_mem"]`. */
export type ManagedPaths = readonly string[]

/**
 * Computes the patch for the dynamic configuration. It touches only what the manifest says or said before, so a value that a DBA set with
 * `edit-config` and that the manifest never named stays.
 * @returns `null` if nothing has to change
 */
export function configurationPatch(current: JsonObject, wanted: JsonObject, managed: ManagedPaths): JsonObject | null {
  const wantedPaths = managedPaths(wanted)
  const removed = managed
    .filter((path) => !wantedPaths.includes(path))
    .map((path) => JSON.parse(path) as readonly string[])
  const deletions = removed
    .flatMap((path) => pathsToDelete(path, wanted))
    .filter((path) => settingAt(current, path) !== undefined)
  const changed = wantedPaths
    .map((path) => JSON.parse(path) as readonly string[])
    .filter((path) => !isSame(settingAt(current, path), settingAt(wanted, path)))
  if (deletions.length === 0 && changed.length === 0) return null
  let patch: JsonObject = {}
  for (const path of deletions) patch = withValue(patch, path, null)
  for (const path of changed) patch = withValue(patch, path, settingAt(wanted, path) ?? null)
  return patch
}

/** A slot is removed as a whole. If only its values were removed, it would be a physical slot that holds WAL for ever. */
function pathsToDelete(path: readonly string[], wanted: JsonObject): readonly (readonly string[])[] {
  const slot = path.slice(0, 2)
  if (isSlot(slot) && settingAt(wanted, slot) === undefined) return [slot]
  return settingAt(wanted, path) === undefined ? [path] : []
}

function isSlot(path: readonly string[]): boolean {
  return path.length === 2 && ['slots', 'permanent_slots', 'permanent_replication_slots'].includes(path[0] ?? '')
}

/** Lists the path of every value that is not a map, and of every slot without values. */
export function managedPaths(wanted: JsonObject): ManagedPaths {
  const paths = (value: Json, path: readonly string[]): readonly string[] =>
    isObject(value) && !(isSlot(path) && Object.keys(value).length === 0)
      ? Object.entries(value).flatMap(([key, item]) => paths(item, [...path, key]))
      : [JSON.stringify(path)]
  return paths(wanted, [])
}

/** The string `"100"` in a manifest equals the number `100` in the dynamic configuration. */
function isSame(a: Json | undefined, b: Json | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  // A slot without values only has to be there.
  if (isObject(a) && isObject(b)) return true
  return typeof a === 'object' || typeof b === 'object'
    ? JSON.stringify(a) === JSON.stringify(b)
    : String(a) === String(b)
}

function withValue(document: JsonObject, path: readonly string[], value: Json): JsonObject {
  const [key = '', ...rest] = path
  const inner = document[key]
  return { ...document, [key]: rest.length === 0 ? value : withValue(isObject(inner) ? inner : {}, rest, value) }
}

/** Looks into the dynamic configuration, which may hold anything. */
export function settingAt(configuration: Json | undefined, path: readonly string[]): Json | undefined {
  return path.reduce((part, key) => asMap(part)[key], configuration)
}
