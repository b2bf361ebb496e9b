import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { leaveRoot, newCluster } from '../../test/support/postgres.ts'
import { serverOf } from '../../test/support/server.ts'
import { checkServer } from './checkup.ts'

before(leaveRoot)

test('the output plugin of a permanent slot is a missing library where it is not installed', async (t) => {
  const cluster = await newCluster()
  await cluster.start()
  const { sql, clock, close } = serverOf(cluster)
  t.after(() => {
    close()
    return cluster.remove()
  })
  const outcome = await checkServer(sql, clock, new AbortController().signal, ['pgoutput', 'absent_plugin'])
  assert.deepEqual(typeof outcome === 'string' ? outcome : outcome.found.missing_libraries, ['absent_plugin'])
})
