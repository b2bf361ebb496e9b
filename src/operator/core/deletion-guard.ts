/*
 * Protects a cluster from a mistaken `kubectl delete`. With `spec.deletionProtection`, or if the operator's settings demand confirming annotations,
 * the finalizer keeps the deleted object and its cluster running until those conditions are met.
 */
import type { JsonObject } from '../../cluster/text/json.ts'
import { mapAt, textAt } from './fields.ts'
import type { Settings } from './settings.ts'

/**
 * The conditions that must still be met before the cluster of a deleted object is removed. A date annotation is compared with the day of the
 * deletion, not with today, so a removal that has begun goes on after midnight.
 */
export function unmetDeletionConditions(object: JsonObject, settings: Settings): readonly string[] {
  const annotation = (key: string, expected: string): readonly string[] =>
    key === '' || textAt(object, 'metadata', 'annotations', key) === expected
      ? []
      : [`the annotation ${key} is ${expected}`]
  return [
    ...protections(object).map((key) => `spec.${key} is false`),
    ...annotation(settings.delete_annotation_name_key, textAt(object, 'metadata', 'name')),
    ...annotation(settings.delete_annotation_date_key, textAt(object, 'metadata', 'deletionTimestamp').slice(0, 10)),
  ]
}

/** Tells whether a deletion can be held back. Such a cluster needs the finalizer, and Kubernetes must not garbage-collect its objects. */
export function isGuarded(object: JsonObject, settings: Settings): boolean {
  return (
    protections(object).length > 0 || settings.delete_annotation_name_key + settings.delete_annotation_date_key !== ''
  )
}

/** Lists the fields of the spec that turn on deletion protection. A misspelt `deletionProtection` counts too, because the author relies on it. */
function protections(object: JsonObject): readonly string[] {
  const spec = mapAt(object, 'spec')
  return Object.keys(spec).filter((key) => /^(enable)?del\w*prot/i.test(key) && spec[key])
}
