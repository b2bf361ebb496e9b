import { after, before } from 'node:test'
import { assertNothingMissed, Capture, CDC_LIMIT_MS, decodingCluster } from '../harness/cdc.ts'
import type { Cluster } from '../harness/cluster.ts'
import { testStore } from '../support/store.ts'
import { story } from '../support/story.ts'

let cluster: Cluster
let capture: Capture

before(async () => {
  // With the default interval, a standby's first feedback may take 10 of the 15 s that a switchover waits for its slots.
  const feedback = { wal_receiver_status_interval: '1s' }
  cluster = await decodingCluster(testStore(), ['n1', 'n2'], { synchronous_mode: true }, feedback)
  capture = new Capture(cluster)
})

after(async () => {
  await capture?.destroy()
  await cluster?.destroy()
})

story(
  'pg_recvlogical and a subscription miss no change across a failover and three switchovers, although both consumers are stopped during two of the switchovers',
  () => cluster,
  async () => {
    await cluster.bootstrap(CDC_LIMIT_MS)
    await capture.start()
    await capture.consumersOff()
    await capture.switchover()
    await capture.switchover()
    await capture.consumersOn()
    await capture.switchover()
    await capture.failover()
    assertNothingMissed(await capture.finish())
  },
  300_000,
)
