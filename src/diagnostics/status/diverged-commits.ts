import { divergedCommitsText, savedWalText } from '../../cluster/diverged-wal.ts'
import type { Problem } from '../../cluster/problem.ts'
import { divergedWalIn, UNACKNOWLEDGED } from '../incidents/diverged-commits.ts'
import type { Story } from '../incidents/story.ts'
import type { ClusterFacts, HeardMember } from './facts.ts'

/** After a day it is a note, so that a check of the exit code of `status` does not stay red for the whole retention. */
const WARNING_MS = 24 * 3_600_000

const REPEAT = 'Check whether the application has to repeat these writes (docs/diverged-wal.md).'

/** Commits that a member had and its leader has not. */
export function divergedCommits(
  { report }: HeardMember,
  { at }: Pick<ClusterFacts, 'at'>,
): readonly Pick<Problem, 'severity' | 'text' | 'todo'>[] {
  return report.divergedWal.map((found) => ({
    severity: (report.wallMs ?? at) - found.found_at < WARNING_MS ? 'warning' : 'note',
    text: divergedCommitsText(found),
    todo: `${savedWalText(found)} ${REPEAT}${
      found.saved_bytes > 0 ? ' Then move or delete the directory to clear this message.' : ''
    }`,
  }))
}

export function isAboutDivergedCommits({ todo }: Problem): boolean {
  return todo.includes(REPEAT)
}

/** Only the journals of several members show that commits were never acknowledged. Then they are nothing to mend. */
export function withUnacknowledged(problems: readonly Problem[], stories: readonly Story[]): readonly Problem[] {
  const known = stories.flatMap(divergedWalIn).filter(({ unacknowledged }) => unacknowledged)
  const isKnown = ({ member, text }: Problem): boolean =>
    known.some((one) => one.member === member && divergedCommitsText(one) === text)
  const notes = problems.filter(isKnown).map(
    (one): Problem => ({
      ...one,
      severity: 'note',
      todo: `${UNACKNOWLEDGED} ${one.todo.replace(` ${REPEAT}`, '').replace('Then move', 'Move')}`,
    }),
  )
  return [...problems.filter((one) => !isKnown(one)), ...notes]
}
