// Changes of the primary, and members that return or are copied.
import type { Member } from '../../test/harness/member.ts'
import { removeTree } from '../../test/harness/remove-tree.ts'
import { until } from '../../test/harness/wait.ts'
import { HEAL_MS } from '../bench.ts'
import { FAULTS, FURTHER_EVENTS } from '../faults.ts'
import { probe, streamsAfterMs } from '../probe.ts'
import type { Figures } from '../run.ts'
import { backlogMb, checkChurn, checkRows, writeWal } from './data.ts'
import { expect, flushDisk, LIMIT_MS, timed } from './programs.ts'
import { type Stage, suspend } from './stage.ts'
import type { Turn } from './task.ts'

/** Runs a scenario of the failover benchmark. */
async function scenario({ bench }: Stage, name: string): Promise<Figures> {
  const found = [...FAULTS, ...FURTHER_EVENTS].find((one) => one.name === name)
  if (!found) throw new Error(`the failover benchmark has no scenario ${name}`)
  return checked(await found.run(bench))
}

function checked(figures: Figures): Figures {
  expect('the number of lost commits', String(figures['lost']), '0')
  expect('the time with two writers', String(figures['dualWriteMs']), '0')
  return figures
}

export function switchover({ stage, measure }: Turn): Promise<void> {
  return measure('agent', () => scenario(stage, 'switchover'))
}

export function loseHost({ stage, measure }: Turn): Promise<void> {
  return measure('agent', () => scenario(stage, 'host-silent'))
}

export async function returnReplica({ stage, primary, measure }: Turn): Promise<void> {
  const [replica] = stage.standbysOf(primary)
  await replica.stop(HEAL_MS)
  const rows = await writeWal(primary, backlogMb(stage.seed))
  const [end] = await primary.sql('SELECT pg_current_wal_lsn() AS lsn')
  await stage.archived(primary)
  await flushDisk()
  await measure('agent', async () => {
    const hasReplayed = 'SELECT FROM pg_stat_replication WHERE application_name = $1 AND replay_lsn >= $2'
    const ms = await timed(async () => {
      await streamsAfterMs(replica, primary, () => replica.start())
      await until(
        `${replica.name} has caught up`,
        HEAL_MS,
        async () => (await primary.sql(hasReplayed, [replica.name, end?.['lsn']])).length > 0,
      )
    })
    await checkChurn(replica, rows)
    return { ms }
  })
}

/** The standbys have the WAL, but replay it only once the killed primary's leader lock is deleted. So no time for detection is counted. */
export function failOverWithBacklog({ stage, primary, measure }: Turn): Promise<void> {
  const { bench, cluster } = stage
  const resumes: (() => void)[] = []
  const resumeReplay = (): void => {
    for (const resume of resumes.splice(0)) resume()
  }
  const lock = cluster.key('leader')
  let [rows, failoverMs] = [0, Number.NaN]
  return measure('agent', async () => {
    const figures = await probe(bench, {
      load: async (old, { repair }) => {
        repair(async () => resumeReplay())
        // Patroni would end a pause by pg_wal_replay_pause().
        for (const standby of stage.standbysOf(old)) resumes.push(await suspend(standby, 'startup'))
        rows = await writeWal(old, backlogMb(stage.seed))
        await stage.archived(old)
        await flushDisk()
      },
      act: async (old, { clients }) => {
        await old.killHost()
        await until('the leader lock is gone', HEAL_MS, async () => {
          if ((await cluster.store.get(lock)) === old.name) await cluster.store.delete(lock)
          return true
        })
        const since = performance.now()
        resumeReplay()
        const first = await until('commits resume', HEAL_MS, () =>
          clients.commits.find(({ at, target }) => at > since && target !== old.name),
        )
        failoverMs = Math.ceil(first.at - since)
      },
    })
    await checkChurn(primary, rows)
    return { ...checked(figures), failoverMs }
  })
}

export async function addReplica({ stage, primary, measure }: Turn): Promise<void> {
  const [replica] = stage.standbysOf(primary)
  await replica.stop(HEAL_MS)
  await removeTree(replica.dataDir)
  await flushDisk()
  await measure('agent', () =>
    copied(stage, replica, () => streamsAfterMs(replica, primary, () => replica.start(), LIMIT_MS)),
  )
}

export function reinitialize({ stage, primary, measure }: Turn): Promise<void> {
  const [replica] = stage.standbysOf(primary)
  return measure('agent', () =>
    copied(stage, replica, async () => (await scenario(stage, 'new-copy'))['rejoinMs'] ?? Number.NaN),
  )
}

async function copied(stage: Stage, replica: Member, copy: () => Promise<number>): Promise<Figures> {
  const before = stage.bytesTo(replica)
  const figures = { ms: await copy(), replicaBytes: stage.bytesTo(replica) - before }
  await checkRows(stage.seed, replica.dataDir)
  return figures
}
