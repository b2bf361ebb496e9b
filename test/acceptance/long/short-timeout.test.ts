import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 90_000
const VERDICT = /Fast failover is active, voters: n\d(\n|, with a timeout of 1.5 s for now: .* \d+ ms)/

// Whether 0.5 s or the default ends up in force depends on the machine's load, so this test accepts both. The simulator tests each outcome.
test('a fast_failover_timeout of 0.5 s is refused in asynchronous mode; in quorum mode the default of 1.5 s applies while the gaps between heartbeats are being measured', async (t) => {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'short',
    members: ['n1', 'n2'],
    timing: { ttl: 120, loopWait: 2, retryTimeout: 20 },
    purpose: 'short',
    dcs: {},
  })
  t.after(() => cluster.destroy())
  try {
    await cluster.bootstrap(LIMIT_MS)
    const primary = await cluster.healthy(LIMIT_MS)
    const short = { fast_failover: true, fast_failover_timeout: 0.5 }
    const refusal = await primary.rest('PATCH', '/config', short, LIMIT_MS)
    assert.match(`${refusal?.status} ${refusal?.text}`, /^400 .*from 0.5 with synchronous_mode/)
    assert.equal(
      (await primary.rest('PATCH', '/config', { ...short, synchronous_mode: 'quorum' }, LIMIT_MS))?.status,
      200,
    )
    await until('it has a verdict', LIMIT_MS, () => VERDICT.test(primary.logSince()))
    t.diagnostic(
      primary
        .logSince()
        .match(/.*Fast failover is .*/g)
        ?.join('\n') ?? '',
    )
    assert.match(primary.logSince(), /active, .* 1.5 s for now: the silences between heartbeats are being measured/)
    assert.doesNotMatch(primary.logSince(), /cannot be timed|Unexpected exception/)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})
