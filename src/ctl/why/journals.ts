import { whyFromWrongMember } from '../../cluster/reports/answerer.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import type { MemberJournal } from '../../diagnostics/incidents/events.ts'
import type { CycleRecord } from '../../ports/journal.ts'
import { JournalPage } from '../../ports/journal-records.ts'
import { callAt, QUICK_MS } from '../members/calls.ts'
import type { Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'

export interface MemberAddress {
  readonly name: string
  readonly apiUrl: string | null
}

/** A member that gave no journal, and the reason. */
export interface MissingJournal {
  readonly member: string
  readonly reason: string
  /** Set if the agent answers but keeps no journal. `why --json` prints this field, so its name must stay. */
  readonly answers?: true
}

/** The journals are read from this long before the requested time, because an incident may have begun earlier. */
const BEFORE_MS = 10 * 60_000
/** A member sends a long journal in pages of at most half a megabyte. */
const PAGES_MAX = 50

/**
 * Reads the journals of all members.
 * @param sinceMs `null` for all records
 * @param limitMs the time limit for each answer
 */
export async function readJournals(
  session: Session,
  members: readonly MemberAddress[],
  sinceMs: number | null,
  limitMs = QUICK_MS,
): Promise<{ readonly journals: readonly MemberJournal[]; readonly withoutJournal: readonly MissingJournal[] }> {
  const read = await withProgress(session, 'Waiting for the journals of the members', limitMs, () =>
    Promise.all(members.map((member) => journalOf(session, member, { sinceMs, limitMs }))),
  )
  return {
    journals: read.filter((one) => 'records' in one),
    withoutJournal: read.filter((one) => 'reason' in one),
  }
}

async function journalOf(
  session: Session,
  { name: member, apiUrl }: MemberAddress,
  { sinceMs, limitMs }: { readonly sinceMs: number | null; readonly limitMs: number },
): Promise<MemberJournal | MissingJournal> {
  if (apiUrl === null) return { member, reason: `member ${member} has no REST address` }
  const since = sinceMs === null ? '' : `&since=${Math.max(0, Math.floor(sinceMs - BEFORE_MS))}`
  const records: CycleRecord[] = []
  for (let page = 0; page < PAGES_MAX; page += 1) {
    const before = records[0] ? `&before=${records[0].number}` : ''
    const endpoint = `journal?limit=1000${since}${before}`
    const answer = await callAt(session, apiUrl, { method: 'GET', endpoint, limitMs })
    // The newest records are useful even without the earlier ones.
    if (answer.kind !== 'answered') return records.length > 0 ? { member, records } : { member, reason: answer.reason }
    const document = s.read(JournalPage, parseJson(answer.body))
    if (!document) return { member, reason: 'it keeps no journal (another agent?)', answers: true }
    // A journal has the member's name at its top level, where a status has it under `patroni`. So the journal is wrapped for this check.
    const wrong = whyFromWrongMember(member, { patroni: { name: document.name || member } })
    if (wrong !== null) return { member, reason: wrong }
    records.unshift(...document.records)
    if (!document.earlier || document.records.length === 0) break
  }
  return { member, records }
}
