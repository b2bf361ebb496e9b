import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import type { YamlDocument } from './yaml.ts'

/** Names and secrets, in whatever section: they are texts, also where they look like a number. */
const TEXT_KEYS = new Set([
  'name',
  'scope',
  'site',
  'namespace',
  'username',
  'password',
  'keyfile_password',
  'key_password',
  'sslpassword',
  'token',
  'auth',
  'database',
  'krbsrvname',
  'replicatefrom',
  'primary_slot_name',
])

export interface Texts {
  readonly document: JsonObject
  /** Where YAML reads another text than the one that is written: 83 for `0123`. */
  readonly ambiguous: readonly (readonly (string | number)[])[]
}

/**
 * Makes texts of names and secrets that YAML 1.1 takes for something else: `0123` is 83, `12:30` is 750, `1.10` is 1.1 and
 * `yes` is `True`. People who write a password do not mean that, so each such place is told. The reading stays, because
 * Patroni has made the roles of running clusters with it, and its members log in with it.
 */
export function textsIn(document: JsonObject, { writtenAt }: Pick<YamlDocument, 'writtenAt'>): Texts {
  const ambiguous: (readonly (string | number)[])[] = []
  const read = (value: Json, path: readonly (string | number)[]): Json => {
    if (Array.isArray(value)) {
      const items = (value as readonly Json[]).map((item, i) => read(item, [...path, i]))
      return items.some((item, i) => item !== value[i]) ? items : value
    }
    if (typeof value === 'object' && value !== null) return readMapping(value as JsonObject, path)
    if (typeof value === 'string' || value === null || !TEXT_KEYS.has(String(path.at(-1)))) return value
    const text = textForm(value)
    if ((writtenAt(path) ?? text) !== text) ambiguous.push(path)
    return text
  }
  // What holds no such text stays the same object: aliases share it.
  const readMapping = (mapping: JsonObject, path: readonly (string | number)[]): JsonObject => {
    const entries = Object.entries(mapping).map(([key, value]) => [key, read(value, [...path, key])] as const)
    return entries.some(([key, value]) => value !== mapping[key]) ? Object.fromEntries(entries) : mapping
  }
  return { document: readMapping(document, []), ambiguous }
}
