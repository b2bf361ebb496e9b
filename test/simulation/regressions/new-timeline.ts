import { viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { cutReplication } from '../faults/operator.ts'
import { bootHost, crashHost } from '../faults/processes.ts'
import type { Scenario } from '../scenario.ts'
import { STORE } from '../store/service.ts'
import { misreading } from '../world/filters.ts'

export const shortLivedSuccessor: Scenario = {
  name: 'a successor is lost as it publishes its first position, and the old primary returns with more WAL',
  members: ['a', 'b'],
  config: { maximum_lag_on_failover: 0 },
  guard: {
    name: 'the history key has a timeline before the status key has a position on it',
    out: { filters: misreading((view) => ({ ...view, history: null })) },
  },
  async play(stage) {
    const { world, leader: old } = stage
    const { tree } = world.store
    const successor = stage.host(old.name === 'a' ? 'b' : 'a')
    await stage.run(12_000)
    const reconnectOld = world.network.cutBothWays(old.name, STORE)
    await stage.run(200)
    const repair = cutReplication(world, [successor])
    world.writer.write(old.server, 1_000_000)
    await stage.run(500)
    crashHost(world, old)
    repair()
    reconnectOld()
    const fork = successor.server.files?.position.lsn ?? 0
    let reconnect: (() => void) | undefined
    tree.onChange(() => {
      if (viewFromKeys(tree.keys).status.lastLsn > fork) reconnect ??= world.network.cutBothWays(successor.name, STORE)
    })
    await stage.until('the successor has published a position on its timeline', () => reconnect !== undefined)
    await stage.run(1000)
    crashHost(world, successor)
    reconnect?.()
    bootHost(world, old)
    await stage.run(90_000)
    stage.expect(stage.primary === null, 'the old primary stands back')
    bootHost(world, successor)
    await stage.settled()
    stage.expect(stage.primary === successor, 'the successor leads again')
  },
}
