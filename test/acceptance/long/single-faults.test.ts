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

fault('the host of a replica is lost', async (_, replica) => {
  await replica.killHost()
  await namesFirst(cluster, new RegExp(`^${replica.name}: has not answered.*Check its host and its agent`))
  await replica.start()
})

fault('a pause is forgotten', async () => {
  await ctl(cluster, ['pause', '--wait'])
  const { command } = await namesFirst(cluster, /^automatic failover is off/)
  await runPrinted(cluster, command)
})

fault('replay is paused on a replica', async (_, replica) => {
  await replica.sql('SELECT pg_wal_replay_pause()')
  const { command } = await namesFirst(cluster, new RegExp(`^${replica.name}: its replay of WAL is paused`))
  await replica.sql(command)
})

fault('the archive is read-only', async (leader) => {
  chmodSync(archive, 0o555)
  await leader.sql('SELECT txid_current(), pg_switch_wal()')
  try {
    await namesFirst(cluster, /^\w+: WAL is not archived.*cp: .*archive.*Permission denied.*Repair the archive/)
  } finally {
    chmodSync(archive, 0o755)
    await leader.sql('SELECT txid_current(), pg_switch_wal()')
  }
})

fault('transactions are read-only by default', async (leader) => {
  await commitLocally(leader, 'ALTER SYSTEM SET default_transaction_read_only = on', 'SELECT pg_reload_conf()')
  await namesFirst(cluster, /^\w+: default_transaction_read_only is on.*Turn it off where it is set/, /NOT WRITABLE/)
  await commitLocally(leader, 'ALTER SYSTEM RESET default_transaction_read_only', 'SELECT pg_reload_conf()')
})

fault('a parameter has a value that PostgreSQL refuses', async () => {
  await runPrinted(cluster, 'matriarchctl edit-config --pg timezone=Mars/Olympus')
  try {
    await namesFirst(cluster, /^PostgreSQL refuses timezone = 'Mars\/Olympus'.*matriarchctl edit-config/)
  } finally {
    await runPrinted(cluster, 'matriarchctl edit-config --pg timezone=UTC')
  }
})

fault('pg_ident.conf has a line that the next start could not load', async (_, replica) => {
  const file = join(replica.dataDir, 'pg_ident.conf')
  const good = readFileSync(file)
  appendFileSync(file, 'incomplete\n')
  await replica.sql('SELECT pg_reload_conf()')
  try {
    await namesFirst(cluster, /^\w+: PostgreSQL could not load .*pg_ident.conf.*missing entry.*Correct the named line/)
    assert.match((await ctl(cluster, ['doctor'])).stdout, new RegExp(`file_unloadable on ${replica.name}`))
  } finally {
    writeFileSync(file, good)
  }
})

fault('another program has the port of a replica', async (_, replica) => {
  await replica.stop(FAULT_MS)
  const other = createServer((socket) => socket.destroy())
  await new Promise<void>((listens) => other.listen(replica.pgPort, '127.0.0.1', listens))
  try {
    await replica.start()
    await namesFirst(cluster, /^\w+: PostgreSQL does not start: FATAL: could not create any TCP.*Its port is in use/)
  } finally {
    other.close()
  }
})

fault('the postmaster of a replica is stopped by a signal', async (_, replica) => {
  const pids = [replica.postmasterPid() ?? assert.fail('no postmaster')]
  signalAll(pids, 'SIGSTOP')
  try {
    await namesFirst(cluster, new RegExp(`^${replica.name}: .*(suspended|not responding).*SIGCONT`))
  } finally {
    signalAll(pids, 'SIGCONT')
  }
})

fault('idle sessions take all connection slots of the primary', async (leader) => {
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
})

fault('the replication password is changed in the database alone', async (leader) => {
  const setPassword = (password: string): string => `ALTER ROLE ${REPLICATION.username} PASSWORD '${password}'`
  await commitLocally(leader, setPassword('other'), 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
  try {
    await namesFirst(cluster, /^n\d: it does not stream.*password authentication failed.*replication password/)
  } finally {
    await commitLocally(leader, setPassword(REPLICATION.password))
  }
})
