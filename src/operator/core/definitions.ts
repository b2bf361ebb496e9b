import type { JsonObject } from '../../cluster/json.ts'
import { backupDefinitions } from './backups/kinds.ts'
import { clusterDefinition } from './manifest/definition.ts'

/** Of all kinds that the operator watches. */
export function definitions(): readonly JsonObject[] {
  return [clusterDefinition(), ...backupDefinitions()]
}
