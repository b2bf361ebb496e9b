// The documents that `kubectl matriarch ui` sends to its web page, and the functions with which the page parses them.

import * as v from 'valibot'
import type { Json } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { readMember } from '../status/reading/read-state.ts'

const text = s.line(1000, s.nonEmptyText)
const words = s.or(text, '')

/** A cluster of the operator, as `kubectl matriarch ui` lists it. */
export type ManagedCluster = s.Output<typeof ManagedCluster>
export const ManagedCluster = s.lazy(() =>
  s.object({
    name: words,
    /** The resource's `PostgresClusterStatus`. */
    status: words,
    tone: s.or(v.picklist(['good', 'bad', 'unsure']), 'unsure'),
    reason: words,
    /** `PostgreSQL 17, 2 of 3 instances ready, 10Gi` */
    summary: words,
    /** Each pooler has a Service of the same name. */
    poolers: s.listOf(s.object({ name: words })),
    /** The steps from a new manifest to a running cluster. */
    steps: s.listOf(s.object({ text: words, isDone: s.flag })),
    members: s.listOf(s.parsed(s.json, readMember)),
  }),
)

export type Overview = s.Output<typeof Overview>
export const Overview = s.lazy(() =>
  s.object({
    context: s.orNull(text),
    namespace: s.orNull(text),
    clusters: s.listOf(ManagedCluster),
    /** Why the overview lacks the pods. */
    warning: s.orNull(text),
  }),
)

/** The major versions in the operator's image. */
export interface ImageVersions {
  /** The newest comes first. The list is empty if the versions are unknown. */
  readonly versions: readonly string[]
  /** Why the versions are unknown. */
  readonly reason: string
}

export function readImageVersions(document: Json | undefined): ImageVersions {
  const { versions, reason } = s.readFields(s.object({ versions: words, reason: words }), document)
  return { versions: versions.match(/\d+/g) ?? [], reason }
}

export function readKubernetesOverview(document: Json | undefined): Overview {
  return s.readFields(Overview, document)
}
