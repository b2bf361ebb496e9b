import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cutReplication, requestSwitchover } from '../faults/operator.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import { USUAL_TEMPO } from '../pg/surroundings.ts'
import { perform, type Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'

const COPY_MS = 4000

/**
 * The first leader comes back with diverged or no data, and runs `tool` against the second leader. The link between the two is then cut, and the
 * third member becomes the leader.
 */
async function play(stage: Stage, tool: 'pg_rewind' | 'pg_basebackup'): Promise<void> {
  const { world, leader: first } = stage
  const repair = cutReplication(world, stage.standbys)
  await stage.run(1000)
  crashHost(world, first)
  repair()
  await stage.until('a standby leads', () => stage.primary !== null)
  await stage.run(20_000)
  const second = stage.leader
  const third = stage.standbys.find((host) => host !== first) as Host
  if (tool === 'pg_basebackup') first.server.files = null
  bootHost(world, first)
  await stage.until(`${tool} has begun`, () =>
    tool === 'pg_rewind' ? Boolean(first.server.files?.damaged) : first.agent?.ha.actions.running?.kind === 'clone',
  )
  await stage.run(500)
  world.network.cutBothWays(first.name, second.name)
  // The switchover stands in for a fast failover: it moves the lock long before `ttl` has passed.
  requestSwitchover(world, second, third)
  await stage.until('the third member leads', () => stage.primary === third, 10_000)
  await stage.until(
    'the first leader streams from a new copy',
    () => first.server.postmaster?.receiver.link != null,
    COPY_MS + 6000,
  )
}

for (const tool of ['pg_rewind', 'pg_basebackup'] as const)
  test(`${tool} from a primary that has become unreachable is aborted when another member becomes the leader, and a new copy is taken from that leader`, async () => {
    const { violations, trace } = await perform(
      {
        name: `silent source of ${tool}`,
        config: { ttl: 30 },
        options: { tempo: { ...USUAL_TEMPO, rewind: [COPY_MS, COPY_MS], baseBackup: [COPY_MS, COPY_MS] } },
        guard: { name: 'none', out: {} },
        play: (stage) => play(stage, tool),
      },
      { guarded: true, traceLines: 80 },
    )
    assert.deepEqual(violations, [], trace.join('\n'))
  })
