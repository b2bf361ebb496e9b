import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before } from 'node:test'
import { CountingClients } from '../harness/counting-clients.ts'
import { Pooler } from '../harness/pooler.ts'
import { freePorts } from '../harness/ports.ts'
import { HEAL_MS, SHORT_LEASE, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'

const SWITCHOVERS = 2

let both: SideBySide
let pooler: Pooler
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell)

before(async () => {
  both = await SideBySide.start('pp', { timing: SHORT_LEASE })
  const { cluster } = both
  const [port = 0] = await freePorts(1)
  pooler = await Pooler.start(cluster, { listen: `127.0.0.1:${port}` })
  for (const member of cluster.members) {
    const command = [cluster.programs.agent, 'router', 'hold', member.configFile, `http://127.0.0.1:${port}`].join(' ')
    Object.assign(member.config['postgresql'] as object, { before_stop: command })
    member.writeConfig()
    await member.rest('POST', '/reload')
  }
})

after(async () => {
  await pooler?.stop()
  await both?.cluster.destroy()
})

told(
  'clients of a pooler that the router controls see no error in a switchover of a cluster in which all members run Patroni',
  async () => {
    const { cluster, patroni } = both
    const clients = await CountingClients.start(pooler.address, ['keep', 'keep', 'new', 'tx'])
    for (let round = 0; round < SWITCHOVERS; round += 1) {
      const from = await cluster.healthy(HEAL_MS)
      const { code, stdout, stderr } = await patroni.ctl([
        'switchover',
        cluster.scope,
        '--leader',
        from.name,
        '--force',
      ])
      assert.equal(code, 0, `${stdout}${stderr}`)
      await cluster.writable(HEAL_MS, { otherThan: from })
      await clients.goOn(HEAL_MS)
    }
    await clients.stop()
    const log = pooler.routerLog()
    assert.deepEqual(clients.errors, [], log.slice(-3000))
    const said = cluster.members.map(({ logFile }) => readFileSync(logFile, 'utf8')).join('')
    assert.equal(said.match(/:\d+: clients wait$/gm)?.length, SWITCHOVERS, 'each stop has waited for the clients')
    assert.deepEqual(await clients.lost(), [])
  },
)
