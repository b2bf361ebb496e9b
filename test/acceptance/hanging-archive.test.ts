import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { ctl } from '../harness/ctl.ts'
import { until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { ArchiveCluster, LIMIT_MS, SECRET } from '../support/archive-cluster.ts'
import { story } from '../support/story.ts'

let site: ArchiveCluster
before(async () => {
  site = await ArchiveCluster.start()
})
after(() => site?.cluster.destroy())

story(
  'a switchover completes although restore_command hangs, and reports success only when the new primary takes writes',
  () => site.cluster,
  async () => {
    const { cluster } = site
    const [old, next] = await site.whole()
    const writer = await Writer.start(cluster)
    try {
      site.before('restore', 'sleep 3600')
      const answer = await old.rest('POST', '/switchover', { leader: old.name, candidate: next.name }, LIMIT_MS)
      // On a busy machine the switchover can take longer than the REST request waits. The answer is then "status unknown".
      if (answer?.status === 200) assert.equal((await next.rest('GET', '/primary?writable=true'))?.status, 200)
      else assert.match(answer?.text ?? '', /status unknown/)
      await until('a commit is confirmed by a standby', LIMIT_MS, () => writer.firstWrite(next.name, 0))
      const { stdout } = await ctl(cluster, ['status'])
      assert.match(stdout, /restore_command \(sleep\) does not answer/)
      assert.ok(!stdout.includes(SECRET) && !next.logSince().includes(SECRET))
    } finally {
      await writer.stop()
    }
    assert.deepEqual((await writer.account()).lost, [])
    for (const member of cluster.members) assert.doesNotMatch(member.logSince(), /could not restore file/)
  },
  300_000,
)
