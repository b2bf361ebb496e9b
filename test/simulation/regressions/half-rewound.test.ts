import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cutReplication, orderFailover } from '../faults/operator.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import { perform, type Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'

/**
 * The first leader and the member `rewound` have WAL that the second leader lacks. The second leader is lost while `rewound` is being rewound to it,
 * and a manual failover then makes the first leader the primary again.
 */
async function play(stage: Stage): Promise<void> {
  const { world, leader: first } = stage
  const [second, rewound] = stage.standbys as [Host, Host]
  await stage.run(20_000)
  const repair = cutReplication(world, [second])
  await stage.run(1000)
  for (const host of [first, rewound]) crashHost(world, host)
  repair()
  await stage.until('the member with less WAL leads', () => stage.primary === second)
  await stage.run(10_000)
  bootHost(world, rewound)
  await stage.until('a rewind has begun', () => Boolean(rewound.server.files?.damaged))
  crashHost(world, second)
  bootHost(world, first)
  await stage.until('the lock expires', () => stage.holder === undefined)
  orderFailover(world, first)
  await stage.until('the first leader leads again', () => stage.primary === first)
  stage.expect(Boolean(rewound.server.files?.damaged), 'the data stay as long as there is no leader')
  await stage.until(
    'the member streams from a new copy',
    () => rewound.server.postmaster?.receiver.link != null,
    25_000,
  )
}

test("a member whose pg_rewind was interrupted by the loss of the leader is reinitialized without delay if the next leader's history includes the WAL that the rewind was undoing", async () => {
  const scenario = { name: 'half rewound', guard: { name: 'none', out: {} }, play }
  const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 80 })
  assert.deepEqual(violations, [], trace.join('\n'))
})
