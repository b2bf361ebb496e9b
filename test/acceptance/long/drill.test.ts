import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { cutReplication } from '../../harness/divergence.ts'
import { dualWriteMs, longestGap } from '../../harness/ledger.ts'
import { type Member, SUPERUSER } from '../../harness/member.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { drillTables, startDrill } from '../../support/drill.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
const WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = 'matriarchctl drill'"

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 4 * LIMIT_MS)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'drill',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 12, loopWait: 2, retryTimeout: 5 },
    purpose: 'drill',
  })
  await cluster.bootstrap(2 * LIMIT_MS)
})

after(() => cluster?.destroy())

async function roles(): Promise<{ readonly primary: Member; readonly replica: Member; readonly third: Member }> {
  await cluster.revive()
  const primary = await cluster.healthy(LIMIT_MS)
  const [replica = assert.fail(), third = assert.fail()] = cluster.members.filter((member) => member !== primary)
  return { primary, replica, third }
}

/** The sequence numbers of the rows that the drill has written, as the test itself reads them from this member. */
async function rowsOn(member: Member): Promise<readonly number[]> {
  const [table] = await drillTables(member)
  return (await member.sql(`SELECT seq FROM ${table} ORDER BY seq`)).map(({ seq }) => Number(seq))
}

/**
 * Starts a drill, and waits until it asks the user to cause the fault. It needs `--allow-unhealthy`, because earlier tests leave warnings
 * about diverged commits.
 */
async function waitingDrill(on: Member, ...args: string[]): Promise<ReturnType<typeof startDrill>> {
  const drill = startDrill(cluster, on, ['--allow-unhealthy', ...args])
  await drill.says(/Cause the fault now/)
  return drill
}

told(
  'the drill refuses to create its table if a publication FOR ALL TABLES would send that table to subscribers',
  async () => {
    const { primary } = await roles()
    await primary.sql('CREATE PUBLICATION everything FOR ALL TABLES')
    const { code, stderr } = await ctl(cluster, ['drill', '--force', '--allow-unhealthy'])
    await primary.sql('DROP PUBLICATION everything')
    assert.match(stderr, /publication everything would send it to subscribers/)
    assert.deepEqual([code, await drillTables(primary)], [1, []])
  },
)

told(
  'after a failover in asynchronous mode the drill reports exactly the rows that only the lost primary had',
  async () => {
    const { primary, replica } = await roles()
    const drill = await waitingDrill(replica)
    cutReplication(cluster, primary)
    const replicated = (await rowsOn(primary)).length
    await until('more rows are committed', LIMIT_MS, async () => (await rowsOn(primary)).length > replicated + 20)
    // The table lock blocks the drill's next commit, so that the old primary's rows can be listed in full.
    const [table] = await drillTables(primary)
    primary.sql(`BEGIN; LOCK ${table} IN SHARE MODE; SELECT pg_sleep(600)`, [], LIMIT_MS).catch(() => {})
    const blocked = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE 'INSERT%'"
    await until('the next commit waits', LIMIT_MS, async () => (await primary.sql(blocked)).length > 0)
    const had = await rowsOn(primary)
    await primary.killHost()
    const kept = new Set(await rowsOn(await cluster.writable(LIMIT_MS, { otherThan: primary })))
    const missing = had.filter((seq) => !kept.has(seq))
    await cluster.revive()
    const { code, report } = await drill.ended()
    assert.ok(missing.length >= 20)
    assert.deepEqual(
      report.losses.map(({ member, rows }) => ({ member, rows })),
      [{ member: primary.name, rows: missing }],
    )
    assert.deepEqual([code, report.lost, report.twoWriters, report.ending], [4, missing.length, [], 'healed'])
    assert.ok(report.unknown.count >= 1, 'the commit that waited has an unknown outcome')
    assert.deepEqual(await drillTables(await cluster.healthy(LIMIT_MS)), [])
  },
)

told(
  'after a replica is promoted by hand the drill reports two writable primaries, which an independent client sees too',
  async () => {
    const { primary, replica, third } = await roles()
    const outside = await Writer.start(cluster, { everyMs: 20 })
    const drill = await waitingDrill(third)
    const since = performance.now()
    // The replica's agent is frozen, because it would demote the second primary at once.
    replica.signalAgent('SIGSTOP')
    await replica.sql('SELECT pg_promote()', [], LIMIT_MS)
    await until('the outside client writes to both', LIMIT_MS, () => outside.firstWrite(replica.name, since))
    await sleep(2000)
    replica.signalAgent('SIGCONT')
    const { code, report } = await drill.ended()
    await outside.stop()
    assert.ok(dualWriteMs(outside.acknowledged, primary.name, replica.name, since) > 0)
    assert.deepEqual([code, report.twoWriters.map(({ members }) => members)], [4, [[primary.name, replica.name]]])
    assert.ok((await outside.account()).lost.length > 0)
    assert.deepEqual(
      report.losses.map(({ member }) => member),
      [replica.name],
    )
  },
)

