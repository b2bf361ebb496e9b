/*
 * Adjusts a configuration that was written for Spilo, Zalando's PostgreSQL image, to this image: it adds defaults on request, and drops preloaded
 * libraries that are not installed.
 */
import { isObject, type Json, type JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import type { ImageFacts } from './facts.ts'
import type { Variables } from './variables.ts'

/** These are Spilo's monitoring libraries. They hold no data, so a server can run without them. */
const DISPENSABLE = ['bg_mon', 'pg_auth_mon', 'pg_mon']

const section = (parent: Json | undefined, key: string): JsonObject => {
  const value = isObject(parent) ? parent[key] : undefined
  return isObject(value) ? value : {}
}

/** With `ADD_IMAGE_DEFAULTS`, the user's initdb options add to the image's instead of replacing them. */
export function withImageDefaults(user: JsonObject, variables: Variables, imageInitdb: readonly Json[]): JsonObject {
  if (!variables.flag('ADD_IMAGE_DEFAULTS')) return user
  const bootstrap = section(user, 'bootstrap')
  const given: readonly Json[] = Array.isArray(bootstrap['initdb']) ? bootstrap['initdb'] : []
  const nameOf = (option: Json): string => (isObject(option) ? (Object.keys(option)[0] ?? '') : textForm(option))
  const isOff = (option: Json): boolean =>
    isObject(option) && textForm(option['data-checksums']).toLowerCase() === 'false'
  const named = new Set(given.map((option) => nameOf(option).replace(/^no-/, '')))
  // initdb takes the locale from LC_ALL if no option names one.
  if (variables.text('INITDB_LOCALE') === null && (variables.text('LC_ALL') ?? 'C.UTF-8') !== 'C.UTF-8')
    named.add('locale')
  if (named.has('locale')) named.add('encoding')
  const initdb = [
    ...imageInitdb.filter((option) => !named.has(nameOf(option))),
    ...given.map((option) => (isOff(option) ? 'no-data-checksums' : option)),
  ]
  return { ...user, bootstrap: { ...bootstrap, initdb } }
}

/** Does not preload those of Spilo's monitoring libraries that the image lacks, because PostgreSQL would not start. A note names them. */
export function withoutSpiloLibraries(
  whole: JsonObject,
  { libraries }: ImageFacts,
  major: string,
): { readonly document: JsonObject; readonly note: string | null } {
  const postgresql = section(whole, 'postgresql')
  const parameters = section(postgresql, 'parameters')
  const wanted = textForm(parameters['shared_preload_libraries'])
    .split(',')
    .map((name) => name.trim())
  const absent = wanted.filter((name) => DISPENSABLE.includes(name) && !libraries[major]?.includes(name))
  if (absent.length === 0) return { document: whole, note: null }
  const shared_preload_libraries = wanted.filter((name) => !absent.includes(name)).join(',')
  return {
    document: { ...whole, postgresql: { ...postgresql, parameters: { ...parameters, shared_preload_libraries } } },
    note: `shared_preload_libraries: this image has no ${absent.join(', ')}; PostgreSQL starts without`,
  }
}
