import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Member, memberDataFrom } from '../../cluster/member.ts'
import { version } from '../../cluster/stored.ts'
import { CLAIM_KEY, turnOf } from './turn.ts'

test('with views that lag, members never have their turn together, and each gets it', () => {
  for (let seed = 1; seed <= 200; seed++) {
    let state = seed
    const random = (below: number): number => {
      state = (state * 48271) % 2147483647
      return state % below
    }
    const agents = ['a', 'b', 'c'].map((name) => ({ name, claim: null as number | null, read: 0, phase: 'waits' }))
    const stored: (readonly Member[])[] = [[]]
    for (let step = 1; step < 2000 && agents.some(({ phase }) => phase !== 'done'); step++) {
      const agent = agents[random(agents.length)] ?? assert.fail()
      agent.read += random(stored.length - agent.read + 1)
      agent.read = Math.min(agent.read, stored.length - 1)
      const turn = turnOf(stored[agent.read] ?? [], agent.name, agent.claim)
      if (agent.phase === 'copies' && random(4) === 0) Object.assign(agent, { phase: 'done', claim: null })
      else if (agent.phase !== 'waits') continue
      else if (turn.kind === 'go') agent.phase = 'copies'
      else if (turn.kind !== 'wait') agent.claim ??= step
      else if (!turn.keepsClaim) agent.claim = null
      assert.ok(agents.filter(({ phase }) => phase === 'copies').length <= 1, `seed ${seed}`)
      stored.push(
        agents.map(({ name, claim }) => ({
          name,
          version: version('1'),
          session: null,
          data: memberDataFrom({ [CLAIM_KEY]: claim }),
        })),
      )
    }
    assert.deepEqual(
      agents.map(({ phase }) => phase),
      ['done', 'done', 'done'],
      `seed ${seed}`,
    )
  }
})
