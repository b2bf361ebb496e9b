import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { sectionAt } from '../document-path.ts'
import { LOCAL_ONLY, STANDBY_CLUSTER_KEYS } from '../dynamic-keys.ts'
import { DYNAMIC, KEYS, keysBelow } from '../keys/all.ts'
import type { Finding } from '../sections/section.ts'
import { unknownKey } from './similar-name.ts'

/** The keys that mean something in one section of the dynamic configuration. */
interface SectionKeys {
  readonly path: readonly string[]
  readonly known: ReadonlySet<string>
  /** Known keys that take effect only in the local file of each member. */
  readonly localOnly: ReadonlySet<string>
  /** An unknown key whose value is a mapping is accepted in this section, because it may configure a replica method. */
  readonly hasMethods?: true
}

const TOP = keysBelow(DYNAMIC)
const POSTGRESQL = [...keysBelow('postgresql'), ...keysBelow(`${DYNAMIC}.postgresql`)]
const SECTIONS: readonly SectionKeys[] = [
  { path: [], known: TOP, localOnly: new Set([...keysBelow('')].filter((key) => !TOP.has(key))) },
  {
    path: ['postgresql'],
    known: new Set(POSTGRESQL.filter((key) => !LOCAL_ONLY.includes(key))),
    localOnly: new Set(LOCAL_ONLY),
    hasMethods: true,
  },
  { path: ['routing'], known: keysBelow(`${DYNAMIC}.routing`), localOnly: new Set() },
  { path: ['partner_site'], known: keysBelow(`${DYNAMIC}.partner_site`), localOnly: new Set() },
  {
    path: ['standby_cluster'],
    known: new Set([...STANDBY_CLUSTER_KEYS, 'rejoined', 'upgraded']),
    localOnly: new Set(),
  },
]

/** Finds the keys of a dynamic document that have no effect in their place, and says where they would have one. */
export function misplacedKeys(document: JsonObject): Finding[] {
  return SECTIONS.flatMap(({ path, known, localOnly, hasMethods }) => {
    const unknownEntries = Object.entries(sectionAt(document, path)).filter(([key]) => !known.has(key))
    return unknownEntries.flatMap(([key, value]): Finding[] => {
      if (localOnly.has(key)) return [{ severity: 'warning', path: [...path, key], message: ONLY_LOCAL }]
      if (hasMethods && isObject(value)) return []
      return [{ severity: 'warning', path: [...path, key], message: rightPlaceHint(key) ?? unknownKey(key, known) }]
    })
  })
}

const ONLY_LOCAL = 'has no effect here: it counts only in the file of each member'

function rightPlaceHint(key: string): string | null {
  const dynamic = KEYS.find(({ path }) => path.startsWith(`${DYNAMIC}.`) && path.endsWith(`.${key}`))
  if (dynamic) return `has no effect here: it counts as ${dynamic.path.slice(DYNAMIC.length + 1)}`
  const ofBootstrap = KEYS.some(({ path }) => path === `bootstrap.${key}`)
  return ofBootstrap ? `has no effect here: it counts as bootstrap.${key} in the file` : null
}
