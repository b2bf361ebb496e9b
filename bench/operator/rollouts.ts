import assert from 'node:assert/strict'
import { Clients } from '../../test/harness/operator/clients.ts'
import { SETTLE_MS } from '../../test/harness/operator/managed-cluster.ts'
import { kubectl } from '../../test/harness/operator/operator-lab.ts'
import { until } from '../../test/harness/wait.ts'
import { createOrders, type Say, secondsSince, withPods } from './campaign.ts'

/** All settings have their defaults. */
export function rollouts(say: Say): Promise<void> {
  return withPods(async (place, orders) => {
    const { api } = place.lab
    const clients = (service: string): Clients =>
      new Clients(place, orders, { service, user: 'app', database: 'orders' })
    await until('the operator works', SETTLE_MS, () => place.lab.logTails(5).includes('This operator works'))
    const applied = performance.now()
    await createOrders(place, { enableConnectionPooler: true })
    await until('a client writes', SETTLE_MS, () => clients('orders').ask('CREATE TABLE first ()'))
    say(`from apply to the first write of the application's user: ${secondsSince(applied)}`)
    await orders.settled()
    say(`from apply to three members and two poolers that are ready: ${secondsSince(applied)}`)
    const writers = clients('orders-pooler')
    await writers.prepare()
    const changes = {
      'a parameter that needs a restart': () =>
        orders.change({ postgresql: { parameters: { max_locks_per_transaction: '99' } } }),
      'a new image': () => orders.change({ dockerImage: 'registry.example/matriarch:next' }),
      ...Object.fromEntries(
        ['node1', 'node2', 'node3'].map((node) => [
          `${node} is drained`,
          () => kubectl(api, ['drain', node, '--delete-emptydir-data']).then(() => kubectl(api, ['uncordon', node])),
        ]),
      ),
    }
    for (const [what, change] of Object.entries(changes)) {
      await writers.ask('TRUNCATE pgbench_history')
      const [before, begun] = [await orders.settled(), performance.now()]
      const { errors, transactions } = await writers.during(() => change().then(() => orders.settled()))
      const leaders = `leader ${before}, then ${await orders.settled()}`
      say(`${what}: ${errors.length} errors, ${transactions} transactions in ${secondsSince(begun)}; ${leaders}`)
      assert.deepEqual(errors, [])
      assert.equal(Number(await writers.ask('SELECT count(*) FROM pgbench_history')), transactions)
    }
    assert.equal(await writers.ask('SHOW max_locks_per_transaction'), '99')
  })
}
