import assert from 'node:assert/strict'
import { after } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { armedPrimary } from '../../harness/fast-failover.ts'
import { dualWriteMs } from '../../harness/ledger.ts'
import type { Member } from '../../harness/member.ts'
import { sleep, until } from '../../harness/wait.ts'
import { assertNothingLost } from '../../support/looks.ts'
import { story } from '../../support/story.ts'
import { backElsewhere, whileWriting } from '../../support/writing.ts'

const LIMIT_MS = 60_000
/** The `fast_failover_timeout`: twice the default, because the machine runs other tests too. */
const TIMEOUT_MS = 3000

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 5 * LIMIT_MS)
const replicasOf = (primary: Member): readonly Member[] => cluster.members.filter((member) => member !== primary)

async function armedWithWitness(): Promise<Member> {
  const primary = await armedPrimary(cluster, LIMIT_MS)
  await until('doctor says that the witness votes', LIMIT_MS, async () =>
    /replicas: n\d, n\d, n\d and the witness at/.test((await ctl(cluster, ['doctor'])).stdout.replace(/\s+/g, ' ')),
  )
  return primary
}

after(() => cluster?.destroy())

told(
  'with fast failover on four members and a witness, the primary is not suspended when two replicas are lost, one of them the Raft leader',
  async () => {
    cluster = await Cluster.create({
      checkout: process.cwd(),
      store: 'raft',
      witnesses: 1,
      scope: 'witness',
      members: ['n1', 'n2', 'n3', 'n4'],
      // The ttl is so long that a test would time out if its failover waited for the DCS lease to expire.
      timing: { ttl: 120, loopWait: 2, retryTimeout: 20 },
      purpose: 'witness',
      dcs: {
        synchronous_mode: 'quorum',
        synchronous_node_count: 2,
        fast_failover: true,
        fast_failover_timeout: TIMEOUT_MS / 1000,
      },
    })
    await cluster.bootstrap(2 * LIMIT_MS)
    const primary = await armedWithWitness()
    const [first = assert.fail(), second = assert.fail()] = replicasOf(primary)
    await cluster.store.leadFrom?.(first.config)
    for (const lost of [first, second]) lost.freezeHost()
    await until('it is armed with the last replica', LIMIT_MS, () =>
      /Fast failover is active, voters: n\d and the witness/.test(
        primary
          .logSince()
          .match(/Fast failover is .*/g)
          ?.at(-1) ?? '',
      ),
    )
    await sleep(TIMEOUT_MS)
    await primary.sql('CREATE TABLE goes_on ()')
    assert.doesNotMatch(primary.logSince(), /peer lease expired/)
    for (const lost of [first, second]) await lost.killHost()
    await cluster.revive()
    assert.equal(await armedWithWitness(), primary)
  },
)

told(
  'when the primary and a replica are lost together, the consent of the witness completes the majority for a fast failover, and no commit is lost',
  async () => {
    const old = await armedWithWitness()
    await until('all standbys count for the quorum', LIMIT_MS, async () =>
      (await cluster.rows()).every(({ role }) => role === 'leader' || role === 'quorum_standby'),
    )
    const [neighbour = assert.fail(), ...others] = replicasOf(old)
    const loseSite = async (): Promise<void> => {
      assert.equal(await armedWithWitness(), old)
      for (const lost of [old, neighbour]) lost.freezeHost()
    }
    const { writer, since } = await whileWriting(cluster, loseSite, backElsewhere(old.name, LIMIT_MS))
    const next = await cluster.writable(LIMIT_MS, { otherThan: old })
    assert.equal(dualWriteMs(writer.acknowledged, old.name, next.name, since), 0)
    assert.match(others.map((one) => one.logSince()).join(), /with the consent of n\d, n\d, the witness at/)
    for (const lost of [old, neighbour]) await lost.killHost()
    await cluster.revive()
    assertNothingLost(await writer.account())
  },
)
