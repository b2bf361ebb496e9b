import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import type { CtlResult } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { signalAll } from '../../harness/processes.ts'
import { readyForUpgrade } from '../../harness/upgrade/scene.ts'
import { until } from '../../harness/wait.ts'
import { ends, LIMIT_MS, majorOf, NEWER, nothingIsLost, stories } from '../scene.ts'

const told = stories({ members: ['db1', 'db2', 'db3'] })

async function converts({ dataDir }: Member, command: Promise<CtlResult>): Promise<void> {
  await until('pg_upgrade runs the new server', LIMIT_MS, () =>
    ['old', 'new/postmaster.pid'].every((name) => existsSync(`${dataDir}.upgrade/${name}`)),
  ).catch(async () => assert.fail(`pg_upgrade was not seen: ${JSON.stringify(await command)}`))
}

told('if pg_upgrade refuses the data, the primary does not stop and clients see no error', async (scene) => {
  const leader = await readyForUpgrade(scene.cluster)
  await leader.sql('CREATE TABLE handlers (handler regproc)')
  const postmaster = leader.postmasterPid()
  await ends(scene.newer.inPlace(), 1, /was aborted.*reg\* data types.*public\.handlers\.handler.*\(logs: /)
  assert.equal(leader.postmasterPid(), postmaster)
  await nothingIsLost(scene)
  assert.deepEqual(scene.clients.errors, [])
  assert.equal(await scene.cluster.healthy(LIMIT_MS), leader)
  await leader.sql('DROP TABLE handlers')
})

told(
  'if the replica that is kept for a rollback lacks the last WAL, the upgrade is aborted and the old version keeps running',
  async (scene) => {
    const { cluster, newer } = scene
    const [leader, kept] = [await readyForUpgrade(cluster), cluster.member('db3')]
    const command = newer.inPlace('--keep', kept.name)
    await until('the leader prepares', LIMIT_MS, () => existsSync(`${leader.dataDir}.upgrade`))
    const [receiver] = await kept.sql('SELECT pid FROM pg_stat_wal_receiver')
    const pids = [Number(receiver?.['pid'])]
    signalAll(pids, 'SIGSTOP')
    await leader.sql('SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = $1', [
      kept.name,
    ])
    await ends(command, 1, /was aborted.*db3, the way back, does not have all WAL/).finally(() =>
      signalAll(pids, 'SIGCONT'),
    )
    await nothingIsLost(scene)
  },
)

told(
  'if the agent is killed while pg_upgrade runs, the next agent ends pg_upgrade and starts the old version',
  async (scene) => {
    const leader = await readyForUpgrade(scene.cluster)
    const command = scene.newer.inPlace()
    await converts(leader, command)
    leader.signalAgent('SIGKILL')
    await leader.agentEnd()
    await leader.start()
    await ends(command, 1, /was aborted/)
    await nothingIsLost(scene)
    await scene.cluster.healthy(LIMIT_MS)
    assert.equal(existsSync(`${leader.dataDir}.upgrade`), false)
  },
)

told(
  "if the leader's host is lost while pg_upgrade converts its data, a replica takes over, and the old leader rejoins later",
  async (scene) => {
    const leader = await readyForUpgrade(scene.cluster)
    const command = scene.newer.inPlace()
    await converts(leader, command)
    await leader.killHost()
    await ends(command, 1, /was aborted.*has lost the lock/)
    await nothingIsLost(scene)
    await leader.start()
    assert.notEqual(await scene.cluster.healthy(LIMIT_MS), leader)
  },
)

told(
  "if all hosts are lost after the upgrade has passed its point of no return, the new version starts, although each member's configuration has the old bin_dir",
  async (scene) => {
    const { cluster, newer } = scene
    const leader = await readyForUpgrade(cluster)
    const from = leader.logSize()
    const command = newer.inPlace()
    await until('it is decided', 2 * LIMIT_MS, () => leader.logSince(from).includes('Upgrade in place: settle files'))
    await Promise.all(cluster.members.map((member) => member.killHost()))
    await Promise.all(cluster.members.map((member) => member.start()))
    await command
    await nothingIsLost(scene)
    await ends(newer.inPlace(), 0, /keeps the data/)
    assert.equal(await majorOf(leader), NEWER.major)
  },
)

told(
  'after upgrade finish all members run the new version, upgrade back is refused, and a replica can take over',
  async (scene) => {
    const { cluster, newer } = scene
    await ends(newer.upgrade('finish'), 1, /Type the name of the cluster/)
    await ends(newer.upgrade('finish', '--force'), 0, /links its files, or else is reinitialized/)
    const leader = await cluster.healthy(LIMIT_MS)
    for (const member of cluster.members) assert.equal(await majorOf(member), NEWER.major)
    await ends(newer.upgrade('back', '--force'), 1, /no way back/)
    await leader.stop(LIMIT_MS)
    await cluster.writable(LIMIT_MS, { otherThan: leader })
    await nothingIsLost(scene)
  },
)
