import type { JsonObject } from '../../cluster/text/json.ts'
import { API_GROUP } from './manifest/manifest.ts'

/** The CRD of a namespaced kind without subresources or printer columns. */
export function plainDefinition(names: JsonObject & { readonly plural: string }, root: JsonObject): JsonObject {
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${names.plural}.${API_GROUP}` },
    spec: {
      group: API_GROUP,
      scope: 'Namespaced',
      names,
      versions: [{ name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: root } }],
    },
  }
}
