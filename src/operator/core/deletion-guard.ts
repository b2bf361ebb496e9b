import type { JsonObject } from '../../cluster/json.ts'
import { textAt, valueAt } from './fields.ts'
import type { Settings } from './settings.ts'

/**
 * The conditions that must still be met before the cluster of a deleted object is removed. The date is that of the deletion, not
 * today's, so a removal that has begun goes on after midnight.
 */
export function deletionAwaits(object: JsonObject, settings: Settings): readonly string[] {
  const annotation = (key: string, expected: string): readonly string[] =>
    key === '' || textAt(object, 'metadata', 'annotations', key) === expected
      ? []
      : [`the annotation ${key} is ${expected}`]
  return [
    ...(valueAt(object, 'spec', 'deletionProtection') ? ['spec.deletionProtection is false'] : []),
    ...annotation(settings.delete_annotation_name_key, textAt(object, 'metadata', 'name')),
    ...annotation(settings.delete_annotation_date_key, textAt(object, 'metadata', 'deletionTimestamp').slice(0, 10)),
  ]
}
