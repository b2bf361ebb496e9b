import assert from 'node:assert/strict'
import { basename } from 'node:path'
import { CLUSTERS, type ClusterObject, SETTLE_MS } from '../../test/harness/operator/managed-cluster.ts'
import { kubectl } from '../../test/harness/operator/operator-lab.ts'
import { until } from '../../test/harness/wait.ts'
import { withBareApi } from './bare-api.ts'
import type { Say } from './campaign.ts'

/** Each manifest has to be accepted, and the API server has to take all objects that the operator makes of it. */
export function manifests(files: readonly string[], say: Say): Promise<void> {
  return withBareApi(async (api) => {
    const words: string[] = []
    for (const file of files) {
      const name = await kubectl(api, ['apply', '-f', file, '-o=jsonpath={.metadata.name}'])
      const status = await until(`${name} has a status`, SETTLE_MS, async () => {
        const { status } = (await api.call('GET', `${CLUSTERS}/${name}`)) as ClusterObject
        return status?.reason !== undefined && status
      })
      const fields = status.conditions.find(({ type }) => type === 'FieldsUnderstood')?.message
      say(`${basename(file)}: ${status.PostgresClusterStatus}; ${status.reason}; ${fields ?? ''}`)
      words.push(status.PostgresClusterStatus)
      await kubectl(api, ['delete', '-f', file])
    }
    assert(
      words.every((word) => word === 'Creating'),
      'not all manifests were accepted',
    )
  })
}
