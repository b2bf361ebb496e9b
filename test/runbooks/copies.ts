// Copies of a member that start without an agent, while the cluster runs on. See "Backup and Restore" in PostgreSQL's manual.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { Member } from '../harness/member.ts'
import { processTree, signalAll } from '../harness/processes.ts'
import { Session } from '../harness/sql.ts'
import { archiveWal, assertWritableWith, commit, type Database, rowsArrive, STEP_MS, sql } from './rows.ts'
import { append, type Runbook, requestRecovery, type Site } from './site.ts'

/** The server and its agent are suspended during the copy, so it shows one moment, like a disk snapshot. */
async function snapshot(site: Site, member: Member, into: string): Promise<void> {
  const writers = [member.agentPid, member.postmasterPid()].filter((pid) => pid !== null).flatMap(processTree)
  signalAll(writers, 'SIGSTOP')
  try {
    await site.run(['cp', '-a', member.dataDir, into])
  } finally {
    signalAll(writers, 'SIGCONT')
  }
  await site.run(['rm', join(into, 'postmaster.pid')])
}

async function timelineOf(primary: Database): Promise<number> {
  const { name } = await sql(primary, 'SELECT pg_walfile_name(pg_current_wal_lsn()) AS name')
  return Number.parseInt(String(name).slice(0, 8), 16)
}

export const standbySnapshot: Runbook = {
  name: 'standby-snapshot',
  title: "a standby's disk snapshot recovers from the archive across a later switchover",
  sharesCluster: true,
  async steps(site, roles) {
    const folder = site.path('snapshot')
    await commit(roles.primary, 1, 10)
    await rowsArrive(roles.standby, 10)
    await site.letAgentAct(roles.standby)
    await snapshot(site, roles.standby, folder)
    const { primary } = await site.switchover(roles)
    await commit(primary, 11, 100)
    await archiveWal(primary)

    await site.run(['mv', join(folder, 'standby.signal'), join(folder, 'recovery.signal')])
    const copy = await site.startCopy(roles.standby, folder)
    await assertWritableWith(copy, 100)
    assert.equal(await timelineOf(copy), (await timelineOf(primary)) + 1)
    await site.pgCtl(copy, 'stop')
    await site.assertLeadsWith(primary, 100)
  },
}

const standbyBaseBackup: Runbook = {
  name: 'standby-base-backup',
  title: 'a pg_basebackup of a standby starts as a server of its own and commits',
  sharesCluster: true,
  async steps(site, { primary, standby }) {
    const folder = site.path('base-backup')
    await commit(primary, 1, 100)
    await rowsArrive(standby, 100)
    await site.baseBackup(standby, folder)
    await site.pg(['pg_verifybackup', folder])

    await site.run(['rm', join(folder, 'standby.signal')])
    const copy = await site.startCopy(standby, folder)
    await assertWritableWith(copy, 100)
    await site.pgCtl(copy, 'stop')
    await site.assertLeadsWith(primary, 100)
  },
}

const lowLevelBackup: Runbook = {
  name: 'low-level-backup',
  title: 'a tar file of the primary, taken after pg_backup_start, recovers to a restore point',
  sharesCluster: true,
  async steps(site, { primary }) {
    const [tarFile, folder] = [site.path('low-level.tar'), site.path('low-level')]
    await site.run(['mkdir', '-m', '700', folder])
    await commit(primary, 1, 10)
    const session = await Session.open(primary.server, STEP_MS)
    try {
      await session.query("SELECT pg_backup_start('nightly', true)", [], STEP_MS)
      const omitted = ['pg_wal/*', 'pg_replslot/*', 'postmaster.*'].map((name) => `--exclude=${name}`)
      // GNU tar exits with 1 if a file changed while it was read, which the WAL repairs.
      await site.run([
        'sh',
        '-c',
        'tar "$@" || test $? = 1',
        'sh',
        '-cf',
        tarFile,
        ...omitted,
        '-C',
        primary.dataDir,
        '.',
      ])
      await commit(primary, 11, 20)
      const [end] = await session.query('SELECT labelfile FROM pg_backup_stop()', [], STEP_MS)
      append(join(folder, 'backup_label'), String(end?.['labelfile']))
    } finally {
      session.destroy()
    }
    await commit(primary, 21, 30)
    await sql(primary, "SELECT pg_create_restore_point('thirty')")
    await commit(primary, 31, 40)
    await archiveWal(primary)

    await site.run(['tar', '-xf', tarFile, '-C', folder])
    requestRecovery(folder, {
      restore_command: site.restoreCommand,
      recovery_target_name: 'thirty',
      recovery_target_action: 'promote',
      // The copy inherits this setting from a synchronous primary, and its commits would wait for a standby that never connects to it.
      synchronous_standby_names: '',
    })
    const copy = await site.startCopy(primary, folder)
    await assertWritableWith(copy, 30)
    await site.pgCtl(copy, 'stop')
    await site.assertLeadsWith(primary, 40)
  },
}

export const COPIES: readonly Runbook[] = [standbySnapshot, standbyBaseBackup, lowLevelBackup]
