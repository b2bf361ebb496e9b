// What any release stored opens, whole, in this one.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { JournalFiles } from '../../src/agent/journal-files.ts'
import type { StoredValue } from '../../src/cluster/keys/stored.ts'
import { lockOwner, viewFromKeys } from '../../src/cluster/keys/view.ts'
import type { JsonObject } from '../../src/cluster/text/json.ts'
import { loadCache } from '../../src/config/cache.ts'
import { mergedEvents } from '../../src/diagnostics/incidents/events.ts'
import { findIncidents } from '../../src/diagnostics/incidents/find-incidents.ts'
import { removeLegacyHbaBlock } from '../../src/postgres/configuration/files/access-files.ts'
import { settingsIn } from '../../src/postgres/configuration/files/layout.ts'
import { unwrapRestoreCommand } from '../../src/postgres/restore-command/wrapper.ts'
import { UnfinishedWorkMarker } from '../../src/postgres/unfinished-work.ts'
import { nodeId } from '../../src/raft/core/types.ts'
import { KeyValues } from '../../src/raft/kv/key-values.ts'
import { Storage } from '../../src/raft/storage/storage.ts'
import { inPlaceRecordOf } from '../../src/upgrade/core/in-place/record.ts'
import { parseUpgradeRecord } from '../../src/upgrade/core/record.ts'
import { PREVIOUS_RELEASE } from '../harness/checkouts.ts'
import { assertRecordsOpen } from '../stored/records.ts'
import { SAMPLES } from '../stored/samples.ts'
import { LogBook } from '../support/real.ts'

/** Today's reader may add fields, but must return every one that the release itself read. */
function assertHasAll(read: object | null, expected: JsonObject): void {
  assert.ok(read && expected)
  assert.deepEqual(read, { ...read, ...expected })
}

test('the previous release has a sample', () => {
  assert.ok(SAMPLES.some(({ release }) => release.endsWith(PREVIOUS_RELEASE)))
})

for (const sample of SAMPLES) {
  const { release, readBack } = sample

  const [from, to] = readBack.leaders

  test(`${release}: the Raft snapshot and log`, async (t) => {
    const opened = await Storage.open(join(sample.copy(t), 'raft'), nodeId('new'))
    if (opened.kind !== 'opened') assert.fail(opened.text)
    await opened.storage.close()
    const { snapshot, entries, hardState } = opened.restored
    const kvs = new KeyValues(snapshot?.data, snapshot?.index)
    for (const { index, body } of entries) kvs.apply(index, body.kind === 'command' ? body.command : null)
    const keys = Object.fromEntries(kvs.withPrefix('').map(({ key, value }) => [key, value]))
    assert.deepEqual({ id: opened.storage.id, hardState, lastIndex: kvs.index, keys }, readBack.raft)
  })

  test(`${release}: the keys of the DCS, and the copy of the dynamic configuration`, async (t) => {
    const keys = Object.entries(readBack.raft.keys).map(
      ([key, text]) => [key.replace('/service/orders/', ''), { text, version: '1' } as StoredValue] as const,
    )
    const stored = (key: string) => JSON.parse(new Map(keys).get(key)?.text ?? assert.fail(key))
    const view = viewFromKeys(new Map(keys))
    assert.deepEqual([lockOwner(view), view.sync.leader, view.sync.voters], [to, to, [stored('sync').sync_standby]])
    assert.deepEqual(view.config?.document, stored('config'))
    assert.deepEqual(await loadCache(join(sample.copy(t), 'data')), { kind: 'document', document: stored('config') })
    assert.deepEqual(
      [view.status.lastLsn, view.status.leader?.name],
      [stored('status').optime, stored('status').last_leader?.name],
    )
    assert.deepEqual(
      view.history?.records?.map(({ timeline }) => timeline),
      [1],
    )
    assert.deepEqual(
      view.members.map(({ data }) => data.agentVersion),
      Array(3).fill(release.split('-')[0]),
    )
  })

  test(`${release}: the journals`, async (t) => {
    const folder = sample.copy(t)
    const journals = []
    for (const member of readBack.leaders) {
      const records = await new JournalFiles(
        { dir: join(folder, `${member}.journal`), size: 1e6 },
        new LogBook(),
      ).read()
      const lines = sample.text(`${member}.journal/journal.jsonl`).split('\n').filter(Boolean)
      const stored = new Map(lines.map((line) => JSON.parse(line)).map((one) => [one.number, one]))
      assert.deepEqual(records, [...stored.values()])
      journals.push({ member, records })
    }
    const last = findIncidents(mergedEvents(journals)).findLast(({ leaders }) => leaders)
    assert.deepEqual([last?.kind, last?.leaders], ['switchover', { before: from, after: to }])
  })

  test(`${release}: the user's restore_command in a standby's postgresql.conf`, () => {
    const command = settingsIn(sample.text('data/postgresql.conf')).get('restore_command') ?? ''
    assert.equal(unwrapRestoreCommand(command), "cp '/archive/%f' %p")
  })

  test(`${release}: the markers of unfinished work`, async (t) => {
    const folder = sample.copy(t)
    for (const [name, work] of Object.entries(readBack.markers)) {
      const text = sample.text(`markers/${name}`).replace('/srv/orders', folder)
      writeFileSync(join(folder, '.data.unfinished'), text, { mode: 0o600 })
      assertHasAll(await new UnfinishedWorkMarker(join(folder, 'data'), []).read(), work)
    }
  })

  test(`${release}: the optional fields of the DCS keys, the leases, and the files that protect replaced data`, (t) =>
    assertRecordsOpen(sample, sample.copy(t)))

  const { upgrades } = readBack
  if (upgrades)
    test(`${release}: the records of major upgrades`, () => {
      const stored = JSON.parse(sample.text('upgrades.json')) as JsonObject
      assertHasAll(inPlaceRecordOf(stored), upgrades.inPlace)
      assertHasAll(parseUpgradeRecord(stored['upgrade']), upgrades.logical)
    })

  if (sample.has('data/pg_hba.conf'))
    test(`${release}: the block that kept clients out is removed, and the user's rules stay`, async (t) => {
      const dataDir = join(sample.copy(t), 'data')
      assert.equal(await removeLegacyHbaBlock(dataDir, join(dataDir, 'pg_hba.conf')), true)
      assert.equal(readFileSync(join(dataDir, 'pg_hba.conf'), 'utf8'), 'host all all all md5\n')
    })
}
