import { test } from 'node:test'
import { ctl } from '../harness/ctl.ts'
import { patroniFolder } from '../harness/patroni.ts'
import { sleep, until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { HEAL_MS, SHORT_LEASE, SideBySide } from '../support/side-by-side.ts'
import { testStore } from '../support/store.ts'
import { withLogs } from '../support/story.ts'

for (const [version, advice] of [
  ['4.0.7', /^Next: Matriarch for n1 /m],
  ['3.3.8', /n1: Patroni 3\.3\.8 is too old to be beside Matriarch/],
] as const) {
  const skip = patroniFolder(version) === null && `Patroni ${version} is not there: ./check --only patroni says why`
  test(`in a cluster with a Patroni ${version} member, migrate gives the advice for that version, switchovers work both ways, and killing Patroni causes no failover`, {
    skip,
  }, async (t) => {
    const both = await SideBySide.start('pmm', { version })
    const { cluster } = both
    t.after(() => cluster.destroy())
    try {
      const { leader, other } = await both.ledBy('patroni')
      await until('migrate advises', HEAL_MS, async () => advice.test((await ctl(cluster, ['migrate'])).stdout))
      await both.losesLead(leader, () => both.switchTo(other))
      await both.losesLead(other, () => both.switchTo(leader))
      await both.keepsLead(leader, async () => {
        const from = other.logSize()
        leader.signalAgent('SIGKILL')
        // The test also makes the member key of the killed agent malformed, which must not cause a failover either.
        if (testStore() === 'etcd3')
          await cluster.stores[0]?.put(cluster.key('members/n1'), '{"conn_url":[],"version":{},"role":7}')
        await until('its server is left alone', HEAL_MS, () =>
          other.logSince(from).includes('is still alive without an agent'),
        )
        await sleep(2 * SHORT_LEASE.loopWait * 1000)
        await cluster.store.delete(cluster.key('members/n1'))
        await leader.start()
      })
      assertNoBug(cluster)
    } catch (error) {
      throw withLogs(error, cluster)
    }
  })
}
