import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import type { YamlDocument } from './yaml.ts'

/** The values of these keys are names or secrets in any section. They are texts even if they look like numbers. */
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
  /** The paths at which YAML reads something other than what is written, such as 83 for `0123`. */
  readonly ambiguous: readonly (readonly (string | number)[])[]
}

/**
 * Converts names and secrets to text where YAML 1.1 reads another type: `0123` is 83, `12:30` is 750, `1.10` is 1.1 and `yes` is `True`. A user who
 * writes a password does not mean that, so each such place is reported. The text is still that of the value which YAML reads, such as "83". Patroni
 * has created the roles of existing clusters with that password, and its members log in with it.
 */
export function withNamesAsText(document: JsonObject, { writtenAt }: Pick<YamlDocument, 'writtenAt'>): Texts {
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
  // An unchanged mapping stays the same object, because aliases share it.
  const readMapping = (mapping: JsonObject, path: readonly (string | number)[]): JsonObject => {
    const entries = Object.entries(mapping).map(([key, value]) => [key, read(value, [...path, key])] as const)
    return entries.some(([key, value]) => value !== mapping[key]) ? Object.fromEntries(entries) : mapping
  }
  return { document: readMapping(document, []), ambiguous }
}
