import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { cutFrom } from '../fast-failover/incidents.ts'
import { perform, type Stage } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import type { Host } from '../world/host.ts'

const CONFIG = { ttl: 30, loop_wait: 10, retry_timeout: 10, failsafe_mode: true }
/** The stall timeout, the `ttl` of the last promise, and three cycles that each wait for the DCS. */
const OUTAGE_MS = 95_000

async function assertPlays(config: JsonObject, play: (stage: Stage) => Promise<void>): Promise<void> {
  const { violations, trace } = await perform(
    {
      name: 'a stall without the DCS',
      guard: { name: 'primary_stall_timeout', out: {} },
      config: { ...CONFIG, ...config },
      async play(stage) {
        await stage.run(25_000)
        await play(stage)
        await stage.settled()
      },
    },
    { guarded: true, traceLines: 60 },
  )
  assert.deepEqual(violations, [], trace.join('\n'))
}

function hangDisk({ server }: Host): () => void {
  server.disk.hang()
  return () => server.disk.recover()
}

function freezePostmaster({ server: { postmaster } }: Host): () => void {
  postmaster?.process.freeze()
  return () => postmaster?.process.thaw({ timersFirst: false })
}

for (const [stall, begin] of Object.entries({ 'hung disk': hangDisk, 'frozen postmaster': freezePostmaster }))
  for (const config of [{}, { synchronous_mode: true }, { synchronous_mode: 'quorum', fast_failover: true }])
    test(`failsafe mode does not keep a primary with a ${stall} that alone has lost the DCS: ${JSON.stringify(config)}`, () =>
      assertPlays(config, async (stage) => {
        const { leader, standbys } = stage
        const ends = [cutFrom(stage, leader, [STORE]), begin(leader)]
        await stage.until('a standby takes writes', () => standbys.some(({ server }) => server.isWritable), OUTAGE_MS)
        for (const end of ends) end()
      }))

const KEPT: Readonly<
  Record<string, { config?: JsonObject; ms?: number; more?: (stage: Stage, standby: Host) => () => void }>
> = {
  'the DCS is down for all': { more: (stage, standby) => cutFrom(stage, standby, [STORE]) },
  'all disks hang': { more: (_, standby) => hangDisk(standby) },
  'the hang is shorter than the timeout': { ms: 25_000 },
  'primary_stall_timeout is 0': { config: { primary_stall_timeout: 0 } },
}
for (const [when, { config, ms = 150_000, more }] of Object.entries(KEPT))
  test(`failsafe mode keeps a primary with a hung disk and without the DCS if ${when}`, () =>
    assertPlays({ synchronous_mode: 'quorum', ...config }, async (stage) => {
      const { leader, standbys } = stage
      const { postmaster } = leader.server
      const ends = [cutFrom(stage, leader, [STORE]), ...(more ? standbys.map((one) => more(stage, one)) : [])]
      const recover = hangDisk(leader)
      await stage.run(ms)
      recover()
      await stage.run(40_000)
      stage.expect(leader.server.postmaster === postmaster && leader.server.isWritable, 'the primary serves again')
      for (const end of ends) end()
    }))
