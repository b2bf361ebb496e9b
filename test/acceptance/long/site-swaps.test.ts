import assert from 'node:assert/strict'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { processTree, signalAll } from '../../harness/processes.ts'
import type { TwoSites } from '../../harness/two-sites.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug } from '../../support/looks.ts'
import { assertSucceeded, onTwoSites, sitesWritten } from '../../support/swaps.ts'

const HEAL_MS = 90_000

const told = onTwoSites({ synchronous_mode: true })

const configurations = ({ east, west }: TwoSites): Promise<readonly (string | null)[]> =>
  Promise.all([east, west].map((cluster) => cluster.store.get(cluster.key('config'))))

async function standbyLeader(sites: TwoSites): Promise<Member> {
  await sites.healthy(HEAL_MS)
  return sites.west.member((await sites.west.store.get(sites.west.key('leader'))) ?? '')
}

told(
  'swap-clusters refuses with the reason and changes nothing if the standby cluster lags, or its leader or its DCS does not answer',
  async (sites) => {
    const { east, west } = sites
    const leader = await standbyLeader(sites)
    const unchanged = await configurations(sites)
    const assertRefused = async (expected: RegExp): Promise<void> => {
      const { code, stderr } = await sites.swap(west, '--max-lag', '1')
      assert.match(stderr, expected)
      assert.equal(code, 1)
    }
    const written = await sitesWritten(sites, east, async () => {
      const [receiver] = await leader.sql('SELECT pid FROM pg_stat_wal_receiver')
      const pids = [Number(receiver?.['pid'])]
      signalAll(pids, 'SIGSTOP')
      await assertRefused(/west lags/).finally(() => signalAll(pids, 'SIGCONT'))
      leader.signalAgent('SIGSTOP')
      await assertRefused(/west has no running standby leader: west. is unreachable/).finally(() =>
        leader.signalAgent('SIGCONT'),
      )
      west.store.freeze()
      await assertRefused(/Cluster west is unreachable/).finally(() => west.store.thaw())
    })
    assert.deepEqual(written, ['east'])
    assert.deepEqual(await configurations(sites), unchanged)
  },
)

for (const step of ['Prepare west', 'Demote east', 'Promote west'])
  told(
    `a swap-clusters that is killed after its step "${step}" can be undone with --rollback, and no row is lost`,
    async (sites) => {
      const { east, west } = sites
      const written = await sitesWritten(sites, east, async () => {
        const killed = await ctl(east, sites.swapArguments(west), { killAt: new RegExp(step) })
        assert.equal(killed.code, null, killed.stdout + killed.stderr)
        assert.match((await ctl(west, ['list'])).stdout, /Unfinished swap with cluster east/)
        assertSucceeded(await sites.swap(west, '--rollback'))
      })
      assert.match(written.join(' '), /^east( west east)?$/)
      for (const text of await configurations(sites)) assert.doesNotMatch(text ?? '', /cluster_swap/)
    },
  )

told(
  'a standby cluster that does not get the shutdown checkpoint is not promoted: the swap rolls back by itself',
  async (sites) => {
    const { east, west } = sites
    const leader = await standbyLeader(sites)
    const written = await sitesWritten(sites, east, async () => {
      const primary = await sites.healthy(HEAL_MS)
      // Suspending the checkpointer keeps the primary from writing its shutdown checkpoint until the test has cut replication.
      const [checkpointer] = await primary.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
      const held = [Number(checkpointer?.['pid'])]
      const standby = processTree(leader.postmasterPid() ?? assert.fail('PostgreSQL is not running'))
      signalAll(held, 'SIGSTOP')
      try {
        const swapping = sites.swap(west)
        await until('east is demoted', HEAL_MS, async () => (await configurations(sites))[0]?.includes('demoted'))
        signalAll(standby, 'SIGSTOP')
        await primary.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = $1', [
          leader.name,
        ])
        signalAll(held, 'SIGCONT')
        const { code, stdout, stderr } = await swapping
        assert.match(
          stderr,
          /rolled back, and east is the primary cluster: west lacks the shutdown checkpoint/,
          stdout + stderr,
        )
        assert.equal(code, 1)
      } finally {
        signalAll([...held, ...standby], 'SIGCONT')
      }
    })
    assert.deepEqual(written, ['east'])
  },
)

told('no agent has logged a bug report or a stack trace', async (sites) => {
  for (const cluster of [sites.east, sites.west]) assertNoBug(cluster)
})
