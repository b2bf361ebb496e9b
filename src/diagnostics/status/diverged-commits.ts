import { divergedCommitsText, savedWalText } from '../../cluster/diverged-wal.ts'
import type { ClusterFacts, HeardMember } from './facts.ts'
import type { Problem } from './problems.ts'

/** After a day it is a note, so that a check of the exit code of `status` does not stay red for the whole retention. */
const WARNING_MS = 24 * 3_600_000

/** Commits that a member had and its leader has not. */
export function divergedCommits(
  { report }: HeardMember,
  { at }: Pick<ClusterFacts, 'at'>,
): readonly Pick<Problem, 'severity' | 'text' | 'todo'>[] {
  return report.divergedWal.map((found) => ({
    severity: (report.wallMs ?? at) - found.found_at < WARNING_MS ? 'warning' : 'note',
    text: divergedCommitsText(found),
    todo: `${savedWalText(found)} Check whether the application has to repeat these writes (docs/diverged-wal.md).${
      found.saved_bytes > 0 ? ' Then move or delete the directory to clear this message.' : ''
    }`,
  }))
}
