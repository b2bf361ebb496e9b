import { METRICS, STATE_VALUES } from '../../../src/api/monitoring/metrics.ts'
import { OPERATOR_METRICS } from '../../../src/operator/core/metrics.ts'
import { code, table } from './markdown.ts'

export function metricsReference(): string {
  const listed = (metrics: readonly Readonly<Record<'name' | 'type' | 'help', string>>[]): string =>
    table(
      ['Metric', 'Type', 'Meaning'],
      metrics.map(({ name, type, help }) => [code(name), type, help]),
    )
  return [
    listed(METRICS),
    `## patroni_postgres_state\n\n${STATE_VALUES.replace('# ', '')}\n`,
    "## The operator's metrics\n\nThe [operator](operator.md#install-the-operator-and-a-first-cluster) serves these, without `scope` and `name`.\n",
    listed(OPERATOR_METRICS),
  ].join('\n')
}
