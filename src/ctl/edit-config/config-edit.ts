/*
 * Applies the options of `matriarchctl edit-config` to the dynamic configuration. A value of null removes its key.
 */
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { mergePatch } from '../../config/merge.ts'
import { choiceAfterPatch } from '../../config/replication-choice.ts'
import { isState, patchedConfig, replacedConfig, withStoredState } from '../../config/stored-state.ts'
import { parseYaml } from '../../config/yaml/yaml.ts'
import { CtlError } from '../errors.ts'

/** The names of PostgreSQL parameters may contain dots, so below this path the rest of a name is one key. */
const PARAMETERS = ['postgresql', 'parameters']

/**
 * Reads a YAML document that has to be a mapping.
 * @param origin names the text in error messages
 * @throws {CtlError}
 */
export function parseMapping(text: string, origin: string): JsonObject {
  const parsed = parseYaml(text)
  if (parsed.kind === 'error') {
    const place = parsed.line === null ? '' : ` in line ${parsed.line}`
    throw new CtlError(`${origin} is not valid YAML${place}: ${parsed.message}`)
  }
  if (!isObject(parsed.value)) throw new CtlError(`${origin} has to be a mapping (key: value), nothing was changed`)
  return parsed.value
}

/** What the options of edit-config ask for, in the order in which they are applied (spec ctl.md 8.8). */
export interface ConfigChanges {
  readonly replace: JsonObject | null
  readonly apply: JsonObject | null
  /** The `KEY=VALUE` pairs of `--set`, followed by those of `--pg` with the prefix `postgresql.parameters.`. */
  readonly pairs: readonly string[]
}

export function changedConfig(before: JsonObject, { replace, apply, pairs }: ConfigChanges): JsonObject {
  const replaced = replace ? replacedConfig(before, choiceAfterPatch({}, replace, mergePatch({}, replace))) : before
  const applied = apply ? patchedConfig(replaced, apply) : replaced
  return pairs.reduce(withPair, applied)
}

/** @throws {CtlError} */
function withPair(document: JsonObject, pair: string): JsonObject {
  const at = pair.indexOf('=')
  if (at < 0) throw new CtlError(`Invalid parameter setting ${pair}`)
  const value = parseYaml(pair.slice(at + 1))
  if (value.kind === 'error') throw new CtlError(`Invalid parameter setting ${pair}: ${value.message}`)
  const path = keyPath(pair.slice(0, at).trim())
  const changed = choiceAfterPatch(
    document,
    { [path.join('.')]: value.value },
    withValue(document, path, value.value) ?? {},
  )
  return isState(path) ? changed : withStoredState(document, changed)
}

/** Splits a dotted key into its path. Below `postgresql.parameters` the rest of the name stays one key. */
function keyPath(key: string): string[] {
  const parts = key.split('.')
  const below = PARAMETERS.length
  const isParameter = parts.length > below && PARAMETERS.every((name, i) => parts[i] === name)
  return isParameter ? [...PARAMETERS, parts.slice(below).join('.')] : parts
}

/**
 * Returns `target` with the value at that path set, or removed if it is `null`.
 * @returns `undefined` if the mapping ends up empty, so that the caller removes it too
 */
function withValue(
  target: Json | undefined,
  [key = '', ...rest]: readonly string[],
  value: Json,
): JsonObject | undefined {
  const { [key]: old, ...others } = isObject(target) ? target : {}
  const inner = rest.length > 0 ? withValue(old, rest, value) : (value ?? undefined)
  if (inner === undefined) return Object.keys(others).length > 0 ? others : undefined
  // A key that exists keeps its place.
  return isObject(target) && key in target ? { ...target, [key]: inner } : { ...others, [key]: inner }
}

/** Equality of documents; the order of keys does not matter. */
export function isSameValue(one: Json | undefined, other: Json | undefined): boolean {
  if (Array.isArray(one) && Array.isArray(other))
    return one.length === other.length && one.every((item: Json, i) => isSameValue(item, other[i] as Json))
  if (!isObject(one) || !isObject(other)) return one === other
  const keys = Object.keys(one)
  if (keys.length !== Object.keys(other).length) return false
  return keys.every((key) => Object.hasOwn(other, key) && isSameValue(one[key], other[key]))
}
