import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { configure } from '../../harness/cdc.ts'
import { Cluster } from '../../harness/cluster.ts'
import { type ConfigDocument, type Member, REPLICATION } from '../../harness/member.ts'
import { oldData, RECYCLING, recycleWal, tells } from '../../harness/missing-wal.ts'
import { sleep, until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
/** For how many cycles a test checks that the replica is not rebuilt. A rebuild would begin three cycles after the search for missing WAL. */
const CYCLES = 6
/** A standby quotes PostgreSQL's error after 3 s, but first searches for missing WAL after 20 s. */
const FIRST_SEARCH_MS = 20_000

let cluster: Cluster

type Repair = () => unknown
/** Breaks replication while the replica is stopped, and returns a function that repairs it. */
type Fault = (primary: Member, replica: Member) => Promise<Repair> | Repair

async function startCluster(postgresql: ConfigDocument): Promise<void> {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'alike',
    purpose: 'alike',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    dcs: { rebuild_replicas: true, postgresql },
  })
  await cluster.bootstrap(LIMIT_MS)
  await cluster.member('n1').sql('CREATE TABLE faults (title text)')
}

/** Declares a test of one fault. After the repair the replica must catch up without a new copy, which proves that no WAL was missing. */
function keepsItsData(
  title: string,
  told: RegExp,
  fault: Fault,
  reason: string | null = 'wal_not_known_missing',
): void {
  const tell = async (): Promise<void> => {
    const [primary, replica] = [await cluster.healthy(LIMIT_MS), cluster.member('n2')]
    await replica.stop(LIMIT_MS)
    const [marker, from] = [join(replica.dataDir, 'marker'), replica.logSize()]
    writeFileSync(marker, '')
    const repair = await fault(primary, replica)
    try {
      await primary.sql('INSERT INTO faults VALUES ($1)', [title])
      await replica.start()
      const [text] = await Promise.all([tells(replica, told), sleep(FIRST_SEARCH_MS)])
      assert.doesNotMatch(text, /reinit/)
      const toldAt = replica.logSize()
      await until('the agent has gone on', LIMIT_MS, () => replica.logSince(toldAt).split('INFO: ').length > CYCLES)
      assert.doesNotMatch(await tells(replica, told, reason), /reinit/)
    } finally {
      await repair()
    }
    await cluster.healthy(LIMIT_MS)
    const rows = (): Promise<readonly unknown[]> => replica.sql('SELECT FROM faults WHERE title = $1', [title])
    await until('the replica has caught up', LIMIT_MS, async () => (await rows()).length === 1)
    assert.doesNotMatch(replica.logSince(from), /Rebuilding this replica|bootstrapped from/)
    assert.deepEqual([existsSync(marker), oldData(replica)], [true, []])
  }
  story(title, () => cluster, tell, 400_000)
}

/** Changes the member's configuration file, and returns a function that undoes the change. */
function rewrite(member: Member, change: (postgresql: ConfigDocument) => ConfigDocument): Repair {
  const before = member.config['postgresql'] as ConfigDocument
  const write = (postgresql: ConfigDocument): void => {
    member.config['postgresql'] = postgresql
    member.writeConfig()
    member.signalAgent('SIGHUP')
  }
  write(change(before))
  return () => write(before)
}

function logsInWith(replica: Member, keywords: ConfigDocument): Repair {
  return rewrite(replica, (postgresql) => ({
    ...postgresql,
    authentication: { ...(postgresql['authentication'] as object), replication: { ...REPLICATION, ...keywords } },
  }))
}

