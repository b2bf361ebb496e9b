import { test } from 'node:test'
import { assertNothingMissed, Capture, CDC_LIMIT_MS, decodingCluster } from '../../harness/cdc.ts'
import { testStore } from '../../support/store.ts'
import { withLogs } from '../../support/story.ts'

test('among three members, consumers of logical slots miss no change across four switchovers and two failovers, during half of which they are stopped', {
  timeout: 900_000,
}, async (t) => {
  const dcs = { synchronous_mode: true, synchronous_node_count: 2 }
  const cluster = await decodingCluster(testStore(), ['n1', 'n2', 'n3'], dcs)
  const capture = new Capture(cluster)
  try {
    await cluster.bootstrap(CDC_LIMIT_MS)
    await capture.start()
    await capture.switchover()
    await capture.consumersOff()
    await capture.switchover()
    await capture.switchover()
    await capture.consumersOn()
    await capture.switchover()

    await capture.recovered()
    await capture.failover()
    await capture.recovered()
    await capture.consumersOff()
    await capture.failover()
    await capture.consumersOn()

    const result = await capture.finish()
    t.diagnostic(JSON.stringify(result))
    assertNothingMissed(result)
  } catch (error) {
    throw withLogs(error, cluster)
  } finally {
    await capture.destroy()
    await cluster.destroy()
  }
})
