import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { sleep, until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { HEAL_MS, SHORT_LEASE, SideBySide } from '../support/side-by-side.ts'
import { story } from '../support/story.ts'

let both: SideBySide
const told = (title: string, tell: () => Promise<void>): void => story(title, () => both.cluster, tell, 4 * HEAL_MS)

before(async () => {
  both = await SideBySide.start('mpp')
})

after(() => both?.cluster.destroy())

/** Replication is asynchronous, so writes that are younger than this when the primary dies may be lost. */
const ASYNC_WINDOW_MS = 500
const LEASE_MS = SHORT_LEASE.ttl * 1000

/** Each row has the agents of the leader and its replicas (m for Matriarch, p for Patroni), and a description. */
const LEADERS = [
  ['mpp', 'a Matriarch primary with Patroni replicas'],
  ['pmm', 'a Patroni primary with Matriarch replicas'],
] as const

told(
  'when the agent of a Matriarch primary is killed, its server is fenced before a Patroni member takes over',
  async () => {
    const { leader } = await both.become('mpp')
    await both.losesLead(leader, async () => leader.signalAgent('SIGKILL'), ASYNC_WINDOW_MS + LEASE_MS)
  },
)

for (const [kinds, who] of LEADERS) {
  told(
    `when the postmaster of ${who} is killed, it is restarted on the same member, but with primary_start_timeout 0 a replica takes over`,
    async () => {
      const { leader } = await both.become(kinds)
      const killed = leader.postmasterPid()
      await both.keepsLead(leader, async () => {
        leader.killPostmaster()
        await until('there is a new postmaster', HEAL_MS, () => (leader.postmasterPid() ?? killed) !== killed)
      })
      await both.configure({ primary_start_timeout: 0 })
      await both.losesLead(leader, async () => leader.killPostmaster(), ASYNC_WINDOW_MS)
      await both.configure({ primary_start_timeout: null })
    },
  )

  told(
    `when the host of ${who} is lost, a replica takes over, and only writes that were not yet replicated are lost`,
    async () => {
      const { leader } = await both.become(kinds)
      const from = leader.logSize()
      await both.losesLead(leader, () => leader.killHost(), ASYNC_WINDOW_MS)
      assert.doesNotMatch(leader.logSince(from), /\d{7} bytes of WAL/, 'the padding of a segment is no lost WAL')
    },
  )

  told(`when the agent of ${who} is stopped cleanly, a replica takes over, and no commit is lost`, async () => {
    const { leader } = await both.become(kinds)
    await both.losesLead(leader, () => leader.stop(HEAL_MS))
  })
}

told(
  'when the agent of a Patroni primary is killed, Matriarch replicas do not take over while its server runs, even if that server refuses their logins',
  async () => {
    const { leader, replicas } = await both.become('pmm')
    const seeItAlive = async (): Promise<void> => {
      const sizes = replicas.map((one) => one.logSize())
      const line = 'is still alive without an agent'
      await until(line, HEAL_MS, () => replicas.every((one, i) => one.logSince(sizes[i]).includes(line)))
    }
    await both.keepsLead(leader, async () => {
      leader.signalAgent('SIGKILL')
      await seeItAlive()
      await leader.sql('ALTER ROLE rewind_user CONNECTION LIMIT 0')
      await until('a login is refused', HEAL_MS, () => leader.logSince().includes('too many connections for role'))
      await sleep(LEASE_MS * 1.25)
      // While the replicas stream, even a refusal proves that the primary runs.
      await seeItAlive()
      await leader.sql('ALTER ROLE rewind_user CONNECTION LIMIT -1')
      await leader.start()
    })
    assertNoBug(both.cluster)
  },
)
