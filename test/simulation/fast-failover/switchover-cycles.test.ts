import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberNamed, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { isObject } from '../../../src/cluster/text/json.ts'
import { withBudget } from '../../../src/ports/clock.ts'
import { playArmed } from './incidents.ts'

test('the disarm for a switchover starts no cycle that the release of the lock would wait for, and is published afterwards', async () => {
  const violations = await playArmed({
    config: { synchronous_mode: 'quorum' },
    async play(stage) {
      const { leader: old, world } = stage
      const { actions, clock, dcs, wake } = old.agent?.ha ?? assert.fail()
      const [candidate = assert.fail()] = stage.standbys
      const renew = dcs.renew.bind(dcs)
      let renewals = 0
      dcs.renew = (...args) => {
        if (actions.running) renewals += 1
        return renew(...args)
      }
      // The leader writes the request itself, as its REST API does, so that its loop is woken only once.
      const request = { leader: old.name, candidate: candidate.name, scheduledAt: null }
      const { signal } = new AbortController()
      void withBudget(clock, 1000, signal, (budget) => dcs.writeFailover(request, null, budget)).then(wake)
      await stage.until('the candidate takes over', () => stage.primary === candidate)
      stage.expect(renewals === 0, `no cycle ran during the demotion, not ${renewals}`)
      const published = memberNamed(viewFromKeys(world.store.tree.keys), old.name)?.data.raw['fast_failover']
      stage.expect(isObject(published) && published['armed'] === false, 'the former primary shows that it is not armed')
    },
  })
  assert.deepEqual(violations, [])
})
