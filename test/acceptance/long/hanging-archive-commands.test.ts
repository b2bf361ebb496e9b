import assert from 'node:assert/strict'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import { Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 60_000
/** Once the file `hang` exists, this command hangs. It would exit with 0 if only its `sleep` were killed. */
const command = (mark: string): string => `if [ -e ../hang ]; then touch ../hung-${mark}; sleep 600; fi; true`
const SETTINGS = {
  archive_command: { parameters: { archive_mode: 'always', archive_command: command('%f') } },
  archive_cleanup_command: { recovery_conf: { archive_cleanup_command: command('%r') } },
}

for (const [setting, postgresql] of Object.entries(SETTINGS))
  test(`a hanging ${setting} on all standbys does not prevent a failover`, { timeout: 5 * LIMIT_MS }, async (t) => {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      store: 'raft',
      scope: 'archives',
      members: ['n1', 'n2', 'n3'],
      timing: { ttl: 30, loopWait: 10, retryTimeout: 10 },
      purpose: 'archives',
      dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover: true, postgresql },
    })
    const sessions = new Map<string, Session>()
    const hungOn = (folder: string): string | undefined =>
      readdirSync(folder)
        .find((name) => name.startsWith('hung-'))
        ?.replace('hung-', '')
    try {
      await cluster.bootstrap(LIMIT_MS)
      const old = await armedPrimary(cluster, LIMIT_MS)
      const writer = await Writer.start(cluster, { everyMs: 50 })
      t.after(() => writer.stop())
      const segments = new Map<string, string>()
      for (const standby of cluster.members.filter((member) => member !== old)) {
        sessions.set(standby.name, await Session.open(standby.server, LIMIT_MS))
        writeFileSync(join(standby.folder, 'hang'), '')
        const segment = await until('the command hangs', LIMIT_MS, async () => {
          for (const sql of ['SELECT pg_switch_wal()', 'CHECKPOINT']) await old.sql(sql, [], LIMIT_MS)
          // The restartpoint does not end once its cleanup command hangs.
          await standby.sql('CHECKPOINT', [], 1000).catch(() => null)
          return hungOn(standby.folder)
        })
        segments.set(standby.name, segment)
      }
      await armedPrimary(cluster, LIMIT_MS)
      const since = performance.now()
      await old.killHost()
      const first = await until('another member acknowledges a commit', LIMIT_MS, () =>
        writer.acknowledged.find(({ node }) => node !== old.name),
      )
      t.diagnostic(`commits resumed after ${Math.round(first.at - since)} ms`)
      await writer.stop()
      assert.deepEqual((await writer.account()).lost, [])
      const winner = cluster.member(first.node)
      // This session from before the failover shows that the server has not crashed.
      const [row] = await (sessions.get(winner.name) ?? assert.fail()).query('SHOW server_version_num')
      const isKilled = new RegExp(`Recovery waits for the \\w+ \\(pid \\d+.*Killed its ${setting}`).test(
        winner.logSince(),
      )
      assert.equal(isKilled, Number(row?.['server_version_num']) >= 190000)
      assert.doesNotMatch(winner.logSince(), /Terminated the sessions/)
      if (setting === 'archive_command')
        assert.ok(existsSync(join(winner.dataDir, 'pg_wal', 'archive_status', `${segments.get(winner.name)}.ready`)))
    } catch (error) {
      throw withLogs(error, cluster)
    } finally {
      for (const session of sessions.values()) session.destroy()
      await cluster.kill()
      await cluster.destroy()
    }
  })
