import assert from 'node:assert/strict'
import { ctl } from '../harness/ctl.ts'
import { REMOTE_SLOT } from '../harness/two-sites.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { assertSucceeded, onTwoSites, sitesWritten } from '../support/swaps.ts'

const HEAL_MS = 90_000

const told = onTwoSites({ primary_start_timeout: 0 })

told(
  'the name of the site appears in matriarchctl list, the REST API and the DCS, and a switchover to an unknown site is refused',
  async (sites) => {
    const { east } = sites
    const leader = await sites.healthy(HEAL_MS)
    assert.match((await ctl(east, ['list'])).stdout, /Site: east, Cluster: east/)
    assert.match((await leader.rest('GET', '/patroni'))?.text ?? '', /"site": "east"/)
    assert.match((await east.store.get(east.key('status'))) ?? '', /"current_site": ?"east"/)
    const answer = await leader.rest('POST', '/switchover', { leader: leader.name, site: 'north' })
    assert.deepEqual(
      [answer?.status, answer?.text],
      [412, 'switchover is not possible: can not find members in site north'],
    )
  },
)

told(
  'a swap-clusters that was killed after the demotion is finished when it is repeated, even twice at the same time, and no row is lost',
  async (sites) => {
    const { east, west } = sites
    const written = await sitesWritten(sites, west, async () => {
      const killed = await ctl(east, sites.swapArguments(west), { killAt: /Demote east/ })
      assert.equal(killed.code, null, killed.stdout + killed.stderr)
      for (const result of await Promise.all([sites.swap(west), sites.swap(west)])) assertSucceeded(result)
    })
    assert.deepEqual(written, ['east', 'west'])
    for (const member of east.members)
      await until(`${member.name} has dropped the unused slot`, HEAL_MS, async () => {
        return (await member.sql('SELECT 1 FROM pg_replication_slots WHERE slot_name = $1', [REMOTE_SLOT])).length === 0
      })
  },
)

told(
  'after a swap, the demoted cluster keeps replicating through a failover in the promoted cluster',
  async (sites) => {
    const primary = await sites.healthy(HEAL_MS)
    primary.killPostmaster()
    const next = await sites.west.writable(HEAL_MS, { otherThan: primary })
    await next.sql('CREATE TABLE after_failover ()')
    for (const member of sites.east.members)
      await until(`${member.name} has the table`, HEAL_MS, () => member.sql('TABLE after_failover'))
  },
)

told('no agent has logged a bug report or a stack trace', async (sites) => {
  for (const cluster of [sites.east, sites.west]) assertNoBug(cluster)
})
