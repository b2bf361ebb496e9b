import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { type CtlResult, run } from '../../harness/ctl.ts'
import { freePorts } from '../../harness/ports.ts'
import { until } from '../../harness/wait.ts'
import { backupFile, shareRepository, withoutPgBackRest } from '../../support/pgbackrest.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 120_000
let cluster: Cluster
let beforeDrop = ''

const onN1 = (program: string, ...args: readonly string[]): Promise<CtlResult> =>
  run(cluster, program, args, {
    env: { PGBACKREST_CONFIG: backupFile(cluster.member('n1').folder) },
    limitMs: LIMIT_MS,
  })
const ctl = (...args: readonly string[]): Promise<CtlResult> =>
  onN1(cluster.programs.ctl, '-c', cluster.member('n1').configFile, ...args)
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 3 * LIMIT_MS)

async function clone(database: string): Promise<CtlResult> {
  const [into, [port]] = [join(cluster.member('n1').folder, `copy-${database}`), await freePorts(1)]
  const made = await ctl('clone', '--into', into, '--port', String(port), '--database', database)
  await onN1(join(cluster.programs.postgresBin, 'pg_ctl'), '-D', into, '-m', 'immediate', 'stop')
  return made
}

describe('a person restores', { skip: withoutPgBackRest(process.env['PGBIN']) }, () => {
  before(async () => {
    cluster = await Cluster.create({
      checkout: process.cwd(),
      store: testStore(),
      scope: 'shop',
      members: ['n1', 'n2'],
      timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
      purpose: 'person-restores',
      dcs: { backup: { full: 'sunday 02:00' } },
      placeOf: (_name, folder) => ({ env: { PGBACKREST_CONFIG: backupFile(folder) } }),
    })
    shareRepository(cluster)
    await cluster.bootstrap(LIMIT_MS)
    const leader = cluster.member('n1')
    for (const name of ['a', 'b', 'c']) await leader.sql(`CREATE DATABASE ${name}`)
    await until('a backup', LIMIT_MS, async () => (await ctl('backups', '--make', 'full', '--wait')).code === 0)
    await leader.sql('CREATE TABLE orders ()')
    const [row] = await leader.sql("SELECT to_char(clock_timestamp(), 'YYYY-MM-DD HH24:MI:SS.USOF') AS now")
    beforeDrop = String(row?.['now'])
    await leader.sql('DROP TABLE orders')
    await leader.sql('DROP DATABASE b')
    await leader.sql('ALTER DATABASE c RENAME TO b')
  })
  after(() => cluster?.destroy())

  told(
    'clone --database says what the copy has, and fails if the name has gone to a database that was left out',
    async () => {
      const made = await clone('a')
      assert.match(made.stdout, /^Success: .*\nOnly "?a"? and the built-in databases were restored/m, made.stderr)
      const renamed = await clone('b')
      assert.match(renamed.stderr, /The database "?b"? cannot be opened: .*clone without --database/)
      assert.equal(renamed.code, 1)
    },
  )

  told('the log and status say that the target of a restore by hand was not used', async () => {
    // The standby streams until the primary has stopped. If it lacked a last record, it would wait for a manual failover.
    cluster.member('n2').signalAgent('SIGKILL')
    await cluster.member('n2').agentEnd()
    await cluster.member('n1').stop(LIMIT_MS)
    const target = ['--type=time', `--target=${beforeDrop}`, '--target-action=promote']
    const restored = await onN1('pgbackrest', '--stanza=shop', '--delta', ...target, 'restore')
    assert.equal(restored.code, 0, restored.stderr)
    for (const member of cluster.members) await member.start()
    await cluster.healthy(LIMIT_MS)
    const report = /restored with recovery_target_time = .*does not use that target.*matriarchctl restore --at/
    assert.match(cluster.member('n1').logSince(), report)
    const status = await ctl('status')
    assert.match(status.stdout.replace(/\s+/g, ' '), report)
    assert.doesNotMatch(status.stdout, /Nothing to do/)
  })
})
