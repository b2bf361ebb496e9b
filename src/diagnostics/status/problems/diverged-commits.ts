import { DRILL_TABLE_PREFIX } from '../../../cluster/drill-table.ts'
import type { Problem } from '../../../cluster/reports/problem.ts'
import { type DivergedWal, divergedCommitsText, savedWalText } from '../../../cluster/wal/diverged-wal.ts'
import { divergedWalIn, UNACKNOWLEDGED } from '../../incidents/diverged-commits.ts'
import { isStep } from '../../incidents/events.ts'
import type { Incident } from '../../incidents/story.ts'
import { type FoundProblem, problemOf, proposeRemedy } from '../advice/ways.ts'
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

const REPEAT = 'Check whether the application has to repeat these writes (docs/diverged-wal.md).'

/** The note for diverged commits that no client saw acknowledged. */
function unacknowledgedNote(wal: DivergedWal): FoundProblem {
  const clear = wal.saved_bytes > 0 ? ' Move or delete the directory to clear this message.' : ''
  const ways = [proposeRemedy('wait', `${UNACKNOWLEDGED} ${savedWalText(wal)}${clear}`)]
  return { reason: 'diverged_commits', severity: 'note', text: divergedCommitsText(wal), ways }
}

/**
 * The note for commits that a PITR has undone, or none once it has expired. It names the directory in which the member saved that WAL before its
 * rewind.
 */
function undoneNotes(wal: DivergedWal, now: number): readonly FoundProblem[] {
  if (now - wal.found_at >= UNDONE_NOTE_MS) return []
  const count = `${wal.read_error === null ? '' : 'at least '}${wal.commits} ${wal.commits === 1 ? 'commit' : 'commits'}`
  const text = `a PITR has undone ${count} of timeline ${wal.timeline}`
  return [{ reason: 'diverged_commits', severity: 'note', text, ways: [proposeRemedy('wait', savedWalText(wal))] }]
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

/** Reports the commits that a member had and that its leader lacks. */
export function divergedCommits(
  { report }: AnsweringMember,
  { at }: Pick<ClusterFacts, 'at'>,
): readonly FoundProblem[] {
  return report.divergedWal.flatMap((found): FoundProblem | readonly FoundProblem[] => {
    if (isOfDrill(found)) return []
    if (found.undone_by_pitr) return undoneNotes(found, report.wallMs ?? at)
    const clear = found.saved_bytes > 0 ? ' Then move or delete the directory to clear this message.' : ''
    return {
      reason: 'diverged_commits',
      severity: (report.wallMs ?? at) - found.found_at < WARNING_MS ? 'warning' : 'note',
      text: divergedCommitsText(found),
      ways: [proposeRemedy('inspect', `${savedWalText(found)} ${REPEAT}${clear}`)],
    }
  })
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
  stories: readonly Incident[],
): readonly Problem[] {
  const harmless = stories.flatMap((story) =>
    divergedWalIn(story).flatMap((wal) => {
      // Without the time of the last commit it is only a guess that the restore undid the commits, so the note does not expire.
      if (isRestore(story)) return [{ wal, notes: undoneNotes(wal, wal.last_commit_at === null ? wal.found_at : at) }]
      return wal.unacknowledged ? [{ wal, notes: [unacknowledgedNote(wal)] }] : []
    }),
  )
  const reworded = problems.flatMap((one): readonly Problem[] => {
    const known = harmless.find(({ wal }) => wal.member === one.member && divergedCommitsText(wal) === one.text)
    return known ? known.notes.map((note) => problemOf(one.member, note)) : [one]
  })
  // Notes go last, and the other problems keep their order.
  return reworded.toSorted((a, b) => Number(a.severity === 'note') - Number(b.severity === 'note'))
}
