import assert from 'node:assert/strict'
import { test } from 'node:test'
import { crashHost } from '../faults/processes.ts'
import { playArmed } from './incidents.ts'

for (const roundTripMs of [80, 200])
  test(`voters that are ${roundTripMs} ms apart begin to connect three round trips before they need each other's consent`, async () => {
    const violations = await playArmed({
      config: { synchronous_mode: 'quorum' },
      async play(stage) {
        const leads: number[] = []
        for (const { agent } of stage.standbys) {
          const { fastFailover, ha } = agent ?? assert.fail()
          const [statuses, receive] = [ha.peers.statuses.bind(ha.peers), fastFailover.receive.bind(fastFailover)]
          let heardAt = ha.clock.now()
          let hasAsked = false
          fastFailover.receive = (request) => {
            if (request.kind === 'heartbeat') heardAt = ha.clock.now()
            return receive(request)
          }
          ha.peers.roundTripMs = () => roundTripMs
          ha.peers.statuses = (members, budget) => {
            if (!hasAsked) leads.push(heardAt + 1500 - ha.clock.now())
            hasAsked = true
            return statuses(members, budget)
          }
        }
        await stage.run(3000)
        stage.expect(leads.length === 0, 'no voter connects while the heartbeats arrive')
        const old = stage.leader
        crashHost(stage.world, old)
        await stage.until('a standby takes over', () => stage.primary !== null && stage.primary !== old)
        stage.expect(leads.length === 2 && Math.min(...leads) >= 3 * roundTripMs, `${leads.join()} ms are enough`)
      },
    })
    assert.deepEqual(violations, [])
  })
