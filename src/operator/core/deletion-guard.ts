/*
 * Protects a cluster from a mistaken `kubectl delete`. With `spec.deletionProtection`, or if the operator's settings demand confirming annotations,
 * the finalizer keeps the deleted object and its cluster running until those conditions are met.
 */

import { annotationOf, type Cluster, nameOf } from './kubernetes.ts'
import type { Settings } from './settings.ts'

/**
 * The conditions that must still be met before the cluster of a deleted object is removed. A date annotation is compared with the day of the
 * deletion, not with today, so a removal that has begun goes on after midnight.
 */
export function unmetDeletionConditions(object: Cluster, settings: Settings): readonly string[] {
  const annotation = (key: string, expected: string): readonly string[] =>
    key === '' || annotationOf(object, key) === expected ? [] : [`the annotation ${key} is ${expected}`]
  return [
    ...protections(object).map((key) => `spec.${key} is false`),
    ...annotation(settings.delete_annotation_name_key, nameOf(object)),
    ...annotation(settings.delete_annotation_date_key, (object.metadata?.deletionTimestamp ?? '').slice(0, 10)),
  ]
}

/** Tells whether a deletion can be held back. Such a cluster needs the finalizer, and Kubernetes must not garbage-collect its objects. */
export function isGuarded(object: Cluster, settings: Settings): boolean {
  return (
    protections(object).length > 0 || settings.delete_annotation_name_key + settings.delete_annotation_date_key !== ''
  )
}

/** Lists the fields of the spec that turn on deletion protection. A misspelt `deletionProtection` counts too, because the author relies on it. */
function protections(object: Cluster): readonly string[] {
  return Object.entries(object.spec ?? {}).flatMap(([key, isOn]) =>
    isOn && /^(enable)?del\w*prot/i.test(key) ? key : [],
  )
}
