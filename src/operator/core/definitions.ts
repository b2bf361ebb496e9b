import type { JsonObject } from '../../cluster/json.ts'
import { backupDefinitions } from './backups/kinds.ts'
import { clusterDefinition } from './manifest/definition.ts'
import { API_GROUP } from './manifest/manifest.ts'
import { teamDefinition } from './teams/mappings.ts'

/** Of all kinds that the operator reads. */
export function definitions(): readonly JsonObject[] {
  return [clusterDefinition(), ...backupDefinitions(), teamDefinition(), settingsDefinition()]
}

/** The operator checks the values when it starts, and names in its log those that it cannot use. */
function settingsDefinition(): JsonObject {
  const plural = 'operatorconfigurations'
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.${API_GROUP}` },
    spec: {
      group: API_GROUP,
      scope: 'Namespaced',
      names: { kind: 'OperatorConfiguration', plural, shortNames: ['opconfig'] },
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  }
}
