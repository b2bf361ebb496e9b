import { DRILL_TABLE_PREFIX } from '../../../cluster/drill-table.ts'
import { requiredSlots } from '../../../cluster/keys/logical-slots.ts'
import { divergedWalId } from '../../../cluster/problems/concluded/storage.ts'
import { describe, type Found, found, unknownCircumstances } from '../../../cluster/problems/table.ts'
import type { Problem } from '../../../cluster/reports/problem.ts'
import { type DivergedWal } from '../../../cluster/wal/diverged-wal.ts'
import { divergedWalIn } from '../../incidents/diverged-commits.ts'
import { isStep } from '../../incidents/events.ts'
import type { Incident } from '../../incidents/incident.ts'
import type { AnsweringMember, ClusterFacts } from '../facts.ts'

/*
 * After a failover, a member may turn out to have commits that the new leader lacks. `status` warns of them, because the application may have to
 * repeat those writes. Commits that were never acknowledged, or that a PITR has undone on purpose, get only a note (the lowest severity). Those of a
 * failover drill (`matriarchctl drill`) are not reported.
 */

/**
 * After a day the warning becomes a note, so that a monitoring check of the exit code of `status` does not fail for as long as the diverged WAL is
 * kept.
 */
const WARNING_MS = 24 * 3_600_000
/**
 * For how long `status` notes the commits that a PITR has undone. The time is short, because the user asked for that loss. `why` goes on showing
 * it.
 */
const UNDONE_NOTE_MS = 3_600_000

function undoneNotes(wal: DivergedWal, now: number): readonly Found[] {
  return now - wal.found_at < UNDONE_NOTE_MS ? [found('diverged_commits', { wal, are: 'undone' })] : []
}

const DRILL_TABLE = new RegExp(`\\.${DRILL_TABLE_PREFIX}[a-z\\d]+$`)

/**
 * Whether it is proven that every diverged commit wrote only to the table of a drill. The drill has reported those itself, and the saved WAL expires
 * without help, so nothing is left to do.
 */
function isOfDrill({ tables, commits, prepared, more_tables: more, read_error: error }: DivergedWal): boolean {
  const [table, other] = tables
  // The list of tables is complete if all WAL was read, no table was left off the list, and there was no prepared transaction.
  const isComplete = error === null && more === 0 && prepared === 0
  return isComplete && !other && table?.commits === commits && DRILL_TABLE.test(table.name)
}

/** Reports the commits that a member had and that its leader lacks, and that the consumers of logical slots may have received them. */
export function divergedCommits(
  { report }: AnsweringMember,
  { at, view }: Pick<ClusterFacts, 'at' | 'view'>,
): readonly Found[] {
  const now = report.wallMs ?? at
  const isRecent = (wal: DivergedWal): boolean => !wal.undone_by_pitr && now - wal.found_at < WARNING_MS
  const listed = report.divergedWal.filter(
    (wal) => !isOfDrill(wal) && !(wal.undone_by_pitr && undoneNotes(wal, now).length === 0),
  )
  const slots = requiredSlots(view.status.logicalSlots)
  return [
    ...listed.map((wal) =>
      found('diverged_commits', { wal, are: wal.undone_by_pitr ? 'undone' : isRecent(wal) ? 'recent' : 'old' }),
    ),
    // The old primary may have sent those commits in its last moments, and no record would show that.
    ...(listed[0] && slots.length > 0 ? [found('consumers_ahead', { slots, isRecent: isRecent(listed[0]) })] : []),
  ]
}

export function isAboutDivergedCommits({ reason }: Problem): boolean {
  return reason === 'diverged_commits'
}

/** Whether the incident is a successful `matriarchctl restore`. A failed restore has put the original data back, and so has undone no commits. */
function isRestore({ anchor }: Incident): boolean {
  return isStep(anchor, 'saw', 'REST request') && anchor.detail.for === 'restore'
}

/**
 * Turns the warning about diverged commits into a note if the journals show that they were never acknowledged, or that `matriarchctl restore` undid
 * them. The dashboard's list of problems, the metrics and the alert make no such distinction.
 */
export function withHarmlessLossesAsNotes(
  { problems, at }: { readonly problems: readonly Problem[]; readonly at: number },
  incidents: readonly Incident[],
): readonly Problem[] {
  const harmless = incidents.flatMap((incident) =>
    divergedWalIn(incident).flatMap((wal) => {
      // Without the time of the last commit it is only a guess that the restore undid the commits, so the note does not expire.
      if (isRestore(incident))
        return [{ wal, notes: undoneNotes(wal, wal.last_commit_at === null ? wal.found_at : at) }]
      return wal.unacknowledged ? [{ wal, notes: [found('diverged_commits', { wal, are: 'unacknowledged' })] }] : []
    }),
  )
  const reworded = problems.flatMap((one): readonly Problem[] => {
    const known = harmless.find(({ wal }) => wal.member === one.member && one.subjects?.includes(divergedWalId(wal)))
    return known ? known.notes.map((note) => describe(note, unknownCircumstances('', one.member))) : [one]
  })
  // Notes go last, and the other problems keep their order.
  return reworded.toSorted((a, b) => Number(a.severity === 'note') - Number(b.severity === 'note'))
}
