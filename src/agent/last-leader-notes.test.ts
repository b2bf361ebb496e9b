import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../cluster/keys/stored.ts'
import { type ClusterView, EMPTY_VIEW, viewFromKeys } from '../cluster/keys/view.ts'
import type { JournalEvent } from '../cluster/reports/journal-event.ts'
import { LONG_AGO } from '../cluster/time.ts'
import { withLastLeaderNotes } from './last-leader-notes.ts'

function ledBy(leader: string): ClusterView {
  return { ...EMPTY_VIEW, sync: { ...EMPTY_VIEW.sync, leader } }
}

const RECOVERED = viewFromKeys(
  new Map(
    Object.entries({ sync: '{"leader":"n1"}', failover: '{"member":"n1","recovery":true}' }).map(([key, text]) => [
      key,
      { text, version: version('1'), session: null },
    ]),
  ),
)

test("after the agent's first read of the DCS and after each DCS outage, the next journal entry names the member that the DCS shows as the last leader", () => {
  const steps: string[] = []
  const record = (event: JournalEvent): void =>
    void steps.push(event.what === 'last leader' ? JSON.stringify(event.detail) : 'step')
  let view: ClusterView | null = null
  const journal = withLastLeaderNotes({ record, endCycle: () => void steps.push('end') }, () => view)
  for (view of [null, ledBy('n1'), ledBy('n2'), null, ledBy('n3'), null, RECOVERED]) {
    journal.record({ kind: 'saw', what: 'promotion finished', detail: null })
    journal.endCycle({ rule: 'no-action', text: '', startedAt: LONG_AGO, endedAt: LONG_AGO })
  }
  assert.deepEqual(
    steps
      .join(' ')
      .split(' end')
      .map((cycle) => cycle.trim()),
    [
      'step',
      '{"member":"n1","hasKey":false} step',
      'step',
      'step',
      '{"member":"n3","hasKey":false} step',
      'step',
      'step',
      '',
    ],
  )
})
