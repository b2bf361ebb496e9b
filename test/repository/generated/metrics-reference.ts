import { METRICS, STATE_VALUES } from '../../../src/api/metrics.ts'
import { code, table } from './markdown.ts'

export function metricsReference(): string {
  const rows = METRICS.map(({ name, type, help }) => [code(name), type, help])
  return `${table(['Metric', 'Type', 'Meaning'], rows)}\n## patroni_postgres_state\n\n${STATE_VALUES.replace('# ', '')}\n`
}
