import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, beforeEach } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { processTitle, processTree, signalAll } from '../harness/processes.ts'
import { asUser, giveTo, serverUser } from '../harness/server-user.ts'
import { sleep, until } from '../harness/wait.ts'
import { assertLeads, assertNoBug } from '../support/looks.ts'
import { interceptProgram } from '../support/programs.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'
import { replicated } from '../support/writing.ts'

const TIMING = { ttl: 20, loopWait: 1, retryTimeout: 3 }
const LIMIT_MS = 60_000

let cluster: Cluster
let archive: string
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'rejoin',
    members: ['n1', 'n2'],
    timing: TIMING,
    purpose: 'rejoin',
  })
  archive = join(cluster.folder, 'archive')
  mkdirSync(archive)
  giveTo(serverUser(), archive)
  for (const member of cluster.members) {
    interceptProgram(cluster, member, 'pg_rewind', [
      'if [ "$1" = --help ]; then exec "$real" "$@"; fi',
      'data=; for word in "$@"; do [ "$last" = -D ] && data="$word"; last="$word"; done',
      // The fake pg_rewind changes some files, as if it were half done, and then hangs.
      `if [ -e ${order(member, 'hang')} ]; then rm ${order(member, 'hang')}; for f in "$data"/base/*/pg_filenode.map; do printf x >> "$f"; done; exec sleep 600; fi`,
      `if [ -e ${order(member, 'fail')} ]; then rm ${order(member, 'fail')}; echo 'pg_rewind: error: no' >&2; exit 1; fi`,
    ])
    Object.assign(member.config['postgresql'] as ConfigDocument, {
      recovery_conf: { restore_command: `cp ${archive}/%f %p` },
    })
    const section = member.config['postgresql'] as { parameters: ConfigDocument }
    Object.assign(section.parameters, {
      archive_mode: 'on',
      archive_command: `test ! -e ${archive}/closed && cp %p ${archive}/%f`,
    })
  }
  try {
    await cluster.bootstrap(LIMIT_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

/** A failed case must not make the following ones fail. */
beforeEach(() => cluster.revive())

after(() => cluster?.destroy())

told('the position and the size of the WAL that a rewind will discard are logged before the rewind', async () => {
  const { old, next, from } = await diverged()
  await old.start()
  assert.equal(await cluster.healthy(LIMIT_MS), next)
  const log = old.logSince(from)
  const lines = log.split('\n')
  const said = lines.findIndex((line) =>
    /\d+ bytes of WAL on timeline \d+ from [0-9A-F]+\/[0-9A-F]+ to [0-9A-F]+\/[0-9A-F]+/.test(line),
  )
  const done = lines.findIndex((line) => line.includes('pg_rewind exit code=0'))
  assert.ok(said >= 0 && said < done, log)
  await assertOneHistory(next)
})

told(
  'if the agent is killed in the middle of pg_rewind, the next agent repairs the half-rewound data before it starts PostgreSQL',
  async () => {
    const { old, next, from } = await diverged()
    give(old, 'hang')
    await old.start()
    await until('pg_rewind stands still', LIMIT_MS, () => !existsSync(order(old, 'hang')) && sleeper(old) !== null)
    const left = sleeper(old)
    old.signalAgent('SIGKILL')
    await old.agentEnd()
    if (left !== null) signalAll([left], 'SIGKILL')
    assert.equal(old.postmasterPid(), null)
    const again = old.logSize()
    await old.start()
    assert.equal(await cluster.healthy(LIMIT_MS), next)
    const log = old.logSince(again)
    const started = log.indexOf('starting PostgreSQL')
    const repaired = Math.max(
      log.indexOf('pg_rewind exit code=0'),
      log.indexOf('replica has been created using basebackup'),
    )
    assert.ok(repaired >= 0 && repaired < started, log)
    assert.ok(old.logSince(from).length > 0)
    await assertOneHistory(next)
  },
)

told(
  'if the agent and its pg_rewind are killed together, as by a power loss, the next agent repairs the data directory',
  async () => {
    const { old, next } = await diverged()
    give(old, 'hang')
    await old.start()
    await until('pg_rewind stands still', LIMIT_MS, () => !existsSync(order(old, 'hang')) && sleeper(old) !== null)
    await old.killHost()
    const again = old.logSize()
    await old.start()
    assert.equal(await cluster.healthy(LIMIT_MS), next)
    const log = old.logSince(again)
    const started = log.indexOf('starting PostgreSQL')
    const repaired = Math.max(
      log.indexOf('pg_rewind exit code=0'),
      log.indexOf('replica has been created using basebackup'),
    )
    assert.ok(repaired >= 0 && repaired < started, log)
    await assertOneHistory(next)
  },
)

told(
  'if the agent is killed in the middle of pg_basebackup, PostgreSQL is never started on the partial copy, and the next agent makes a new one',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const replica = other(leader)
    await leader.sql('CREATE TABLE bulk AS SELECT repeat(md5(i::text), 30) AS text FROM generate_series(1, 30000) AS i')
    const section = replica.config['postgresql'] as ConfigDocument
    section['basebackup'] = [{ checkpoint: 'fast' }, { 'max-rate': '4M' }]
    replica.writeConfig()
    replica.signalAgent('SIGHUP')
    await sleep(1500)
    assert.equal((await replica.rest('POST', '/reinitialize', {}, LIMIT_MS))?.status, 200)
    await until('the old data are aside', LIMIT_MS, () => !existsSync(join(replica.dataDir, 'global', 'pg_control')))
    await until('half of it is there', LIMIT_MS, () => existsSync(join(replica.dataDir, 'PG_VERSION')))
    await sleep(1000)
    assert.ok(!existsSync(join(replica.dataDir, 'global', 'pg_control')), 'the last file is not there yet')
    await replica.killHost()
    section['basebackup'] = [{ checkpoint: 'fast' }]
    const from = replica.logSize()
    await replica.start()
    assert.equal(await cluster.healthy(LIMIT_MS), leader)
    const log = replica.logSince(from)
    const copied = log.indexOf('replica has been created using basebackup')
    assert.ok(copied >= 0 && copied < log.indexOf('starting PostgreSQL'), log)
    await leader.sql('DROP TABLE bulk')
  },
)

told('postgres 6.5 a rewind succeeds although a WAL segment that it needs exists only in the archive', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  // This is the last checkpoint that both members will have. It gets a segment of its own.
  await leader.sql('CHECKPOINT')
  const [row] = await leader.sql('SELECT pg_walfile_name(pg_switch_wal()) AS file')
  const segment = String(row?.['file'])
  await until('it is archived', LIMIT_MS, () => existsSync(join(archive, segment)))
  // This file stops archiving. Otherwise the other member would get the rest of this timeline from the archive, and nothing would diverge.
  const closed = join(archive, 'closed')
  writeFileSync(closed, '')
  const { old, next, from } = await diverged({ checkpointAfter: true })
  rmSync(closed)
  rmSync(join(old.dataDir, 'pg_wal', segment), { force: true })
  await old.start()
  assert.equal(await cluster.healthy(LIMIT_MS), next)
  const log = old.logSince(from)
  assert.match(log, /pg_rewind exit code=0/)
  assert.doesNotMatch(log, /replica has been created/)
  await assertOneHistory(next)
})

