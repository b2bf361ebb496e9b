import { parseJson } from '../cluster/text/json.ts'
import { read } from '../cluster/text/schema.ts'
import { type MemberJournal, mergedEvents } from '../diagnostics/incidents/events.ts'
import { findIncidents } from '../diagnostics/incidents/find-incidents.ts'
import { laneOf } from '../diagnostics/incidents/lanes.ts'
import { JournalPage } from '../ports/journal-records.ts'
import { ask } from './ask.ts'
import { currentModel, updateModel } from './model.ts'

export const DAY_MS = 24 * 3_600_000
const AGAIN_MS = 60_000
/** The journals are read more often for this long after the cluster has changed, because the records of that change appear one by one. */
const SETTLING_MS = 30_000
const WHILE_SETTLING_MS = 4_000
const LIMIT_MS = 5_000
/** At most this many pages of half a megabyte are read from each journal. */
const PAGES_MAX = 4

let readAt = 0
let changedAt = 0
let lastSummary = ''
let isReading = false

/**
 * Reads the members' journals, from which the page builds the incidents and each member's roles over time. It does so when
 * the cluster has changed, and otherwise once a minute. It has no timer of its own.
 */
export async function followJournals(): Promise<void> {
  const { state, areDetailsHidden } = currentModel()
  if (!state || isReading) return
  const summary = `${areDetailsHidden} ${state.verdict.code} ${state.lockOwner} ${state.settings.paused} ${state.members.map((one) => one.state).join()}`
  if (summary !== lastSummary) changedAt = Date.now()
  lastSummary = summary
  if (Date.now() - readAt < (Date.now() - changedAt < SETTLING_MS ? WHILE_SETTLING_MS : AGAIN_MS)) return
  isReading = true
  const sinceMs = state.at - DAY_MS
  const journals = await Promise.all(
    state.members.filter(({ answers }) => answers).map(({ name }) => journalOf(name, Math.floor(sinceMs))),
  )
  readAt = Date.now()
  isReading = false
  const events = mergedEvents(journals)
  const incidents = findIncidents(events).filter(({ until }) => until >= sinceMs)
  const lanes = new Map(journals.map((journal) => [journal.member, laneOf(journal, events)]))
  updateModel({ incidents, events, lanes })
}

async function journalOf(member: string, sinceMs: number): Promise<MemberJournal> {
  let records: MemberJournal['records'] = []
  for (let piece = 0; piece < PAGES_MAX; piece += 1) {
    const before = records[0] ? `&before=${records[0].number}` : ''
    const path = `dashboard/journal?member=${encodeURIComponent(member)}&limit=1000&since=${sinceMs}${before}`
    const answer = await ask(path, { limitMs: LIMIT_MS })
    const page = answer?.status === 200 ? read(JournalPage, parseJson(answer.text)) : null
    if (!page) break
    records = [...page.records, ...records]
    if (!page.earlier || page.records.length === 0) break
  }
  return { member, records }
}
