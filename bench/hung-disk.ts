import { randomInt } from 'node:crypto'
import { chmodSync, mkdirSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import { Disk } from '../test/harness/disk.ts'
import type { ConfigDocument } from '../test/harness/member.ts'
import { giveTo, serverUser } from '../test/harness/server-user.ts'
import { sleep } from '../test/harness/wait.ts'
import type { Bench } from './bench.ts'
import { probe } from './probe.ts'
import type { Figures } from './run.ts'
import { forgetFailover, QUORUM, type Scenario } from './scenarios.ts'

const DISK_MB = 1000
/** Patroni keeps such a primary, so its outage lasts until the disk is back. */
const HANG_MS = 60_000

export const DISK_HUNG: Scenario = {
  name: 'disk-hung',
  repeats: true,
  ...QUORUM,
  settings: { ...QUORUM.settings, primary_stall_timeout: 5 },
  prepare: mountDisks,
  run: hangDisk,
}

async function mountDisks({ cluster, disks }: Bench): Promise<void> {
  for (const member of cluster.members) {
    const { folder, dataDir } = member
    const { parameters } = member.config['postgresql'] as { parameters: ConfigDocument }
    // The harness keeps dynamic shared memory in the data directory, where the freeze would stop every query. PostgreSQL's default does not.
    parameters['min_dynamic_shared_memory'] = '16MB'
    mkdirSync(dataDir, { recursive: true })
    disks.set(member, await Disk.mount(dataDir, DISK_MB))
    // initdb and pg_basebackup want an empty directory.
    rmdirSync(join(dataDir, 'lost+found'))
    chmodSync(dataDir, 0o700)
    giveTo(serverUser(), folder, dataDir)
  }
}

async function hangDisk(bench: Bench): Promise<Figures> {
  const over = new AbortController()
  let thawed: Promise<void> | undefined
  const after = async (): Promise<void> => {
    over.abort()
    await thawed
  }
  try {
    return await probe(bench, {
      before: async () => {
        await forgetFailover(bench.cluster, 'stall_failover_at')
        await sleep(randomInt(bench.timing.loopWait * 1000))
      },
      act: async (old) => {
        const thaw = await bench.disks.get(old)?.freeze()
        thawed = sleep(HANG_MS, null, { signal: over.signal }).then(thaw, thaw)
      },
      inPlace: true,
      after,
    })
  } finally {
    await after()
  }
}
