import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from '../test/harness/cluster.ts'
import type { Member } from '../test/harness/member.ts'
import { query } from '../test/harness/sql.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { type Bench, HEAL_MS } from './bench.ts'
import { probe } from './probe.ts'
import type { Figures } from './run.ts'
import type { Scenario } from './scenarios.ts'

/** The primary's host goes silent while WAL does not flow as it should. */
export const SLOW_WAL: readonly Scenario[] = [
  { name: 'host-lost-archive-hangs', run: withHangingArchive },
  { name: 'host-lost-bulk-load', run: afterBulkLoad },
]

/** The name of a marker file beside the data directory, which is the working directory of `restore_command`. */
const HANGS = 'archive-hangs'
const RESTORE_COMMAND = `while [ -e ../${HANGS} ]; do sleep 1; done; exit 1 # %f %p`

async function withHangingArchive(bench: Bench): Promise<Figures> {
  const { cluster } = bench
  const files = cluster.members.map(({ folder }) => join(folder, HANGS))
  const repair = (): void => {
    for (const file of files) rmSync(file, { force: true })
  }
  await useRestoreCommand(cluster, RESTORE_COMMAND)
  try {
    await bench.ready()
    for (const file of files) writeFileSync(file, '')
    return await probe(bench, {
      waitsForLease: true,
      act: async (old, moment) => moment.repair(await bench.silence(old)),
      after: async () => repair(),
    })
  } finally {
    repair()
    await cluster.revive()
    await useRestoreCommand(cluster, null)
  }
}

async function useRestoreCommand(cluster: Cluster, command: string | null): Promise<void> {
  const leader = await cluster.healthy(HEAL_MS)
  const answer = await leader.rest('PATCH', '/config', { postgresql: { recovery_conf: { restore_command: command } } })
  if (answer?.status !== 200) throw new Error(`PATCH /config: ${answer?.status} ${answer?.text}`)
  for (const member of cluster.members.filter((one) => one !== leader))
    await until(`${member.name} has the restore_command`, HEAL_MS, async () => {
      await sleep(200)
      const [row] = await member.sql('SHOW restore_command')
      return String(row?.['restore_command']).includes(HANGS) === (command !== null)
    })
}

const LINK_KBIT = 100_000
/** Writes about 250 MB of WAL. The leader publishes its new WAL position before the throttled link has carried that much. */
const BULK_LOAD = 'CREATE TABLE bulk AS SELECT repeat(md5(i::text), 30) AS text FROM generate_series(1, 250000) i'
const LEAST_LAG_BYTES = 50 * 2 ** 20

/** Loses the primary's host while the standbys lag behind a bulk load. Commits already wait before the loss, so the outage is measured from the loss. */
async function afterBulkLoad(bench: Bench): Promise<Figures> {
  const { cluster, world } = bench
  const primary = await cluster.healthy(HEAL_MS)
  await primary.sql('DROP TABLE IF EXISTS bulk')
  let speedUp: (() => Promise<void>) | null = await world.network.slow(primary.name, {
    kind: 'throttle',
    kbit: LINK_KBIT,
  })
  const after = async (): Promise<void> => {
    await speedUp?.()
    speedUp = null
  }
  let lagBytes = 0
  const load = async (old: Member): Promise<void> => {
    // The commit of the bulk load is never acknowledged.
    void query(old.server, BULK_LOAD, [], HEAL_MS).catch(() => undefined)
    await until('the standbys lag behind the published position', 120_000, async () => {
      await sleep(500)
      const status = JSON.parse((await cluster.store.get(cluster.key('status'))) ?? '{}') as { optime?: number }
      const [row] = await old.sql(`SELECT (max(flush_lsn) - '0/0')::float8 AS lsn FROM pg_stat_replication`)
      lagBytes = (status.optime ?? 0) - Number(row?.['lsn'])
      return lagBytes >= LEAST_LAG_BYTES
    })
  }
  try {
    return {
      ...(await probe(bench, { load, act: async (old, { repair }) => repair(await bench.silence(old)), after })),
      lagMb: Math.floor(lagBytes / 2 ** 20),
    }
  } finally {
    await after()
  }
}
