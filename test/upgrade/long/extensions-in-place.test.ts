import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { ctl, run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { readyForUpgrade, type UpgradeScene } from '../../harness/upgrade/scene.ts'
import { until } from '../../harness/wait.ts'
import { DATABASES, extensionsWork, fill, JOBS, jobRuns, notesOf, PARAMETERS, within } from '../extensions.ts'
import { ends, LIMIT_MS, majorOf, NEWER, nothingIsLost, stories } from '../scene.ts'

const dcs = { postgresql: { parameters: PARAMETERS }, ignore_slots: [{ type: 'logical' }] }
const told = stories({ members: ['db1', 'db2'], dcs }, fill)
const CHECK = ['--in-place', '--to', NEWER.major, '--bin-dir', NEWER.binDir]

const option = (leader: Member, value: string): Promise<unknown> =>
  within(
    leader,
    JOBS,
    `UPDATE pg_attribute SET attoptions = ${value} WHERE attrelid = 'cron.job'::regclass AND attname = 'command'`,
  )

/** Begins an upgrade as the operator does, without `upgrade check`. Asserts that it is aborted and the primary keeps running. */
async function isRefusedByLeader({ cluster, newer }: UpgradeScene, reason: RegExp): Promise<void> {
  const leader = await readyForUpgrade(cluster)
  const postmaster = leader.postmasterPid()
  const known = JSON.parse((await cluster.store.get(cluster.key('config'))) ?? '{}') as {
    upgrade_in_place?: { step: number }
  }
  const record = {
    step: (known.upgrade_in_place?.step ?? 0) + 1,
    phase: 'preparing',
    old: { major: 17, system: await cluster.store.get(cluster.key('initialize')) },
    new: { major: 18, bin_dir: NEWER.binDir, system: null },
    leader: leader.name,
    kept: 'db2',
    ready: [],
    reason: null,
    unchecked: true,
  }
  assert.equal((await leader.rest('PATCH', '/config', { upgrade_in_place: record }))?.status, 200)
  await until('it has ended', 3 * LIMIT_MS, async () =>
    /aborted|runs Post/.test((await newer.upgrade('status')).stdout),
  )
  await ends(newer.upgrade('status'), 0, reason)
  assert.equal(leader.postmasterPid(), postmaster)
}

told(
  'an in-place upgrade is aborted before the primary stops if a table of an extension has an option that the new version refuses',
  async (scene) => {
    const leader = scene.cluster.member('db1')
    await option(leader, `'{later_option=1}'`)
    try {
      await isRefusedByLeader(scene, /was aborted.*unrecognized parameter "later_option"/)
    } finally {
      await option(leader, 'NULL')
    }
  },
)

told(
  'an in-place upgrade is aborted before the primary stops if a logical slot has unread changes and no consumer',
  async (scene) => {
    const leader = scene.cluster.member('db1')
    await within(leader, 'shop_2', "SELECT pg_create_logical_replication_slot('behind', 'pgoutput')")
    try {
      await within(leader, 'shop_2', "INSERT INTO notes (note) VALUES ('unread')")
      const slots = 'SELECT slot_name, confirmed_flush_lsn FROM pg_replication_slots WHERE plugin IS NOT NULL'
      const before = await leader.sql(slots)
      await ends(
        scene.newer.upgrade('check', ...CHECK),
        3,
        /shop_2: The logical slot behind has unread changes[^]*1 issue blocks/,
      )
      await isRefusedByLeader(scene, /was aborted.*slot behind has unread changes/)
      assert.deepEqual(await leader.sql(slots), before)
    } finally {
      await leader.sql("SELECT pg_drop_replication_slot('behind')")
    }
  },
)

told(
  "if pg_upgrade fails after the checks have passed, the old version runs again, the command prints pg_upgrade's error, and the logs are kept",
  async (scene) => {
    const leader = await readyForUpgrade(scene.cluster)
    const from = leader.logSize()
    const command = scene.newer.inPlace()
    await until('the command has checked', 3 * LIMIT_MS, () => existsSync(`${leader.dataDir}.upgrade`))
    await option(leader, `'{later_option=1}'`)
    try {
      await ends(
        command,
        1,
        /was aborted.*ERROR: +unrecognized parameter "later_option" \(logs: .*data\.upgrade-logs\)/,
      )
    } finally {
      await nothingIsLost(scene)
      await option(leader, 'NULL')
    }
    assert.match(leader.logSince(from), /Upgrade in place: convert/)
    assert.ok(readdirSync(`${leader.dataDir}.upgrade-logs`).includes('pg_upgrade_server.log'))
    await jobRuns(leader, 17)
  },
)

told(
  'upgrade check blocks an upgrade to PostgreSQL 18 while there are more subscriptions than max_active_replication_origins would allow',
  async (scene) => {
    const { cluster, newer } = scene
    const leader = cluster.member('db1')
    for (const database of DATABASES)
      await within(
        leader,
        database,
        "CREATE SUBSCRIPTION idle CONNECTION 'host=/nowhere' PUBLICATION none WITH (connect = false)",
      )
    await leader.sql("SELECT pg_replication_origin_advance(roname, '0/1000') FROM pg_replication_origin")
    await ends(newer.upgrade('check', ...CHECK), 3, /origins would be 10 .* 12 subscriptions\n.*origins to 16/)
    const setting = 'postgresql.parameters.max_active_replication_origins=16'
    await ends(ctl(cluster, ['edit-config', '--force', '-s', setting]), 0, /origins: 16/)
  },
)

told(
  'an in-place upgrade of twelve databases to PostgreSQL 18 keeps their rows, extensions, pg_cron jobs and logical slots',
  async (scene) => {
    const { cluster, newer } = scene
    const leader = await readyForUpgrade(cluster)
    // The test runs ANALYZE itself. Otherwise autovacuum might do so later, and its commit would be an unread change for the slot `idle`.
    await within(leader, 'shop_3', 'ANALYZE')
    await within(leader, 'shop_3', "SELECT pg_create_logical_replication_slot('idle', 'pgoutput')")
    await within(leader, JOBS, "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')")
    const { user, password } = leader.server
    const login = ['-h', '127.0.0.1', '-p', String(leader.pgPort), '-U', user]
    const consumer = spawn(
      join(NEWER.binDir, 'pg_recvlogical'),
      [...login, '-d', JOBS, '-S', 'cdc', '--start', '-f', '-'],
      {
        env: { PGPASSWORD: password },
        stdio: ['ignore', 'pipe', 'ignore'],
      },
    )
    let changes = ''
    consumer.stdout.on('data', (data: Buffer) => {
      changes += data.toString()
    })
    try {
      await until('the consumer reads', LIMIT_MS, () => changes.includes('major[integer]:17'))
      const notes = await notesOf(leader)
      await ends(
        newer.inPlace(),
        0,
        /^(?![^]*not tested)[^]*slot cdc is kept\.[^]*slot idle is kept, but[^]*runs PostgreSQL 18/,
      )
      assert.equal(await majorOf(leader), '18')
      assert.deepEqual(await notesOf(leader), notes)
      await until('the consumer goes on', LIMIT_MS, () => changes.includes('major[integer]:18'))
      const ticks = await within(leader, JOBS, 'SELECT id FROM ticks')
      await until('it has every row since its first', LIMIT_MS, () => {
        const read = [...changes.matchAll(/ticks: INSERT: id\[integer\]:(\d+)/g)].map(([, id]) => Number(id))
        return ticks.every(({ id }) => Number(id) < (read[0] ?? 0) || read.includes(Number(id)))
      })
    } finally {
      consumer.kill()
    }
    assert.equal((await leader.sql("SELECT FROM pg_replication_slots WHERE slot_name = 'idle'")).length, 1)
    assert.equal((await leader.sql('SELECT FROM pg_replication_origin_status')).length, DATABASES.length)
    await extensionsWork(leader)
    const checked = await run(
      cluster,
      join(NEWER.binDir, 'pg_amcheck'),
      [...login, '--all', '--install-missing', '--heapallindexed'],
      { limitMs: 3 * LIMIT_MS, env: { PGPASSWORD: password } },
    )
    assert.equal(checked.code, 0, `${checked.stdout}${checked.stderr}`)
    await ends(newer.upgrade('finish', '--force'), 0, /links its files, or else is reinitialized/)
    await readyForUpgrade(cluster)
    assert.deepEqual(await notesOf(cluster.member('db2')), await notesOf(leader))
    assert.doesNotMatch((await ctl(cluster, ['status'])).stdout, /gap/)
    await nothingIsLost(scene)
    assert.deepEqual(scene.clients.errors, [])
  },
)