told(
  'a former primary that cannot be rewound because of a wrong password reports that in its REST API and its log, and fails the /replica health check',
  async () => {
    const { old, next, from } = await diverged()
    const { authentication } = old.config['postgresql'] as { authentication: ConfigDocument }
    const checkup = async (): Promise<string> => (await old.rest('GET', '/checkup', undefined, LIMIT_MS))?.text ?? ''
    authentication['rewind'] = { username: 'rewinder', password: 'of last year' }
    try {
      await old.start()
      await until('it says what is wrong', LIMIT_MS, async () => {
        const { problems } = ((await old.rest('GET', '/patroni'))?.json ?? {}) as {
          problems?: { text: string }[]
        }
        return (
          problems?.some(({ text }) => /cannot log in as rewinder: .*It may hold the real data/.test(text)) ?? false
        )
      })
      assert.equal((await old.rest('GET', '/replica'))?.status, 503)
      const { members = [] } = ((await next.rest('GET', '/cluster'))?.json ?? {}) as { members?: ConfigDocument[] }
      assert.equal(members.find(({ name }) => name === old.name)?.['replay_lag'], 'unknown')
      await until('the log says it too', LIMIT_MS, () =>
        /ERROR: This member is not repaired: .*cannot log in as rewinder/.test(old.logSince(from)),
      )
      const log = old.logSince(from)
      assert.doesNotMatch(log, /of last year/)
      assert.match(await checkup(), /"rewind_refusal": ?"cannot log in as rewinder/)
      assert.ok(log.split('\n').length < 600, 'nothing is repeated without a pause')
    } finally {
      delete authentication['rewind']
      old.writeConfig()
    }
    old.signalAgent('SIGHUP')
    assert.equal(await cluster.healthy(LIMIT_MS), next)
    assert.match(await checkup(), /"rewind_refusal": ?null/)
    await assertOneHistory(next)
  },
)

told(
  'with remove_data_directory_on_rewind_failure, a former primary whose rewind fails gets a new copy of the data',
  async () => {
    const { old, next, from } = await diverged()
    ;(old.config['postgresql'] as ConfigDocument)['remove_data_directory_on_rewind_failure'] = true
    give(old, 'fail')
    await old.start()
    assert.equal(await cluster.healthy(LIMIT_MS), next)
    const log = old.logSince(from)
    assert.match(log, new RegExp(`ERROR: pg_rewind failed although its source ${next.name} is a working primary`))
    assert.match(log, /remove_data_directory_on_rewind_failure is set, so this member is reinitialized/)
    assert.match(log, /replica has been created using basebackup/)
    await assertOneHistory(next)
    delete (old.config['postgresql'] as ConfigDocument)['remove_data_directory_on_rewind_failure']
  },
)

told(
  'when a restore of the DCS leads two members to create timelines with the same ID, the member that returns later is reinitialized instead of rewound',
  async () => {
    const { old, next } = await diverged()
    const number = (await next.report())?.timeline
    await next.killHost()
    await until('the store forgets it', LIMIT_MS, async () =>
      (await keysOf(next, old)).every((value) => value === null),
    )
    // This simulates a DCS backup from before the first promotion, and an archive that does not reveal the timeline ID either.
    for (const file of readdirSync(archive)) rmSync(join(archive, file))
    for (const key of ['status', 'history', 'sync', 'failsafe']) await cluster.store.delete(cluster.key(key))
    await old.start()
    assert.equal(await cluster.writable(LIMIT_MS), old)
    await until('its promotion is told', LIMIT_MS, async () => (await old.report())?.timeline === number)
    await old.sql('CREATE TABLE on_the_second AS SELECT 1 AS id')
    const from = next.logSize()
    await next.start()
    assert.equal(await cluster.healthy(LIMIT_MS), old)
    const log = next.logSince(from)
    assert.match(
      log,
      new RegExp(`Timeline ${number} here and timeline ${number} of ${old.name} are two histories of one number`),
    )
    assert.match(log, /replica has been created using basebackup/)
    assert.doesNotMatch(log, /pg_rewind exit code/)
    assert.match(log, /Diverged WAL: \d+ commits? of .* \(new copy\).* WAL is saved in /)
    await assertOneHistory(old, { gone: 'after_failover', there: 'on_the_second' })
    await old.sql('DROP TABLE on_the_second')
    assertNoBug(cluster)
  },
)

told('remove_data_directory_on_diverged_timelines: without pg_rewind a diverged member gets a new copy', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const change = { postgresql: { use_pg_rewind: false, remove_data_directory_on_diverged_timelines: true } }
  assert.equal((await leader.rest('PATCH', '/config', change))?.status, 200)
  await sleep(2500)
  const { old, next, from } = await diverged()
  await old.start()
  // The test waits for the new copy, because PostgreSQL itself sees nothing wrong and streams until the agent has compared the histories.
  await until('it was made anew', LIMIT_MS, () =>
    old.logSince(from).includes('replica has been created using basebackup'),
  )
  assert.equal(await cluster.healthy(LIMIT_MS), next)
  const log = old.logSince(from)
  const said = log.search(/\d+ bytes of WAL on timeline \d+ from /)
  assert.match(log, /Diverged WAL: \d+ commits? of .* \(new copy\).* WAL is saved in /)
  const made = log.indexOf('reinitializing due to diverged timelines')
  assert.ok(said >= 0 && made >= 0 && said < log.indexOf('replica has been created using basebackup'), log)
  await assertOneHistory(next)
  assertNoBug(cluster)
})

