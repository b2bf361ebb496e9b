import { VERSION } from '../../cluster/version.ts'
import { CLUSTER_WORDS } from './cluster-word.ts'
import type { Texts } from './kinds/parts.ts'

/** The metrics need this part of a cluster's status. */
export interface ClusterSummary {
  readonly namespace: string
  readonly name: string
  /** It is empty if the cluster has none yet. */
  readonly clusterStatus: string
  /** Conditions that are `Unknown` are left out. */
  readonly conditions: readonly (readonly [type: string, holds: boolean])[]
}

export interface OperatorFacts {
  readonly holdsLease: boolean
  readonly clusters: readonly ClusterSummary[]
  readonly reconciles: number
  readonly reconcileMs: number
  readonly reconcileErrors: number
  /** The key is the kind that could not be listed. */
  readonly listFailures: ReadonlyMap<string, number>
  readonly residentBytes: number
  readonly cpuMs: number
}

type Sample = readonly [labels: Texts, value: number]

interface Metric {
  readonly name: string
  readonly type: 'gauge' | 'counter'
  readonly help: string
  readonly value: (facts: OperatorFacts) => number | readonly Sample[]
}

export const OPERATOR_METRICS: readonly Metric[] = [
  {
    name: 'matriarch_operator_info',
    type: 'gauge',
    help: 'Always 1. The label `version` has the version of the operator.',
    value: () => [[{ version: VERSION }, 1]],
  },
  {
    name: 'matriarch_operator_leader',
    type: 'gauge',
    help: '1 if this operator holds the Lease and reconciles clusters, 0 while it stands by.',
    value: ({ holdsLease }) => Number(holdsLease),
  },
  {
    name: 'matriarch_operator_clusters',
    type: 'gauge',
    help: 'Clusters by `status`. One that has no status yet counts as Creating.',
    value: ({ holdsLease, clusters }) =>
      (holdsLease ? CLUSTER_WORDS : []).map((status) => [
        { status },
        clusters.filter(({ clusterStatus }) => (clusterStatus || 'Creating') === status).length,
      ]),
  },
  {
    name: 'matriarch_operator_cluster_condition',
    type: 'gauge',
    help: '1 if a `condition` of a `cluster` in a `namespace` is True, 0 if it is False.',
    value: ({ clusters }) =>
      clusters.flatMap(({ namespace, name, conditions }) =>
        conditions.map(([condition, holds]): Sample => [{ namespace, cluster: name, condition }, Number(holds)]),
      ),
  },
  {
    name: 'matriarch_operator_reconciles_total',
    type: 'counter',
    help: 'Finished reconciles of clusters.',
    value: ({ reconciles }) => reconciles,
  },
  {
    name: 'matriarch_operator_reconcile_seconds_total',
    type: 'counter',
    help: 'How long these reconciles took together.',
    value: ({ reconcileMs }) => reconcileMs / 1000,
  },
  {
    name: 'matriarch_operator_reconcile_errors_total',
    type: 'counter',
    help: 'Reconciles that ended with an error which only the log names. Other failures make the condition Reconciled false.',
    value: ({ reconcileErrors }) => reconcileErrors,
  },
  {
    name: 'matriarch_operator_list_failures_total',
    type: 'counter',
    help: 'Failed attempts to list a watched `kind`, for example without its CRD or the RBAC.',
    value: ({ listFailures }) => [...listFailures].map(([kind, count]) => [{ kind }, count]),
  },
  {
    name: 'process_resident_memory_bytes',
    type: 'gauge',
    help: 'Resident memory of the operator.',
    value: ({ residentBytes }) => residentBytes,
  },
  {
    name: 'process_cpu_seconds_total',
    type: 'counter',
    help: 'CPU time of the operator.',
    value: ({ cpuMs }) => cpuMs / 1000,
  },
]

/** Prints the metrics in Prometheus' text format. */
export function operatorMetricsText(facts: OperatorFacts): string {
  return OPERATOR_METRICS.map(({ name, type, help, value }) => {
    const found = value(facts)
    const lines =
      typeof found === 'number'
        ? [`${name} ${found}\n`]
        : found.map(([labels, number]) => `${name}{${labelsText(labels)}} ${number}\n`)
    return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`
  }).join('')
}

function labelsText(labels: Sample[0]): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}="${value.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')}"`)
    .join(',')
}
