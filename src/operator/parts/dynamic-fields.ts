import { isObject, type Json } from '../../cluster/text/json.ts'
import { DYNAMIC, keysBelow } from '../../config/keys/all.ts'
import { differingState } from '../../config/stored-state.ts'
import { asMap } from '../core/kinds/field.ts'
import type { Manifest } from '../core/manifest/manifest.ts'

const TOP_LEVEL = keysBelow(DYNAMIC)
const OF_A_SLOT = keysBelow(`${DYNAMIC}.slots.<name>`)
const SECTIONS = new Map([
  ...['routing', 'backup'].map((name) => [name, keysBelow(`${DYNAMIC}.${name}`)] as const),
  ['postgresql', new Set([...keysBelow(`${DYNAMIC}.postgresql`), ...keysBelow('postgresql')])],
])

/** The dynamic configuration accepts any key, so a misspelt one would silently have no effect. This lists it as ignored. */
export function withUnknownDynamicKeys(manifest: Manifest): Manifest {
  const { dynamic } = manifest.spec.patroni
  const { slots } = dynamic
  const unknown = [
    ...differingState(dynamic, {}).map((key) => `spec.patroni.dynamicConfig.${key}`),
    ...unknownKeys('dynamicConfig', dynamic, TOP_LEVEL),
    ...[...SECTIONS].flatMap(([name, known]) =>
      unknownKeys(`dynamicConfig.${name}`, withoutMethods(name, dynamic[name]), known),
    ),
    ...Object.entries(asMap(slots)).flatMap(([name, slot]) => unknownKeys(`slots.${name}`, slot, OF_A_SLOT)),
  ]
  return { ...manifest, ignored: [...manifest.ignored, ...unknown] }
}

function unknownKeys(path: string, section: Json | undefined, known: ReadonlySet<string>): readonly string[] {
  const keys = Object.keys(asMap(section))
  return keys.filter((key) => !known.has(key)).map((key) => `spec.patroni.${path}.${key}`)
}

/** Removes from the section `postgresql` the keys that `create_replica_methods` names. They configure those methods, and so are not unknown keys. */
function withoutMethods(name: string, section: Json | undefined): Json | undefined {
  if (name !== 'postgresql' || !isObject(section)) return section
  const methods = section['create_replica_methods']
  return Object.fromEntries(
    Object.entries(section).filter(([key]) => !(Array.isArray(methods) && methods.includes(key))),
  )
}