function other(than: Member): Member {
  const found = cluster.members.find((member) => member !== than)
  assert.ok(found)
  return found
}

function keysOf(...members: readonly Member[]): Promise<readonly (string | null)[]> {
  const keys = [...members.map(({ name }) => `members/${name}`), 'leader']
  return Promise.all(keys.map((key) => cluster.store.get(cluster.key(key))))
}

/** Creates the file that tells the fake pg_rewind to hang or fail. It belongs to the servers' user, because the fake deletes it when it obeys. */
function give(member: Member, what: string): void {
  asUser(serverUser(), () => writeFileSync(order(member, what), ''))
}

function order(member: Member, what: string): string {
  return join(cluster.folder, `${what}-${member.name}`)
}

/** The PID of this member's hanging pg_rewind. */
function sleeper(member: Member): number | null {
  const agent = member.agentPid
  const tree = agent === null ? [] : processTree(agent)
  return tree.find((pid) => processTitle(pid).includes('sleep 600')) ?? null
}

/** Returns a primary that was lost with rows that no other member has, and the new leader. */
async function diverged({ checkpointAfter = false } = {}): Promise<{
  readonly old: Member
  readonly next: Member
  /** The offset in the old primary's log from which to read. */
  readonly from: number
}> {
  const old = await cluster.healthy(LIMIT_MS)
  const next = other(old)
  await old.sql('DROP TABLE IF EXISTS only_here, after_failover')
  await replicated(cluster, old, LIMIT_MS)
  // A new standby compares its history over a second, brief replication connection.
  let senders: number[] = []
  await until('the primary has exactly one WAL sender', LIMIT_MS, async () => {
    senders = processTree(old.postmasterPid() ?? 0).filter((pid) => processTitle(pid).includes('walsender'))
    return senders.length === 1
  })
  signalAll(senders, 'SIGSTOP')
  await old.sql('CREATE TABLE only_here AS SELECT generate_series(1, 1000) AS id')
  if (checkpointAfter) {
    await old.sql('SELECT pg_switch_wal()')
    await old.sql('CHECKPOINT')
  }
  const from = old.logSize()
  await old.killHost()
  await until('the other one can be written to', LIMIT_MS, async () => {
    const [found] = await next.sql('SELECT pg_is_in_recovery() AS standby')
    return found?.['standby'] === false
  })
  await next.sql('CREATE TABLE after_failover AS SELECT 1 AS id')
  await next.sql('CHECKPOINT')
  return { old, next, from }
}

/** Asserts that both members have the leader's data and nothing else. */
async function assertOneHistory(
  leader: Member,
  { gone, there } = { gone: 'only_here', there: 'after_failover' },
): Promise<void> {
  await assertLeads(cluster, leader)
  for (const member of cluster.members)
    await until(`${member.name} has the history of the leader`, LIMIT_MS, async () => {
      const [row] = await member.sql(`SELECT to_regclass('${gone}') AS gone, to_regclass('${there}') AS there`)
      return row?.['gone'] === null && row['there'] !== null
    })
}
