// One fault at a time: the first item of status names it, and doing what that item says heals the cluster.
import assert from 'node:assert/strict'
import { appendFileSync, chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { type Member, REPLICATION } from '../../harness/member.ts'
import { signalAll } from '../../harness/processes.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { Session } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { commitLocally, FAULT_MS, healed, namesFirst, runPrinted } from '../../support/single-faults.ts'
import { story } from '../../support/story.ts'

let cluster: Cluster
let archive: string

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    scope: 'faults',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    purpose: 'single-faults',
    dcs: { synchronous_mode: 'quorum', synchronous_mode_strict: true, maximum_lag_on_failover: 2 ** 20 },
    parameters: { archive_mode: 'on', archive_command: 'cp %p ../../archive/%f', wal_retrieve_retry_interval: '500ms' },
  })
  archive = join(cluster.folder, 'archive')
  mkdirSync(archive)
  giveTo(serverUser(), archive)
  await cluster.bootstrap(2 * FAULT_MS)
})

after(() => cluster?.destroy())

function fault(title: string, tell: (leader: Member, replica: Member) => Promise<void>): void {
  story(
    title,
    () => cluster,
    async () => {
      const [leader, replica] = await healed(cluster)
      await tell(leader, replica)
      await healed(cluster)
    },
    4 * FAULT_MS,
  )
}

fault('when the host of a replica is lost, status says to check that host and its agent', async (_, replica) => {
  await replica.killHost()
  await namesFirst(cluster, new RegExp(`^${replica.name}: has not answered.*Check its host and its agent`))
  await replica.start()
})

fault(
  'when the cluster is left paused, status says that automatic failover is off, and prints the command that resumes it',
  async () => {
    await ctl(cluster, ['pause', '--wait'])
    const { command } = await namesFirst(cluster, /^automatic failover is off/)
    await runPrinted(cluster, command)
  },
)

fault(
  'when WAL replay is paused on a replica, status says so, and prints the SQL that resumes it',
  async (_, replica) => {
    await replica.sql('SELECT pg_wal_replay_pause()')
    const { command } = await namesFirst(cluster, new RegExp(`^${replica.name}: its replay of WAL is paused`))
    await replica.sql(command)
  },
)

fault(
  'when the archive is read-only, status shows the error of archive_command, and says to repair the archive',
  async (leader) => {
    chmodSync(archive, 0o555)
    await leader.sql('SELECT txid_current(), pg_switch_wal()')
    try {
      await namesFirst(cluster, /^\w+: WAL is not archived.*cp: .*archive.*Permission denied.*Repair the archive/)
    } finally {
      chmodSync(archive, 0o755)
      await leader.sql('SELECT txid_current(), pg_switch_wal()')
    }
  },
)

fault(
  'when default_transaction_read_only is on, status says that the cluster is not writable, and to turn that setting off',
  async (leader) => {
    await commitLocally(leader, 'ALTER SYSTEM SET default_transaction_read_only = on', 'SELECT pg_reload_conf()')
    await namesFirst(cluster, /^\w+: default_transaction_read_only is on.*ALTER SYSTEM RESET/, /NOT WRITABLE/)
    await commitLocally(leader, 'ALTER SYSTEM RESET default_transaction_read_only', 'SELECT pg_reload_conf()')
  },
)

fault(
  'when a parameter has a value that PostgreSQL refuses, status names the parameter and suggests edit-config',
  async () => {
    await runPrinted(cluster, 'matriarchctl edit-config --pg timezone=Mars/Olympus')
    try {
      await namesFirst(cluster, /^PostgreSQL refuses timezone = 'Mars\/Olympus'.*matriarchctl edit-config/)
    } finally {
      await runPrinted(cluster, 'matriarchctl edit-config --pg timezone=UTC')
    }
  },
)

fault(
  'when pg_ident.conf has a line that PostgreSQL cannot load, status says to correct that line, and doctor reports the file too',
  async (_, replica) => {
    const file = join(replica.dataDir, 'pg_ident.conf')
    const good = readFileSync(file)
    appendFileSync(file, 'incomplete\n')
    await replica.sql('SELECT pg_reload_conf()')
    try {
      await namesFirst(
        cluster,
        /^\w+: PostgreSQL could not load .*pg_ident.conf.*missing entry.*Correct the named line/,
      )
      assert.match((await ctl(cluster, ['doctor'])).stdout, new RegExp(`file_unloadable on ${replica.name}`))
    } finally {
      writeFileSync(file, good)
    }
  },
)

fault(
  'when another program uses the port of a replica, status says that PostgreSQL does not start because its port is in use',
  async (_, replica) => {
    await replica.stop(FAULT_MS)
    const other = createServer((socket) => socket.destroy())
    await new Promise<void>((listens) => other.listen(replica.pgPort, '127.0.0.1', listens))
    try {
      await replica.start()
      await namesFirst(cluster, /^\w+: PostgreSQL does not start: FATAL: could not create any TCP.*Its port is in use/)
    } finally {
      other.close()
    }
  },
)

fault(
  'when the postmaster of a replica is suspended with SIGSTOP, status reports it and suggests SIGCONT',
  async (_, replica) => {
    const pids = [replica.postmasterPid() ?? assert.fail('no postmaster')]
    signalAll(pids, 'SIGSTOP')
    try {
      await namesFirst(cluster, new RegExp(`^${replica.name}: .*(suspended|not responding).*SIGCONT`))
    } finally {
      signalAll(pids, 'SIGCONT')
    }
  },
)

fault(
  'when idle sessions use all connection slots of the primary, status says to end idle sessions',
  async (leader) => {
    const sessions: Session[] = []
    try {
      await until('a connection is refused', FAULT_MS, async () => {
        const session = await Session.open(leader.server, FAULT_MS).catch(() => null)
        return session === null || sessions.push(session) === 0
      })
      await namesFirst(cluster, new RegExp(`^${leader.name}: connection slots full.*End idle sessions`))
    } finally {
      for (const session of sessions) session.destroy()
    }
  },
)

fault(
  'when the replication password is changed only in the database, status says that a replica does not stream because of that password',
  async (leader) => {
    const setPassword = (password: string): string => `ALTER ROLE ${REPLICATION.username} PASSWORD '${password}'`
    await commitLocally(leader, setPassword('other'), 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
    try {
      await namesFirst(cluster, /^n\d: it does not stream.*password authentication failed.*replication password/)
    } finally {
      await commitLocally(leader, setPassword(REPLICATION.password))
    }
  },
)
