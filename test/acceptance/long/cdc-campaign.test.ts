import { test } from 'node:test'
import { assertNothingMissed, Capture, CDC_LIMIT_MS, decodingCluster } from '../../harness/cdc.ts'
import { testStore } from '../../support/store.ts'
import { withLogs } from '../../support/story.ts'

/** The campaign has 50 switchovers and 20 failovers in all. It runs in parts of a few minutes, each on a new cluster. */
function part(title: string, steps: (capture: Capture) => Promise<void>): void {
  test(title, { timeout: 900_000 }, async (t) => {
    const dcs = { synchronous_mode: true, synchronous_node_count: 2 }
    const cluster = await decodingCluster(testStore(), ['n1', 'n2', 'n3'], dcs)
    const capture = new Capture(cluster)
    try {
      await cluster.bootstrap(CDC_LIMIT_MS)
      await capture.start()
      await steps(capture)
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
}

for (const number of [1, 2])
  part(
    `consumers of logical slots miss no change across 25 switchovers, during 8 of which they are stopped (part ${number})`,
    async (capture) => {
      for (let done = 0; done < 25; done++) {
        if (done === 3 || done === 15) await capture.consumersOff()
        if (done === 7 || done === 19) await capture.consumersOn()
        await capture.switchover()
      }
    },
  )

for (const number of [1, 2, 3, 4])
  part(
    `consumers of logical slots miss no change across 5 failovers in synchronous mode, during 1 of which they are stopped (part ${number})`,
    async (capture) => {
      for (let done = 0; done < 5; done++) {
        await capture.recovered()
        if (done === 2) await capture.consumersOff()
        await capture.failover()
        if (done === 2) await capture.consumersOn()
      }
    },
  )