told(
  'in a quorum failover the drill reports no lost row, and measures an outage within 0.2 s of the one that an independent client measures',
  async () => {
    const strict = ['edit-config', '--force', '-s', 'synchronous_mode=quorum', '-s', 'synchronous_mode_strict=true']
    assert.equal((await ctl(cluster, strict)).code, 0)
    const { primary, replica } = await roles()
    await until('both standbys count for the quorum', LIMIT_MS, async () =>
      (await cluster.rows()).every(({ role }) => role === 'leader' || role === 'quorum_standby'),
    )
    const outside = await Writer.start(cluster, { everyMs: 20 })
    const via = `host=${cluster.members.map(() => '127.0.0.1').join()} port=${cluster.members.map(({ pgPort }) => pgPort).join()}`
    const drill = await waitingDrill(replica, '--max-lost', '0', '--via', via, '--html', 'drill.html')
    const since = performance.now()
    await primary.killHost()
    const next = await cluster.writable(LIMIT_MS, { otherThan: primary })
    await until('the outside client writes again', LIMIT_MS, () => outside.firstWrite(next.name, since))
    await cluster.revive()
    const { code, report } = await drill.ended()
    await outside.stop()
    const gap = longestGap(outside.acknowledged, since)
    process.stdout.write(`    outage: ${report.outage.ms} ms; outside client: ${Math.ceil(gap.ms)} ms\n`)
    assert.ok(Math.abs(report.outage.ms - gap.ms) <= 200)
    assert.deepEqual((await outside.account()).lost, [])
    assert.deepEqual([code, report.lost, report.twoWriters, report.cutOff], [0, 0, [], []])
    assert.deepEqual(report.primaries, [primary.name, next.name])
    assert.ok((report.applicationOutage?.ms ?? 0) >= report.outage.ms)
    assert.ok((report.redundancy.allMembersMs ?? 0) > report.outage.ms)
    assert.match(report.forecast?.text ?? '', new RegExp(primary.name))
    const page = readFileSync(join(cluster.folder, 'drill.html'), 'utf8')
    assert.ok(page.includes('Drill of drill: PASSED') && !page.includes(SUPERUSER.password))
  },
)

told(
  'on Ctrl-C while commits hang, the drill runs its --repair command, reports and cleans up, and does not treat a commit whose wait for a standby was cancelled as acknowledged',
  async () => {
    const { primary, replica } = await roles()
    const commands = [
      '--fault',
      'sleep 600 # planted',
      '--repair',
      'echo "$DRILL_PRIMARY" > repaired',
      '--repair-after',
      '600',
    ]
    const drill = startDrill(cluster, replica, ['--allow-unhealthy', ...commands])
    await drill.says(/The fault command begins/)
    cutReplication(cluster, primary)
    await until('a wait is cancelled', LIMIT_MS, async () => {
      const newest = `SELECT pg_cancel_backend(pid) FROM (SELECT pid ${WAITING} ORDER BY query_start DESC LIMIT 1) newest`
      return (await primary.sql(newest)).length === 1
    })
    await until('several commits hang', LIMIT_MS, async () => (await primary.sql(`SELECT ${WAITING}`)).length === 4)
    await sleep(5000)
    assert.equal((await primary.sql(`SELECT ${WAITING}`)).length, 4, 'the drill fills no more connection slots')
    assert.ok(!existsSync(join(cluster.folder, 'repaired')))
    drill.pressCtrlC()
    const { code, report } = await drill.ended()
    assert.equal(readFileSync(join(cluster.folder, 'repaired'), 'utf8'), `${primary.name}\n`)
    assert.deepEqual([code, report.ending, report.lost, report.mishaps], [3, 'interrupted', 0, []])
    assert.deepEqual([report.warned.count, report.unknown.count, report.outage.isOver], [1, 4, false])
    assert.doesNotMatch(JSON.stringify(report), /planted/)
    assert.deepEqual([await drillTables(primary), await primary.sql(`SELECT ${WAITING}`)], [[], []])
  },
)
