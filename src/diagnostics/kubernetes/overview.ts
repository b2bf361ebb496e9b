// The documents that `kubectl matriarch ui` sends to its web page, and the functions with which the page parses them.

import type { Json } from '../../cluster/text/json.ts'
import { Fields } from '../status/reading/fields.ts'
import { readMember } from '../status/reading/read-state.ts'
import type { MemberState } from '../status/state.ts'

/** A cluster of the operator, as `kubectl matriarch ui` lists it. */
export interface ManagedCluster {
  readonly name: string
  /** The resource's `PostgresClusterStatus`. */
  readonly status: string
  readonly tone: 'good' | 'bad' | 'unsure'
  readonly reason: string
  /** `PostgreSQL 17, 2 of 3 instances ready, 10Gi` */
  readonly summary: string
  /** Each pooler has a Service of the same name. */
  readonly poolers: readonly { readonly name: string }[]
  /** The steps from a new manifest to a running cluster. */
  readonly steps: readonly { readonly text: string; readonly isDone: boolean }[]
  readonly members: readonly MemberState[]
}

export interface Overview {
  readonly context: string | null
  readonly namespace: string | null
  readonly clusters: readonly ManagedCluster[]
  /** Why the overview lacks the pods. */
  readonly warning: string | null
}

/** The major versions in the operator's image. */
export interface ImageVersions {
  /** The newest comes first. The list is empty if the versions are unknown. */
  readonly versions: readonly string[]
  /** Why the versions are unknown. */
  readonly reason: string
}

export function readImageVersions(document: Json | undefined): ImageVersions {
  const all = new Fields(document)
  return { versions: all.text('versions')?.match(/\d+/g) ?? [], reason: all.text('reason') ?? '' }
}

export function readKubernetesOverview(document: Json | undefined): Overview {
  const all = new Fields(document)
  const clusters = all.list(
    'clusters',
    (one): ManagedCluster => ({
      name: one.text('name') ?? '',
      status: one.text('status') ?? '',
      tone: (['good', 'bad'] as const).find((tone) => tone === one.text('tone')) ?? 'unsure',
      reason: one.text('reason') ?? '',
      summary: one.text('summary') ?? '',
      poolers: one.list('poolers', (pooler) => ({ name: pooler.text('name') ?? '' })),
      steps: one.list('steps', (step) => ({ text: step.text('text') ?? '', isDone: step.flag('isDone') })),
      members: one.list('members', ({ whole }) => readMember(whole)),
    }),
  )
  return { context: all.text('context'), namespace: all.text('namespace'), clusters, warning: all.text('warning') }
}
