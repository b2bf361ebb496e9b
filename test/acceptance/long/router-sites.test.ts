import assert from 'node:assert/strict'
import type { Cluster } from '../../harness/cluster.ts'
import { CountingClients } from '../../harness/counting-clients.ts'
import { ctl } from '../../harness/ctl.ts'
import { Pooler } from '../../harness/pooler.ts'
import { query, Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { assertSucceeded, onTwoSites } from '../../support/swaps.ts'

const LIMIT_MS = 90_000
const SWAPS = 3
const SLEEP = 'SELECT pg_sleep(3600)'

const told = onTwoSites({})

function leadsTo(pooler: Pooler, { scope, members }: Cluster): Promise<boolean> {
  return until(`clients write in ${scope}`, LIMIT_MS, async () => {
    const [row] = await query(pooler.address, 'SELECT inet_server_port() AS port, txid_current()').catch(() => [])
    return members.some(({ pgPort }) => pgPort === row?.['port'])
  })
}

async function stopRouter({ router }: Pooler): Promise<void> {
  router?.signal('SIGTERM')
  await router?.ended
}

told(
  'clients of a router see no error in a swap of two sites, and queries that hang on a lost site are ended once its partner is promoted',
  async (sites) => {
    const { east, west } = sites
    const running = await Pooler.start(east, { partner: west })
    const restarted = await Pooler.start(east, { partner: west })
    const poolers = [running, restarted]
    const clients = await CountingClients.start(running.address, ['keep', 'new', 'tx'], { perSecond: 60 })
    try {
      for (let swap = 1; swap <= SWAPS; swap++) {
        assertSucceeded(await sites.swap(swap % 2 === 1 ? west : east))
        await sites.healthy(LIMIT_MS)
        await clients.goOn(LIMIT_MS)
      }
      await clients.stop()
      assert.deepEqual({ errors: clients.errors, lost: await clients.lost() }, { errors: [], lost: [] })

      for (const pooler of poolers) await leadsTo(pooler, west)
      const ended: string[] = []
      for (const { address } of poolers)
        (await Session.open(address, LIMIT_MS)).query(SLEEP, [], 3_600_000).catch((error) => ended.push(String(error)))
      const primary = await sites.healthy(LIMIT_MS)
      await until('both queries run', LIMIT_MS, async () => {
        return (await primary.sql('SELECT FROM pg_stat_activity WHERE query = $1', [SLEEP])).length === 2
      })
      await stopRouter(restarted)
      for (const member of west.members) member.freezeHost()
      assertSucceeded(await ctl(east, ['promote-cluster', '--force']))
      await restarted.startRouter()
      await until('both queries have ended', LIMIT_MS, () => ended.length === 2)
      for (const pooler of poolers) await leadsTo(pooler, east)
    } finally {
      await clients.stop()
      await Promise.all(poolers.map((pooler) => pooler.stop()))
    }
  },
)
