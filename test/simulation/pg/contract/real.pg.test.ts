import { execFile } from 'node:child_process'
import { cp, mkdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { sleep, until } from '../../../harness/wait.ts'
import { leaveRoot, newCluster } from '../../../support/postgres.ts'
import { type Lab, type Name, postgresContract } from './rules.ts'

await leaveRoot()

const exec = promisify(execFile)
const LIMIT_MS = 60_000
const RETRY_MS = 100

const bytes = (lsn: string) => lsn.split('/').reduce((sum, part) => sum * 2 ** 32 + Number.parseInt(part, 16), 0)

async function openLab(): Promise<Lab> {
  const primary = await newCluster()
  const archive = join(primary.root, 'archive')
  await mkdir(archive)
  // Autovacuum and the background writer are off, so that an idle server writes no WAL and a standby's minimum recovery point stays where it is.
  await primary.configure(`archive_mode = on
archive_command = 'cp %p ${archive}/.%f && mv ${archive}/.%f ${archive}/%f'
wal_retrieve_retry_interval = ${RETRY_MS}
wal_keep_size = 256MB
autovacuum = off
bgwriter_lru_maxpages = 0
`)
  await primary.start()
  await primary.sql('CREATE TABLE t (id serial)')
  const servers = { primary, standby: await primary.standby(), second: await primary.standby() }
  const run = (name: Name, program: string, ...words: string[]) =>
    exec(join(primary.binDir, program), [...words, '-D', servers[name].dataDir], {
      env: { ...process.env, LC_ALL: 'C' },
    })
  const isTrue = async (name: Name, sql: string) => (await servers[name].sql(sql)) === 't'

  async function set(name: Name, settings: Readonly<Record<string, string>>): Promise<void> {
    const entries = Object.entries(settings)
    await servers[name].configure(entries.map(([key, value]) => `${key} = '${value}'\n`).join(''))
    if (await run(name, 'pg_ctl', 'reload').catch(() => null)) {
      const inForce = entries.map(([key, value]) => `current_setting('${key}') = '${value}'`).join(' AND ')
      await until('the reload', LIMIT_MS, () => isTrue(name, `SELECT ${inForce}`))
    }
  }

  const lab: Lab = {
    start: (name) => servers[name].start(),
    async startWithSlowReplay(name) {
      // PostgreSQL applies this delay only to the WAL after the minimum recovery point, so the standby still opens for connections.
      await set(name, { recovery_min_apply_delay: '1h' })
      await lab.start(name)
      return () => set(name, { recovery_min_apply_delay: '0' })
    },
    crash: async (name) => void (await run(name, 'pg_ctl', 'stop', '-m', 'immediate')),
    promote: async (name) => void (await run(name, 'pg_ctl', 'promote')),
    follow: (name, { upstream, withSlot, withArchive }) =>
      set(name, {
        primary_conninfo: upstream
          ? `host=${servers[upstream].socketDir} port=${servers[upstream].port} user=postgres application_name=${name}`
          : '',
        primary_slot_name: withSlot ? name : '',
        restore_command: withArchive ? `cp ${archive}/%f %p` : '',
      }),
    createSlot: async (at, name) =>
      void (await servers[at].sql(`SELECT pg_create_physical_replication_slot('${name}')`)),
    async waitFor(standby) {
      await set('primary', { synchronous_standby_names: standby })
      // Backends wait for the standby only after the checkpointer has reloaded the setting, which a checkpoint ensures.
      await primary.sql('CHECKPOINT')
    },
    async commit(name) {
      let isAcknowledged = false
      servers[name].sql('INSERT INTO t DEFAULT VALUES').then(
        () => (isAcknowledged = true),
        // The INSERT fails if the server is stopped while it waits. The commit then stays unacknowledged.
        () => {},
      )
      const waits = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
      await until('the commit is flushed', LIMIT_MS, async () => isAcknowledged || (await isTrue(name, waits)))
      return { end: (await lab.look(name)).position, isAcknowledged: () => isAcknowledged }
    },
    async archive(name) {
      const file = await servers[name].sql('SELECT pg_walfile_name(pg_switch_wal())')
      await until(`${file} is archived`, LIMIT_MS, () => readFile(join(archive, file)))
    },
    async snapshot(name) {
      const copy = join(primary.root, 'snapshot')
      await cp(servers[name].dataDir, copy, {
        recursive: true,
        filter: (path) => !/postmaster\.pid|archive_status\/./.test(path),
      })
      return async (onto) => {
        const { dataDir, port, socketDir } = servers[onto]
        await rm(dataDir, { recursive: true })
        await cp(copy, dataDir, { recursive: true })
        await servers[onto].configure(`port = ${port}\nunix_socket_directories = '${socketDir}'\n`)
      }
    },
    async recoverAlone(name) {
      const words = ['--single', '-D', servers[name].dataDir, '-c', 'archive_command=false', 'template1']
      const recovery = exec(join(primary.binDir, 'postgres'), words)
      recovery.child.stdin?.end()
      await recovery
      const { stdout } = await run(name, 'pg_controldata')
      return bytes(/Latest checkpoint location: +(\S+)/.exec(stdout)?.[1] ?? '')
    },
    async look(name) {
      const row = await servers[name].sql(`SELECT pg_is_in_recovery(),
        EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
        CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END,
        pg_last_wal_receive_lsn(),
        CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_lsn()), 8) END`)
      const [isStandby, streams, position = '', received, timeline] = row.split('|')
      return {
        isStandby: isStandby === 't',
        streams: streams === 't',
        position: bytes(position),
        received: received ? bytes(received) : null,
        timeline: timeline ? Number.parseInt(timeline, 16) : null,
      }
    },
    until: async (what, condition) => void (await until(what, LIMIT_MS, condition)),
    linger: () => sleep(5 * RETRY_MS),
    close: () => primary.remove(),
  }
  for (const name of ['standby', 'second'] as const) await lab.follow(name, { upstream: 'primary' })
  return lab
}

postgresContract('PostgreSQL', openLab)
