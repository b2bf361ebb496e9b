import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { cutReplication, divergenceReport } from '../../harness/divergence.ts'
import type { ConfigDocument } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { fullDirectory } from '../../support/full-directory.ts'
import { loseLeader } from '../../support/lost-host.ts'
import { needsRoot } from '../../support/other-user.ts'

const LIMIT_MS = 120_000

test('initdb, a new copy, a failover and a rewind work with a full temporary directory', {
  skip: needsRoot,
}, async (t) => {
  const full = fullDirectory(t)
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'orders',
    members: ['n1', 'n2'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
    purpose: 'full-tmp',
    agentEnv: { TMPDIR: full },
  })
  try {
    const [old, next] = [cluster.member('n1'), cluster.member('n2')]
    // Many configurations have /tmp/pgpass.
    Object.assign(next.config['postgresql'] as ConfigDocument, { pgpass: join(full, 'pgpass') })
    await cluster.bootstrap(LIMIT_MS)
    await old.sql('CREATE TABLE kept AS SELECT 1 AS id')
    await until('n2 has the table', LIMIT_MS, () => next.sql('SELECT FROM kept'))
    cutReplication(cluster, old)
    await old.sql('INSERT INTO kept VALUES (2)')
    await loseLeader(cluster, old)
    await cluster.writable(LIMIT_MS)
    await next.sql('INSERT INTO kept VALUES (3)')
    await old.start()
    await until('n1 has the new row', LIMIT_MS, async () => (await old.sql('SELECT FROM kept WHERE id = 3')).length > 0)
    assert.deepEqual(await old.sql('SELECT id FROM kept ORDER BY id'), [{ id: 1 }, { id: 3 }])
    const report = await until('n1 reports its diverged WAL', LIMIT_MS, () => divergenceReport(old, 0))
    assert.deepEqual([report.discarded_by, report.save_error], ['pg_rewind', null])
  } catch (error) {
    t.diagnostic(cluster.logTails(40))
    throw error
  } finally {
    await cluster.destroy()
  }
})
