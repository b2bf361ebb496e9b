import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TimedEntry } from '../../src/ports/journal.ts'
import { parseRecords } from '../../src/ports/journal-records.ts'
import type { Member } from '../../test/harness/member.ts'
import { sleep } from '../../test/harness/wait.ts'
import type { Phase } from './record.ts'

/** The journal's entry with which each phase ends: its `what`, and fields of its detail. */
const ENDS: Readonly<Record<Phase, readonly [string, Readonly<Record<string, unknown>>]>> = {
  keyGone: ['leader', { to: null }],
  lockTaken: ['acquire lock', { answer: 'done' }],
  promotionBegun: ['begin action', { action: 'promote' }],
  promoted: ['promote', { outcome: 'promoted' }],
}

/** An agent writes a record to its journal only when the cycle has ended, so this waits up to 2 s for the last phase. */
export async function writtenPhases(
  members: readonly Member[],
  lostAt: number,
): Promise<Partial<Record<Phase, number>>> {
  for (let tries = 1; ; tries++) {
    await sleep(200)
    const phases = phasesOf(members, lostAt)
    if (phases.promoted !== undefined || tries === 10) return phases
  }
}

/** Returns when each phase first ended on any of these members, in milliseconds after the wall-clock time `lostAt`. */
function phasesOf(members: readonly Member[], lostAt: number): Partial<Record<Phase, number>> {
  const entries = members
    .flatMap(journalOf)
    .filter(({ at }) => at >= lostAt)
    .sort((one, other) => one.at - other.at)
  return Object.fromEntries(
    Object.entries(ENDS).flatMap(([phase, [what, fields]]) => {
      const matches = (detail: unknown): boolean =>
        Object.entries(fields).every(([key, value]) => Object(detail)[key] === value)
      const entry = entries.find((one) => one.what === what && matches(one.detail))
      return entry ? [[phase, entry.at - lostAt]] : []
    }),
  )
}

function journalOf({ folder }: Member): readonly TimedEntry[] {
  const dir = join(folder, 'journal')
  const files = readdirSync(dir).filter((name) => name.startsWith('journal'))
  return files.flatMap((name) => parseRecords(readFileSync(join(dir, name), 'utf8'))).flatMap(({ entries }) => entries)
}

/** Whether the member was the Raft leader, according to the last such line in its own log. */
export function ledRaft(member: Member): boolean {
  const last = member
    .logSince()
    .match(/raft: (\S+ leads the group|no leader elected)/g)
    ?.at(-1)
  return last?.startsWith(`raft: ${member.server.host}:`) ?? false
}
