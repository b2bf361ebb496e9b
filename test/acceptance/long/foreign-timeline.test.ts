import assert from 'node:assert/strict'
import { copyFileSync, existsSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { historyFileName, timeline } from '../../../src/cluster/wal/timeline.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { ArchiveCluster, LIMIT_MS, problemOf } from '../../support/archive-cluster.ts'
import { story } from '../../support/story.ts'

let site: ArchiveCluster
before(async () => {
  site = await ArchiveCluster.start()
})
after(() => site?.cluster.destroy())
const told = (title: string, tell: () => Promise<void>): void => story(title, () => site.cluster, tell, 400_000)

async function timelineOf(primary: Member): Promise<number> {
  const [row] = await primary.sql('SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8) AS id')
  return Number.parseInt(String(row?.['id']), 16)
}

const historyOf = (id: number): string => historyFileName(timeline(id))
const isArchived = (id: number): boolean => existsSync(join(site.archive, historyOf(id)))

/** Archives the history file of the next timeline, as a restored copy does when it is promoted. */
async function archiveNextTimeline(primary: Member): Promise<{ readonly id: number; readonly name: string }> {
  const id = (await timelineOf(primary)) + 1
  const name = historyOf(id)
  writeFileSync(join(site.archive, name), '1\t0/1000000\tno recovery target specified\n')
  return { id, name }
}

async function switchOver(old: Member, next: Member): Promise<void> {
  await old.rest('POST', '/switchover', { leader: old.name, candidate: next.name }, LIMIT_MS)
  assert.equal(await site.cluster.writable(LIMIT_MS, { otherThan: old }), next)
}

told(
  'a foreign timeline is reported, and does not prevent a restart of a replica or of the whole cluster',
  async () => {
    const [primary, one, other] = await site.whole()
    const { name } = await archiveNextTimeline(primary)
    assert.equal((await one.rest('POST', '/restart', {}, LIMIT_MS))?.status, 200)
    for (const member of [primary, one])
      assert.ok((await until('it is reported', LIMIT_MS, () => problemOf(member, 'foreign_timeline'))).includes(name))
    await primary.sql('CREATE TABLE kept AS SELECT 1 AS id')
    for (const member of [one, other]) await member.stop(LIMIT_MS)
    await primary.killHost()
    for (const { dataDir } of [primary, one]) copyFileSync(join(site.archive, name), join(dataDir, 'pg_wal', name))
    await primary.start()
    await until('the last primary runs', LIMIT_MS, () => primary.sql('TABLE kept'))
    for (const member of await site.whole()) assert.deepEqual(await member.sql('TABLE kept'), [{ id: 1 }])
  },
)

told(
  'a promotion skips the ID of a foreign timeline in the archive, even if no agent has seen that timeline before',
  async () => {
    const [old, next] = await site.whole()
    site.before('restore', '[ -e matriarch.promotion ]')
    const { id } = await archiveNextTimeline(old)
    await switchOver(old, next)
    assert.equal(await timelineOf(next), id + 1)
    await site.whole()
    site.before('restore', ':')
  },
)

told(
  'a new primary archives its WAL although it has history files marked for archiving that the archive has',
  async () => {
    const [old, next] = await site.whole()
    const current = await timelineOf(old)
    await until('the archive has the last history file', LIMIT_MS, async () => isArchived(current))
    // The skipped ID keeps its mark on a former primary whose restore_command failed once. pg_rewind copies the other one during an outage of the archive.
    for (const id of [current - 1, current]) {
      const mark = join(next.dataDir, 'pg_wal', 'archive_status', historyOf(id))
      renameSync(`${mark}.done`, `${mark}.ready`)
    }
    await switchOver(old, next)
    const own = await timelineOf(next)
    await until('the archive has the new history file', LIMIT_MS, async () => isArchived(own))
  },
)

told('a replica that uses only the archive follows a new leader past a foreign timeline', async () => {
  const [old, next, reader] = await site.whole()
  Object.assign(reader.config, { tags: { nostream: true } })
  await reader.stop(LIMIT_MS)
  reader.writeConfig()
  const { name } = await archiveNextTimeline(old)
  await reader.start()
  const startTime = () => reader.sql('SELECT pg_postmaster_start_time()')
  const started = await until('it runs', LIMIT_MS, startTime)
  assert.equal(existsSync(join(reader.dataDir, 'pg_wal', name)), false)
  await switchOver(old, next)
  await until('a commit succeeds', LIMIT_MS, () => next.sql('CREATE TABLE IF NOT EXISTS later ()'))
  await next.sql('SELECT pg_switch_wal()')
  await until('it has the commit', LIMIT_MS, () => reader.sql('TABLE later'))
  assert.deepEqual(await startTime(), started)
})