describe('with rebuild_replicas, a replica that cannot stream is not rebuilt while the primary still has the WAL that it needs', () => {
  before(() => startCluster({ parameters: { shared_buffers: '16MB' } }))
  after(() => cluster?.destroy())

  keepsItsData(
    'when its replication password is wrong',
    /does not stream: .*password authentication failed/,
    (_, replica) => logsInWith(replica, { password: 'wrong' }),
  )

  keepsItsData(
    'when another client uses its replication slot',
    /slot "n2" is active for PID/,
    async (primary) => {
      const { port } = primary.server
      const folder = join(cluster.folder, 'received')
      mkdirSync(folder)
      const args = ['-h', '127.0.0.1', '-p', String(port), '-U', REPLICATION.username, '-S', 'n2', '-D', folder]
      const env = { PGPASSWORD: REPLICATION.password }
      const client = spawn(join(cluster.programs.postgresBin, 'pg_receivewal'), args, { env, stdio: 'ignore' })
      cluster.ended.addEventListener('abort', () => client.kill('SIGKILL'))
      const taken = "SELECT FROM pg_replication_slots WHERE slot_name = 'n2' AND active"
      await until('the client has the slot', LIMIT_MS, async () => (await primary.sql(taken)).length === 1)
      return () => client.kill('SIGKILL')
    },
    'cause_in_log',
  )

  keepsItsData(
    'when the primary has no permission to read a WAL segment',
    /does not stream: .*Permission denied/,
    async (primary) => {
      await primary.sql('INSERT INTO faults VALUES (NULL)')
      const [row] = await primary.sql('SELECT pg_walfile_name(pg_switch_wal()) AS name')
      const segment = join(primary.dataDir, 'pg_wal', String(row?.['name']))
      chmodSync(segment, 0)
      return () => chmodSync(segment, 0o600)
    },
  )
})

describe('with rebuild_replicas, a replica that cannot catch up is not rebuilt while the archive may still have the WAL that the primary has recycled', () => {
  const path = (name: string): string => join(cluster.folder, name)

  before(async () => {
    await startCluster({
      ...RECYCLING,
      parameters: { ...RECYCLING.parameters, archive_mode: 'on', archive_command: 'true' },
    })
    mkdirSync(path('archive'))
    chmodSync(path('archive'), 0o777)
    const file = `${path('archive')}/%f`
    const restore = `while test -e ${path('hangs')}; do sleep 1; done; test ! -e ${path('down')} && cp ${file} %p`
    const parameters = { archive_command: `cp %p ${file}.new && mv ${file}.new ${file}` }
    await configure(cluster, { postgresql: { parameters, recovery_conf: { restore_command: restore } } })
    await until('both commands are in force', LIMIT_MS, async () => {
      const [archives] = await cluster.member('n1').sql('SHOW archive_command')
      const [restores] = await cluster.member('n2').sql('SHOW restore_command')
      return archives?.['archive_command'] !== 'true' && restores?.['restore_command'] !== ''
    })
  })
  after(() => cluster?.destroy())

  async function archiveFault(primary: Member): Promise<Repair> {
    await recycleWal(primary)
    writeFileSync(path('down'), '')
    return () => ['down', 'hangs'].map((name) => rmSync(path(name), { force: true }))
  }

  keepsItsData(
    'when restore_command fails because the archive is unreachable',
    /removed.* the archive may have it: restore_command also fails/,
    (primary) => archiveFault(primary),
    null,
  )

  keepsItsData(
    'when restore_command hangs',
    /removed.* the archive may have it: restore_command has not ended/,
    (primary, replica) => {
      // The hang begins only once the replica runs, because a server whose `restore_command` hangs from the start would not come up.
      void until('the replica runs', LIMIT_MS, async () => (await replica.report())?.state === 'running').then(
        () => writeFileSync(path('hangs'), ''),
        () => {},
      )
      return archiveFault(primary)
    },
    null,
  )

  keepsItsData(
    'when the archive is unreachable and the replication password is wrong too',
    /does not stream: .*password/,
    async (primary, replica) => {
      const repairs = [await archiveFault(primary), logsInWith(replica, { password: 'wrong' })]
      return () => repairs.map((repair) => repair())
    },
  )
})
