import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bootHost, crashHost } from '../faults/processes.ts'
import { includes } from '../pg/wal.ts'
import { perform, type Stage } from '../scenario.ts'

/** The primary's host reboots within its lease. No member has pg_waldump. */
const rebootWith = (trouble: 'an older disk' | 'all its WAL' | 'its standbys down') => async (stage: Stage) => {
  const { world, leader: old, standbys } = stage
  for (const { server } of world.hosts.values()) server.canReadWal = false
  await stage.run(20_000)
  const snapshot = old.server.files && { ...old.server.files }
  await stage.run(3000)
  crashHost(world, old)
  await stage.run(500)
  const received = standbys.flatMap(({ server }) => server.files?.position ?? [])
  if (trouble === 'an older disk') old.server.files = snapshot
  if (trouble === 'its standbys down') for (const host of standbys) crashHost(world, host)
  bootHost(world, old)
  await stage.until('a member takes writes', () => stage.primary !== null, 60_000)
  const { files } = stage.primary?.server ?? {}
  const hasAll = Boolean(files && received.every((position) => includes(files.position, position)))
  stage.expect(hasAll, 'the primary has the WAL that the standbys had')
  if (trouble !== 'an older disk') stage.expect(stage.primary === old, 'the old primary leads again')
  if (trouble === 'its standbys down') for (const host of standbys) bootHost(world, host)
  await stage.settled()
}

for (const mode of [false, true, 'quorum'])
  for (const trouble of ['an older disk', 'all its WAL', 'its standbys down'] as const) {
    const name = `with synchronous_mode ${mode}, a primary that cannot read its WAL reboots with ${trouble}, and no WAL is lost`
    test(name, async () => {
      const scenario = { name, config: { synchronous_mode: mode }, guard: { name: 'none', out: {} } }
      const play = rebootWith(trouble)
      const { violations, trace } = await perform({ ...scenario, play }, { guarded: true, traceLines: 60 })
      assert.deepEqual(violations, [], trace.join('\n'))
    })
  }
