// The steps that the way from the last release and the way from Patroni have in common.
import assert from 'node:assert/strict'
import type { Cluster } from '../harness/cluster.ts'
import { reigns } from '../harness/ledger.ts'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertNothingLost } from '../support/looks.ts'
import { allVote, backElsewhere, whileWriting, writesGoOn } from '../support/writing.ts'

const LIMIT_MS = 120_000

export async function storedMode(cluster: Cluster): Promise<unknown> {
  const config = JSON.parse((await cluster.store.get(cluster.key('config'))) ?? '') as Record<string, unknown>
  return config['synchronous_mode']
}

/** Waits until the configuration, the `sync` key and PostgreSQL agree that each commit waits for either standby. */
export async function quorumInForce(cluster: Cluster): Promise<void> {
  await until('the mode is quorum', LIMIT_MS, async () => (await storedMode(cluster)) === 'quorum')
  const primary = await cluster.healthy(LIMIT_MS)
  await allVote(cluster, LIMIT_MS)
  await until('commits wait for either standby', LIMIT_MS, async () => {
    const rows = await primary.sql("SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'")
    return rows.length === 2
  })
}

/** Kills a host, and deletes its keys as the end of its lease would. So the lease can be long enough for a busy machine. */
export async function loseHost(cluster: Cluster, primary: Member): Promise<void> {
  await primary.killHost()
  for (const key of [`members/${primary.name}`, 'leader']) await cluster.store.delete(cluster.key(key))
}

/** Runs `work` while clients write, and asserts that none of them gets an error or loses a row. */
export async function assertUnnoticed(cluster: Cluster, work: () => Promise<unknown>): Promise<void> {
  const primary = await cluster.healthy(LIMIT_MS)
  const { writer } = await whileWriting(cluster, work, (writing) => writesGoOn(writing, LIMIT_MS))
  assert.deepEqual(writer.interruptions, [])
  assert.deepEqual(reigns(writer.acknowledged, 0), [primary.name])
  assertNothingLost(await writer.account())
}

/** Asserts that a standby replaces a lost primary with every acknowledged row, and that the old primary returns to the quorum. */
export async function assertFailsOver(cluster: Cluster): Promise<void> {
  await quorumInForce(cluster)
  const old = await cluster.healthy(LIMIT_MS)
  const { writer } = await whileWriting(cluster, () => loseHost(cluster, old), backElsewhere(old.name, LIMIT_MS))
  const next = await cluster.writable(LIMIT_MS)
  await old.start()
  await quorumInForce(cluster)
  assert.deepEqual(reigns(writer.acknowledged, 0), [old.name, next.name])
  assertNothingLost(await writer.account())
}
