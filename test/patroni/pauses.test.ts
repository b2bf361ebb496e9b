import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { ctl } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import { sleep, until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { BOTH_KINDS, HEAL_MS, SHORT_LEASE, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'

let both: SideBySide
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell, 4 * HEAL_MS)

before(async () => {
  both = await SideBySide.start('pmm')
})

after(() => both?.cluster.destroy())

told(
  'a Patroni primary whose agent was stopped in a paused cluster is not replaced, neither by a manual failover nor after a resume',
  async () => {
    const { leader, other, third } = await both.ledBy('patroni')
    const standsBack = (member: Member): Promise<boolean> => {
      const from = member.logSize()
      return until(`${member.name} stands back`, HEAL_MS, () => member.logSince(from).includes('it was left in pause'))
    }
    await both.keepsLead(leader, async () => {
      await both.pause()
      await leader.stop(HEAL_MS)
      await both.lockEnds()
      await Promise.all([standsBack(other), other.rest('POST', '/failover', { candidate: other.name })])
      await both.cluster.store.delete(both.cluster.key('failover'))
      await both.resume()
      await Promise.all([other, third].map(standsBack))
      await leader.start()
    })
  },
)

for (const [kind, next] of [
  ['patroni', 'matriarch'],
  ['matriarch', 'patroni'],
] as const) {
  told(
    `the agent of the primary can be changed from ${kind} to ${next} during a pause that is longer than ttl, and that member stays the leader`,
    async () => {
      const { leader } = await both.become(`${kind[0]}mp`)
      await both.keepsLead(leader, async () => {
        await both.pause()
        await leader.stop(HEAL_MS)
        const refused = await ctl(both.cluster, ['resume', '--wait'])
        assert.equal(refused.code, 1, refused.stdout)
        assert.match(refused.stderr, /start its agent first: members that Patroni runs/)
        await both.lockEnds()
        await both.exchange(leader, next)
        await until('it has the lock again', HEAL_MS, () => both.cluster.store.get(both.cluster.key('leader')))
        await both.resume()
      })
    },
  )
}

for (const kind of BOTH_KINDS) {
  told(`in a paused cluster, a leader that ${kind} runs carries out a requested switchover`, async () => {
    const { leader, other } = await both.ledBy(kind)
    await both.pause()
    assert.equal(await both.losesLead(leader, () => both.switchTo(other)), other)
    await both.resume()
  })
}

told(
  'in a paused cluster, no Matriarch replica replaces a killed primary of Patroni, and after a resume the cluster has a primary again',
  async () => {
    const { leader } = await both.ledBy('patroni')
    await both.pause()
    leader.killPostmaster()
    await both.lockEnds()
    await sleep(2 * SHORT_LEASE.loopWait * 1000)
    assert.deepEqual([leader.postmasterPid(), await both.cluster.leader()], [null, null])
    await both.order('matriarch', 'resume', '--force')
    await both.cluster.healthy(HEAL_MS)
    assertNoBug(both.cluster)
  },
)
