import { test } from 'node:test'
import type { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { HEAL_MS, SideBySide } from '../support/side-by-side.ts'
import { withLogs } from '../support/story.ts'

/** The standby leader, once the other running member streams from it. */
function standbyLeader({ members }: Cluster): Promise<Member> {
  return until('a standby leader and its replica', HEAL_MS, async () => {
    const running = members.filter(({ isRunning }) => isRunning)
    for (const member of running) {
      if ((await member.report())?.state !== 'running') return null
    }
    for (const member of running) {
      if ((await member.rest('GET', '/standby-leader'))?.status !== 200) continue
      const rows = await member.sql("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'")
      return rows.length === running.length - 1 && member
    }
    return null
  })
}

async function begin(cluster: Cluster): Promise<void> {
  for (const member of cluster.members) {
    await member.start()
    await standbyLeader(cluster)
  }
}

async function copies(source: Member, { members }: Cluster, table: string): Promise<void> {
  await source.sql(`CREATE TABLE ${table} ()`)
  for (const member of members) await until(`${member.name} has ${table}`, HEAL_MS, () => member.sql(`TABLE ${table}`))
}

for (const [kinds, tool] of [
  ['mp', 'patroni'],
  ['pm', 'matriarch'],
] as const) {
  test(`a standby cluster of Patroni and Matriarch members, whose remote primary ${tool} runs, keeps replicating through switchovers and a lost host, and can be promoted and demoted`, async (t) => {
    const remote = await SideBySide.start(kinds.slice(1), { scope: 'remote', members: ['r1'] })
    t.after(() => remote.cluster.destroy())
    const source = remote.cluster.member('r1')
    const site = await SideBySide.start(kinds, {
      begin,
      dcs: { standby_cluster: { host: '127.0.0.1', port: source.pgPort } },
    })
    const { cluster } = site
    t.after(() => cluster.destroy())
    const leads = (name: string): Promise<boolean> =>
      until(`${name} leads`, HEAL_MS, async () => (await standbyLeader(cluster)).name === name)
    try {
      for (const [by, candidate] of [
        ['matriarch', 'n2'],
        ['patroni', 'n1'],
      ] as const) {
        await copies(source, cluster, `before_${by}`)
        await site.order(by, 'switchover', '--candidate', candidate, '--force')
        await leads(candidate)
      }
      await cluster.member('n1').killHost()
      await leads('n2')
      await cluster.revive()
      await copies(source, cluster, 'after_loss')
      await remote.order(
        tool,
        'demote-cluster',
        '--host',
        '127.0.0.1',
        '--port',
        String(cluster.member('n2').pgPort),
        '--force',
      )
      await site.order(tool, 'promote-cluster', '--force')
      await copies(await cluster.writable(HEAL_MS), remote.cluster, 'after_promotion')
      await copies(await cluster.writable(HEAL_MS), cluster, 'before_demotion')
      await site.order('patroni', 'demote-cluster', '--host', '127.0.0.1', '--port', String(source.pgPort), '--force')
      await remote.order(tool, 'promote-cluster', '--force')
      await copies(await remote.cluster.writable(HEAL_MS), cluster, 'after_demotion')
      assertNoBug(cluster)
    } catch (error) {
      throw withLogs(withLogs(error, cluster), remote.cluster)
    }
  })
}
