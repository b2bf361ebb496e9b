import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { isLostTail, reigns } from '../harness/ledger.ts'
import { assertLeads, assertNoBug } from '../support/looks.ts'
import { story, withLogs } from '../support/story.ts'
import { backElsewhere, replicated, whileWriting, writesGoOn } from '../support/writing.ts'

const TIMING = { ttl: 10, loopWait: 2, retryTimeout: 3 }
const LIMIT_MS = 60_000
const ROUNDS = 3

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'raft',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    store: 'raft',
    purpose: 'raft',
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

for (let round = 1; round <= ROUNDS; round += 1) {
  told(
    `dcs 3.8 when the host that is both the primary and the Raft leader is lost, another member takes over (round ${round})`,
    async () => {
      const leader = await cluster.healthy(LIMIT_MS)
      await cluster.store.leadFrom(leader.config)
      const { writer, since } = await whileWriting(
        cluster,
        () => replicated(cluster, leader, LIMIT_MS).then(() => leader.killHost()),
        backElsewhere(leader.name, LIMIT_MS),
      )
      await leader.start()
      const next = await cluster.healthy(LIMIT_MS)
      assert.deepEqual(reigns(writer.acknowledged, 0), [leader.name, next.name])
      const account = await writer.account()
      assert.ok(isLostTail(account, writer.acknowledged, { node: leader.name, at: since, windowMs: 0 }))
      await assertLeads(cluster, next)
    },
  )
}

told('the primary keeps its lock and its clients while the Raft leadership moves between the members', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const { writer } = await whileWriting(
    cluster,
    async () => {
      for (const member of cluster.members) {
        const { self_addr: address } = member.config['raft'] as { self_addr: string }
        const moved = await ctl(cluster, ['raft', 'transfer', address])
        assert.equal(moved.code, 0, moved.stderr)
        const { stdout } = await ctl(cluster, ['raft', 'status'])
        assert.match(stdout, new RegExp(`${address} +\\| Leader +\\| connected`))
      }
    },
    (writing) => writesGoOn(writing, LIMIT_MS),
  )
  assert.deepEqual(writer.interruptions, [])
  assert.deepEqual(reigns(writer.acknowledged, 0), [leader.name])
  await assertLeads(cluster, leader)
})

told(
  'a second agent with the name of a running member exits with an error, and is not added to the Raft group as a voter',
  async () => {
    const voters = async (): Promise<number> =>
      ((await ctl(cluster, ['raft', 'status'])).stdout.match(/127\.0\.0\.1:\d+ +\|/g) ?? []).length
    assert.equal(await voters(), 3)
    const second = await cluster.addMember('n2', 'second-n2')
    await second.start()
    assert.equal((await second.agentEnd()).code, 1)
    assert.match(second.logSince(), /there is already a node named 'n2' running/)
    cluster.members.pop()
    assert.equal(await voters(), 3, second.logSince())
  },
)

told('no agent has logged a bug report or a stack trace', async () => assertNoBug(cluster))
