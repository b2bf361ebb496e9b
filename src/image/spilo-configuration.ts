/*
 * Takes a configuration that was written for Spilo, Zalando's PostgreSQL image: merges it as Spilo does, adds defaults on request, drops preloaded
 * libraries that are not installed, and refuses programs that this image lacks.
 */
import { isObject, type Json, type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import type { ImageFacts } from './container.ts'
import type { Variables } from './variables.ts'

/** These are Spilo's monitoring libraries. They hold no data, so a server can run without them. */
const DISPENSABLE = ['bg_mon', 'pg_auth_mon', 'pg_mon']

/** With `ADD_IMAGE_DEFAULTS`, the user's initdb options add to the image's instead of replacing them. */
export function withImageDefaults(user: JsonObject, variables: Variables, imageInitdb: readonly Json[]): JsonObject {
  if (!variables.flag('ADD_IMAGE_DEFAULTS')) return user
  const bootstrap = sectionOf(user, 'bootstrap')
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
  document: JsonObject,
  { libraries }: ImageFacts,
  major: string,
): { readonly document: JsonObject; readonly note: string | null } {
  const postgresql = sectionOf(document, 'postgresql')
  const parameters = sectionOf(postgresql, 'parameters')
  const wanted = textForm(parameters['shared_preload_libraries'])
    .split(',')
    .map((name) => name.trim())
  const absent = wanted.filter((name) => DISPENSABLE.includes(name) && !libraries[major]?.includes(name))
  if (absent.length === 0) return { document, note: null }
  const shared_preload_libraries = wanted.filter((name) => !absent.includes(name)).join(',')
  return {
    document: { ...document, postgresql: { ...postgresql, parameters: { ...parameters, shared_preload_libraries } } },
    note: `shared_preload_libraries: this image has no ${absent.join(', ')}; PostgreSQL starts without`,
  }
}

/** Merges as Spilo's users expect: mappings merge by key, a list replaces the whole list, and null leaves what is there. */
export function mergeAsSpilo(base: JsonObject, over: JsonObject): JsonObject {
  const entries = Object.entries(over).flatMap(([key, value]): [string, Json][] => {
    const before = base[key]
    if (value === null && before !== undefined) return []
    return [[key, isObject(value) && isObject(before) ? mergeAsSpilo(before, value) : value]]
  })
  return { ...base, ...Object.fromEntries(entries) }
}

/**
 * Matches the programs of Spilo that this image lacks: WAL-E, and the files in /scripts other than restore_command.sh. An image without WAL-G lacks
 * that script and `wal-g` too. The directory `wal-e.d` does not count. A setting that calls such a program is refused, because an `archive_command`
 * that always fails would fill the volume with WAL.
 */
const MISSING_PROGRAMS = /(\bwal-e(?!\.d)|(?<![\w.-])\/scripts\/(?!restore_command\.sh)\w[\w.-]*)/
const MISSING_WITHOUT_WALG = /(\bwal-[eg](?!\.d)|(?<![\w.-])\/scripts\/\w[\w.-]*)/

/** Returns one error for each command or callback in the configuration that calls such a program. */
export function missingPrograms(value: Json, facts: ImageFacts, path = ''): readonly string[] {
  if (isObject(value) || Array.isArray(value))
    return Object.entries(value).flatMap(([name, inner]) =>
      missingPrograms(inner, facts, path === '' ? name : `${path}.${name}`),
    )
  const missing = facts.hasWalG ? MISSING_PROGRAMS : MISSING_WITHOUT_WALG
  const found = /(command|post_init|post_bootstrap|callbacks\.\w+)$/.test(path) && missing.exec(textForm(value))
  return found ? [`SPILO_CONFIGURATION: ${path}: this image has no ${found[1]}; leave the setting out`] : []
}
