import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { JournalEvent } from '../../cluster/reports/journal-event.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { CommitSettings } from '../../ports/postgres-sql.ts'
import { CommitWaits } from './commit-waits.ts'

test('the journal gets one entry whenever commits begin or cease to wait for a standby, and none in an asynchronous cluster', async () => {
  const waits = new CommitWaits()
  const journalled = async (mode: boolean, changes: Partial<CommitSettings> = {}): Promise<unknown> => {
    const noted: JournalEvent[] = []
    const ha = {
      memory: { settings: clusterSettings({ synchronous_mode: mode }, DEFAULT_TIMING), store: { view: EMPTY_VIEW } },
      sql: { commitSettings: async () => ({ fsync: true, standbyNames: 'n2', localCommitSources: [], ...changes }) },
      journal: { record: (event: JournalEvent) => noted.push(event) },
    } as unknown as Parameters<CommitWaits['journalIfChanged']>[0]
    await waits.journalIfChanged(ha, { inRecovery: false, timeline: timeline(3) }, new AbortController().signal)
    return noted[0]?.detail
  }
  assert.equal(await journalled(false), undefined)
  for (const unsafe of [{ standbyNames: '' }, { localCommitSources: ['ALTER ROLE app'] }, { fsync: false }]) {
    assert.deepEqual([await journalled(true), await journalled(true)], [{ timeline: 3, doWait: true }, undefined])
    assert.deepEqual(await journalled(true, unsafe), { timeline: 3, doWait: false })
  }
  await journalled(true)
  assert.deepEqual(await journalled(false), { timeline: 3, doWait: false })
})
