// Work on a cluster whose data are intact: access rules, restarts, a new standby and a major upgrade.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { Member } from '../harness/member.ts'
import { query, Session } from '../harness/sql.ts'
import { assertRows, commit, eventually, rowsArrive, STEP_MS, sql } from './rows.ts'
import { type Runbook, section } from './site.ts'

async function fillUnloggedTable(primary: Member): Promise<void> {
  await sql(
    primary,
    'CREATE UNLOGGED TABLE carts (id int PRIMARY KEY); INSERT INTO carts SELECT generate_series(1, 1000)',
  )
}

const emergencyRule: Runbook = {
  name: 'emergency-hba-rule',
  title: 'a reject rule that is added to pg_hba.conf keeps a role out',
  sharesCluster: true,
  async steps(site, { primary }) {
    await commit(primary, 1, 100)
    await sql(primary, `CREATE ROLE leaked LOGIN PASSWORD '${primary.server.password}'`)
    const logIn = (): Promise<string> =>
      query({ ...primary.server, user: 'leaked' }, 'SELECT 1').then(() => 'admitted', String)
    assert.equal(await logIn(), 'admitted')

    const file = String((await sql(primary, 'SHOW hba_file'))['hba_file'])
    await site.run(['sed', '-i', '1i host all leaked 127.0.0.0/8 reject', file])
    await site.pgCtl(primary, 'reload')
    await site.letAgentAct(primary)
    assert.match(await logIn(), /pg_hba.conf rejects connection/)

    await site.run(['sed', '-i', '/ leaked /d', file])
    await site.pgCtl(primary, 'reload')
    await eventually('the role is admitted again', async () => (await logIn()) === 'admitted')
    await site.assertLeadsWith(primary, 100)
  },
}

const offlineChecksums: Runbook = {
  name: 'offline-checksums',
  title: 'servers that are stopped in a pause for pg_checksums come back with their roles and unlogged tables',
  sharesCluster: true,
  async steps(site, { primary, standby }) {
    await commit(primary, 1, 100)
    await fillUnloggedTable(primary)
    await site.setPause(true)
    for (const member of [primary, standby]) await site.pgCtl(member, 'stop')
    await site.letAgentAct(primary)
    for (const member of [primary, standby]) {
      await site.pg(['pg_checksums', '--check', '-D', member.dataDir])
      await site.pgCtl(member, 'start')
    }
    await site.leads(primary)
    await site.letAgentAct(standby)
    await site.setPause(false)
    await site.assertLeadsWith(primary, 100)
    await assertRows(primary, 1000, 'carts')
  },
}

const replicaByHand: Runbook = {
  name: 'replica-by-hand',
  title: 'a standby that is rebuilt with pg_basebackup -R joins the cluster and can lead',
  sharesCluster: true,
  async steps(site, roles) {
    const { primary, standby } = roles
    await commit(primary, 1, 50)
    await site.stopAgents(standby)
    await site.setAside(standby)
    await site.baseBackup(primary, standby.dataDir, '--write-recovery-conf')
    await commit(primary, 51, 100)
    await standby.start()
    await site.assertLeadsWith(primary, 100)
    await site.switchover(roles)
    await site.assertLeadsWith(standby, 101)
  },
}

const plannedRestart: Runbook = {
  name: 'planned-restart',
  title: 'a restart of the primary keeps unlogged tables while its standby is away and a transaction is open',
  prepare(_site, { primary }) {
    section(primary, 'bootstrap', 'dcs')['synchronous_mode_strict'] = true
  },
  async steps(site, { primary, standby }) {
    await commit(primary, 1, 100)
    await fillUnloggedTable(primary)
    await site.stopAgents(standby)
    const session = await Session.open(primary.server, STEP_MS)
    try {
      await session.query('BEGIN; INSERT INTO orders VALUES (-1)', [], STEP_MS)
      await site.request(primary, 'POST', '/restart')
    } finally {
      session.destroy()
    }
    await standby.start()
    await site.assertLeadsWith(primary, 100)
    await assertRows(primary, 1000, 'carts')
  },
}

const coldStart: Runbook = {
  name: 'debian-cold-start',
  title: "a cluster with Debian's layout starts after a power failure during a transaction with many savepoints",
  layout: 'debian',
  async steps(site, { primary, standby }) {
    const session = await Session.open(primary.server, STEP_MS)
    try {
      const savepoints = Array.from({ length: 100 }, (_, i) => `SAVEPOINT s; INSERT INTO orders VALUES (${-i});`)
      await session.query(`BEGIN; ${savepoints.join('')}`, [], STEP_MS)
      await sql(primary, 'CHECKPOINT')
      await commit(primary, 1, 100)
      await Promise.all([standby.killHost(), primary.killHost()])
    } finally {
      session.destroy()
    }
    await primary.start()
    await site.leads(primary)
    await standby.start()
    await site.assertLeadsWith(primary, 100)
  },
}

/** See "Major Upgrade of PostgreSQL Version" in Patroni's manual. */
const majorUpgrade: Runbook = {
  name: 'pg-upgrade',
  title: 'the leader leads again after pg_upgrade --link when only the initialize key is deleted',
  async steps(site, roles) {
    const newBin = process.env['MATRIARCH_NEWER_PG']
    assert.ok(newBin, 'MATRIARCH_NEWER_PG must name the programs of a newer PostgreSQL; ./check sets it')
    await commit(roles.primary, 1, 50)
    const { primary, standby } = await site.switchover(roles)
    await commit(primary, 51, 100)
    await rowsArrive(standby, 100)
    await site.letAgentAct(primary)
    await site.stopAgents(standby, primary)

    const upgraded = join(primary.folder, 'upgraded')
    await site.initdb(upgraded, newBin)
    const versions = ['-b', site.postgresBin, '-d', primary.dataDir, '-D', upgraded]
    await site.run([join(newBin, 'pg_upgrade'), '--link', '--no-sync', '-U', 'postgres', ...versions])
    for (const member of [primary, standby]) {
      await site.setAside(member)
      section(member, 'postgresql')['bin_dir'] = newBin
    }
    await site.run(['mv', upgraded, primary.dataDir])
    // The new database begins on timeline 1 again, so it needs an archive of its own.
    await site.run(['find', site.path('archive'), '-type', 'f', '-delete'])
    await site.deleteKey('initialize')
    await primary.start()
    await site.leads(primary)
    await standby.start()
    await site.assertLeadsWith(primary, 100)
  },
}

export const MAINTENANCE: readonly Runbook[] = [
  emergencyRule,
  offlineChecksums,
  replicaByHand,
  plannedRestart,
  coldStart,
  majorUpgrade,
]
