// The chaos lab blames the agent for damaged data. That is fair only if its power loss does no damage to a PostgreSQL without an agent.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Disk } from '../../harness/disk.ts'
import { freePorts } from '../../harness/ports.ts'
import { processTree, signalAll } from '../../harness/processes.ts'
import { postgresBin } from '../../harness/programs.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { command } from '../../harness/shell.ts'
import { until } from '../../harness/wait.ts'

const LOSSES = 10
const LIMIT_MS = 120_000
const TRANSACTIONS = 100
const user = serverUser()

test("the lab's power loss neither damages a page nor loses a commit, although another mount namespace keeps the old file system", {
  skip: !user && 'only root can mount a disk',
  timeout: 1_200_000,
}, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-power-'))
  const [mount, data] = [join(folder, 'disk'), join(folder, 'disk/data')]
  mkdirSync(mount)
  chmodSync(folder, 0o755)
  const disk = await Disk.mount(mount, 600, ['noauto_da_alloc', 'discard'])
  giveTo(user, folder, mount)
  const [port] = await freePorts(1)
  const as = ['setpriv', `--reuid=${user?.uid}`, `--regid=${user?.gid}`, '--clear-groups', 'env', '-C', folder]
  const env = [`PGDATA=${data}`, `PGHOST=${folder}`, `PGPORT=${port}`, 'PGDATABASE=postgres']
  const pg = (program: string, ...words: string[]) => command([...as, ...env, join(postgresBin(), program), ...words])
  const start = () => pg('pg_ctl', 'start', '-l', join(folder, 'log'), '-o', `-k ${folder} -c listen_addresses=`)
  let server: readonly number[] = []
  const holders: ReturnType<typeof spawn>[] = []
  t.after(async () => {
    signalAll(server, 'SIGKILL')
    for (const holder of holders) holder.kill('SIGKILL')
    await disk.close()
    rmSync(folder, { recursive: true })
  })

  await pg('initdb', '--data-checksums')
  await start()
  await pg('pgbench', '-i', '-q', '-s', '2')
  await pg('psql', '-c', 'CREATE EXTENSION amcheck')
  for (let loss = 1; loss <= LOSSES; loss++) {
    const postmaster = Number.parseInt(readFileSync(join(data, 'postmaster.pid'), 'utf8'), 10)
    server = processTree(postmaster)
    // Each host of the lab that starts has such a namespace. It ends while the next server works, as another host's next fault would end it.
    holders.push(spawn('unshare', ['--mount', '--propagation=private', 'sleep', '1200']))
    await pg('pgbench', '-n', '-t', String(TRANSACTIONS))
    await pg('psql', '-c', 'CHECKPOINT')
    // A freeze empties the journal, as the lab's hung disk does. A replay of the journal would otherwise repair stale metadata.
    const thaw = await disk.freeze()
    await thaw()
    for (const former of holders.splice(0, holders.length - 1)) {
      former.kill('SIGKILL')
      await once(former, 'exit')
    }
    // These statements leave written pages in the page cache, and create and delete files.
    await pg(
      'psql',
      '-c',
      'VACUUM FULL pgbench_tellers',
      '-c',
      'UPDATE pgbench_accounts SET bid = bid WHERE aid % 9 = 0',
      '-c',
      'VACUUM',
    )
    server = processTree(postmaster)
    signalAll(server, 'SIGSTOP')
    await disk.turnReadOnly()
    signalAll(server, 'SIGKILL')
    await until('the disk is mounted again', LIMIT_MS, () => disk.remount().then(() => true))
    rmSync(join(data, 'postmaster.pid'), { force: true })
    rmSync(join(folder, `.s.PGSQL.${port}.lock`), { force: true })
    await start()
    const rows = await pg('psql', '-Atc', 'SELECT count(*) FROM pgbench_history')
    assert.equal(Number(rows), loss * TRANSACTIONS)
  }
  await pg('pg_amcheck', '--heapallindexed', 'postgres')
  await pg('pg_ctl', 'stop')
  server = []
  assert.match(await pg('pg_checksums', '--check'), /Bad checksums:\s+0/)
})
