// Restores in a member's own data directory. See "Continuous Archiving and Point-in-Time Recovery" in PostgreSQL's manual.
import type { Member } from '../harness/member.ts'
import { archiveWal, assertRows, commit, recoveryEnds, sql, untilTrue } from './rows.ts'
import { append, type Roles, type Runbook, requestRecovery, type Site, section } from './site.ts'

type Settings = Readonly<Record<string, string>>

/** The steps of a restore on the primary's host. Its restore_command hangs halfway until `finish`. */
export interface SlowRestore {
  begin(target?: Settings): Promise<void>
  finish(rows: number): Promise<void>
}

/** Archives 2,000 rows, with the restore point `wanted` after 1,500. */
export async function prepareSlowRestore(site: Site, primary: Member): Promise<SlowRestore> {
  const [backup, gate] = [site.path('backup'), site.path('archive-answers')]
  await site.baseBackup(primary, backup)
  // Recovery reads ahead. With fewer rows before the segment at which restore_command hangs, the server would ask for that segment before it accepts
  // read-only connections.
  await commit(primary, 1, 500)
  await archiveWal(primary)
  await commit(primary, 501, 1000)
  const slowSegment = await archiveWal(primary)
  await commit(primary, 1001, 1500)
  await sql(primary, "SELECT pg_create_restore_point('wanted')")
  await commit(primary, 1501, 2000)
  await archiveWal(primary)

  return {
    async begin(target = {}) {
      await site.pgCtl(primary, 'stop')
      await site.setAside(primary)
      await site.run(['cp', '-a', backup, primary.dataDir])
      const delay = `while test %f = ${slowSegment} && test ! -e ${gate}; do sleep 0.1; done`
      requestRecovery(primary.dataDir, { restore_command: `${delay}; ${site.restoreCommand}`, ...target })
      await site.pgCtl(primary, 'start')
      if (target['hot_standby'] !== 'off') await untilTrue(primary, 'pg_is_in_recovery()')
    },
    async finish(rows) {
      append(gate, '')
      await recoveryEnds(primary)
      await assertRows(primary, rows)
    },
  }
}

/** Restores a backup while the member's agent keeps running, with the cluster in maintenance mode. */
async function restoreWhilePaused(
  site: Site,
  { primary, standby }: Roles,
  target: Settings,
  rows: number,
): Promise<void> {
  const restore = await prepareSlowRestore(site, primary)
  await site.setPause(true)
  await site.pgCtl(standby, 'stop')
  await site.setAside(standby)
  await restore.begin(target)
  await site.letAgentAct(primary)
  await restore.finish(rows)

  await site.leads(primary)
  await site.setPause(false)
  await site.assertLeadsWith(primary, rows)
}

export const restoreInPause: Runbook = {
  name: 'restore-in-pause',
  title: 'a restore with a slow restore_command replays the whole archive',
  steps: (site, roles) => restoreWhilePaused(site, roles, {}, 2000),
}

const pitrInPause: Runbook = {
  name: 'pitr-in-pause',
  title: 'a restore with a slow restore_command reaches its recovery target',
  steps: (site, roles) =>
    restoreWhilePaused(site, roles, { recovery_target_name: 'wanted', recovery_target_action: 'promote' }, 1500),
}

export const restoreAfterDisaster: Runbook = {
  name: 'restore-after-disaster',
  title: 'restored data lead on a host that failed while it copied the leader',
  prepare(_site, { primary }) {
    section(primary, 'postgresql')['basebackup'] = [{ checkpoint: 'fast' }, { 'max-rate': '100k' }]
  },
  async steps(site, roles) {
    const { primary: restored, standby: other } = roles
    const backup = site.path('backup')
    await commit(restored, 1, 10)
    await site.baseBackup(restored, backup)
    await site.switchover(roles)
    await commit(other, 11, 100)
    await archiveWal(other)
    await site.request(restored, 'POST', '/reinitialize', { force: true })
    await untilTrue(other, 'EXISTS (SELECT FROM pg_stat_progress_basebackup WHERE backup_streamed > 0)')
    for (const member of [restored, other]) await member.killHost()

    for (const member of [restored, other]) await site.setAside(member)
    await site.run(['cp', '-a', backup, restored.dataDir])
    requestRecovery(restored.dataDir, { restore_command: site.restoreCommand })
    await site.pgCtl(restored, 'start')
    await recoveryEnds(restored)
    await assertRows(restored, 100)
    await site.pgCtl(restored, 'stop')
    await site.removeFromDcs()
    await restored.start()
    await site.leads(restored)
    await assertRows(restored, 100)
    await other.start()
    await site.assertLeadsWith(restored, 100)
  },
}

export const RESTORES: readonly Runbook[] = [restoreInPause, pitrInPause, restoreAfterDisaster]
