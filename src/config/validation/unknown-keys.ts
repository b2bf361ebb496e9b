import { isObject, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import { sectionAt } from '../document-path.ts'
import { derivedParameterWarning, isEnforced } from '../enforced-parameters.ts'
import { DYNAMIC, keysBelow } from '../keys/all.ts'
import { validCitus } from '../merged-document.ts'
import type { Finding } from '../sections/section.ts'
import { STORE_KINDS } from '../sections/section-store.ts'
import { unknownKey } from './similar-name.ts'

const TOP_LEVEL = keysBelow('')
const DYNAMIC_ONLY = new Set([...keysBelow(DYNAMIC)].filter((key) => key !== 'postgresql'))

/** Sections that have a closed set of keys (spec configuration.md 3). */
const CLOSED = [
  'log',
  'restapi',
  'restapi.authentication',
  'restapi.routers',
  'ctl',
  'ctl.authentication',
  'watchdog',
  'fence',
  'journal',
  'diverged_wal',
  'virtual_ip',
  'citus',
  ...STORE_KINDS,
  'postgresql.authentication',
  'postgresql.authentication.superuser',
  'postgresql.authentication.replication',
  'postgresql.authentication.rewind',
  'postgresql.callbacks',
]

/** The keys of `postgresql`, apart from the mappings of replica methods. The added names are legacy keys, or are copied in by the agent. */
const POSTGRESQL = new Set([
  ...keysBelow('postgresql'),
  'name',
  'scope',
  'retry_timeout',
  'citus',
  'replication',
  'superuser',
  'pg_rewind',
])

/**
 * The known keys of `bootstrap`. `postgresql` is added so that `bootstrap.postgresql` is not reported as belonging at the top level, because the
 * user may equally have meant `bootstrap.dcs.postgresql`.
 */
const BOOTSTRAP = new Set([...keysBelow('bootstrap'), 'postgresql'])

/**
 * Finds the keys of the local configuration that have no effect, because they are misspelled or work only in the dynamic configuration
 * (spec configuration.md 2.3, 16.21). Such keys are kept, and are reported so that a typing error is noticed.
 */
export function unknownKeys(document: JsonObject): KeyFinding[] {
  return [topLevel, closedSections, misplacedSections, citus, postgresql].flatMap((check) => check(document))
}

function topLevel(document: JsonObject): KeyFinding[] {
  return Object.keys(document).flatMap((key) => {
    if (TOP_LEVEL.has(key)) return []
    if (DYNAMIC_ONLY.has(key)) return [misplaced([key])]
    return [finding([key], unknownKey(key, [...TOP_LEVEL, ...DYNAMIC_ONLY]))]
  })
}

function closedSections(document: JsonObject): KeyFinding[] {
  return CLOSED.flatMap((dotted) => {
    const known = keysBelow(dotted)
    const path = dotted.split('.')
    return Object.keys(sectionAt(document, path))
      .filter((key) => !known.has(key))
      .map((key) => finding([...path, key], unknownKey(key, known)))
  })
}

/**
 * Finds top-level sections that were indented into `postgresql` or `bootstrap`. Those two also hold the user's replica and bootstrap methods
 * under any name, so a mapping with a `command` is not reported.
 */
function misplacedSections(document: JsonObject): KeyFinding[] {
  return Object.entries({ postgresql: POSTGRESQL, bootstrap: BOOTSTRAP }).flatMap(([parent, known]) =>
    Object.entries(sectionOf(document, parent))
      .filter(([key, value]) => TOP_LEVEL.has(key) && !known.has(key) && isObject(value) && !('command' in value))
      .map(([key]) => misplaced([parent, key], 'has no effect here: it belongs at the top level of the file')),
  )
}

function citus(document: JsonObject): KeyFinding[] {
  if (!('citus' in document) || validCitus(document['citus'])) return []
  return [finding(['citus'], 'is ignored: it needs an integer group and a string database')]
}

function postgresql(document: JsonObject): KeyFinding[] {
  const section = sectionOf(document, 'postgresql')
  // Enforced parameters are those that the local file cannot set: they come from the dynamic configuration, or the agent derives them.
  const enforced = Object.keys(sectionOf(section, 'parameters')).filter(isEnforced)
  // An unknown key whose value is a mapping may be a replica method, so it is not reported.
  const unknownEntries = Object.entries(section).filter(([key, value]) => !POSTGRESQL.has(key) && !isObject(value))
  return [
    ...unknownEntries.map(([key]) => finding(['postgresql', key], unknownKey(key, POSTGRESQL))),
    ...('use_slots' in section ? [misplaced(['postgresql', 'use_slots'])] : []),
    ...enforced.map((name) =>
      misplaced(['postgresql', 'parameters', name], derivedParameterWarning(name) ?? ONLY_DYNAMIC),
    ),
  ]
}

const ONLY_DYNAMIC = 'has no effect here: it counts only in the dynamic configuration (edit-config)'

/** `isMisplaced`: the key is known, and works elsewhere. */
type KeyFinding = Finding & { readonly isMisplaced?: true }

function misplaced(path: readonly string[], message = ONLY_DYNAMIC): KeyFinding {
  return { ...finding(path, message), isMisplaced: true }
}

function finding(path: readonly string[], message: string): Finding {
  return { severity: 'warning', path, message }
}
