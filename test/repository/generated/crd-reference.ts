import { definitions } from '../../../src/operator/core/kinds/definitions.ts'
import { DEFAULT_SETTINGS } from '../../../src/operator/core/settings.ts'
import { code, table } from './markdown.ts'
import { fieldTable, type Schema } from './schema-fields.ts'

interface Crd {
  readonly group: string
  readonly names: { readonly kind: string; readonly shortNames: readonly string[] }
  readonly versions: readonly { readonly name: string; readonly schema: { readonly openAPIV3Schema: Schema } }[]
}

export function crdReference(): string {
  return definitions()
    .map((definition) => definition['spec'] as unknown as Crd)
    .flatMap(({ group, names, versions }) => [
      `## ${names.kind}\n`,
      ...versions.flatMap(({ name, schema }) => [
        `${code(`apiVersion: ${group}/${name}`)}, short name ${names.shortNames.map(code).join(', ')}.\n`,
        names.kind === 'OperatorConfiguration' ? settingsTable() : fieldTable(schema.openAPIV3Schema),
      ]),
    ])
    .join('\n')
}

/** Lists the operator's settings from their defaults. Their CRD has no schema to list them from, because the operator validates them itself. */
function settingsTable(): string {
  const rows = Object.entries(DEFAULT_SETTINGS).map(([name, value]) => [code(name), code(JSON.stringify(value))])
  return table(['Setting', 'Default'], rows)
}
