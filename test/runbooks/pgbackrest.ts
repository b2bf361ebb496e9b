// A site that runs pgBackRest itself. The agents know of it only through archive_command and restore_command.
import { join } from 'node:path'
import type { Member } from '../harness/member.ts'
import { archiveWal, assertRows, commit, recoveryEnds, sql } from './rows.ts'
import { append, archiveWith, type Roles, type Runbook, type Site } from './site.ts'

function configFile(site: Site, member: Member): string {
  return site.path(`pgbackrest-${member.name}.conf`)
}

function pgbackrest(site: Site, member: Member, ...words: readonly string[]): readonly string[] {
  return ['pgbackrest', `--config=${configFile(site, member)}`, '--stanza=orders', ...words]
}

function prepare(site: Site, { primary, standby }: Roles): void {
  for (const member of [primary, standby]) {
    const lines = [
      '[global]',
      `repo1-path=${site.path('repository')}`,
      'repo1-bundle=y',
      `lock-path=${join(member.folder, 'locks')}`,
      `spool-path=${join(member.folder, 'spool')}`,
      'log-level-file=off',
      'compress-type=none',
      'start-fast=y',
      '[orders]',
      `pg1-path=${member.dataDir}`,
      `pg1-port=${member.pgPort}`,
      `pg1-socket-path=${member.folder}`,
      'pg1-user=postgres',
    ]
    append(configFile(site, member), `${lines.join('\n')}\n`)
    const program = pgbackrest(site, member).join(' ')
    archiveWith(member, `${program} archive-push %p`, `${program} archive-get %f %p`)
  }
}

/** The rows up to 10 are in the backup, and those up to 100 only in the WAL. */
async function backUpAndWrite(site: Site, primary: Member): Promise<void> {
  await site.run(pgbackrest(site, primary, 'stanza-create'))
  await commit(primary, 1, 10)
  await site.run(pgbackrest(site, primary, '--type=full', 'backup'))
  await commit(primary, 11, 100)
}

const deltaRestore: Runbook = {
  name: 'pgbackrest-delta',
  title: 'a delta restore repairs a standby that has lost a file, and that standby can lead',
  prepare,
  async steps(site, roles) {
    const { primary, standby } = roles
    await backUpAndWrite(site, primary)
    const { file } = await sql(primary, "SELECT pg_relation_filepath('orders') AS file")
    await site.stopAgents(standby)
    await site.run(['rm', join(standby.dataDir, String(file))])

    await site.run(pgbackrest(site, standby, '--delta', '--type=standby', 'restore'))
    await standby.start()
    await site.assertLeadsWith(primary, 100)
    await site.switchover(roles)
    await site.assertLeadsWith(standby, 101)
  },
}

const pitr: Runbook = {
  name: 'pgbackrest-pitr',
  title: 'the whole cluster returns to the time before a DROP TABLE, and keeps its DCS keys',
  prepare,
  async steps(site, { primary, standby }) {
    await backUpAndWrite(site, primary)
    // pgBackRest chooses only a backup that ended in an earlier second than the target.
    await sql(primary, 'SELECT pg_sleep(1)')
    const { time } = await sql(primary, 'SELECT clock_timestamp()::text AS time')
    await sql(primary, 'DROP TABLE orders')
    await archiveWal(primary)

    await site.stopAgents(standby, primary)
    const target = ['--type=time', `--target=${String(time)}`, '--target-action=promote']
    await site.run(pgbackrest(site, primary, '--delta', ...target, 'restore'))
    await site.pgCtl(primary, 'start')
    await recoveryEnds(primary)
    await assertRows(primary, 100)
    await archiveWal(primary)
    await site.pgCtl(primary, 'stop')
    await primary.start()
    await site.leads(primary)
    await site.run(pgbackrest(site, standby, '--delta', '--type=standby', 'restore'))
    await standby.start()
    await site.assertLeadsWith(primary, 100)
  },
}

export const PGBACKREST: readonly Runbook[] = [deltaRestore, pitr]
