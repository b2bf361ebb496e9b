import { entryForSlot, hasSlotGap, requiredSlots } from '../../../cluster/keys/logical-slots.ts'
import { memberNamed } from '../../../cluster/keys/view.ts'
import { commandLine } from '../advice/command-line.ts'
import { type FoundProblem, proposeRemedy } from '../advice/ways.ts'
import { type AnsweringMember, brokenSlotsPhrase, type ClusterFacts } from '../facts.ts'
import { divergedCommits } from './diverged-commits.ts'

/*
 * The problems of logical replication slots in `status`. Standbys keep copies of those slots, so that a consumer can go on after a failover. A
 * slot has a gap if the new primary had no usable copy, so that the consumer may miss changes.
 */

/** Reports a standby whose takeover would lose a logical slot, or whose copy of a slot can still close a slot gap. */
export function logicalSlotProblems({ name, report }: AnsweringMember, facts: ClusterFacts): readonly FoundProblem[] {
  if (report.inRecovery !== true || facts.settings.standbyCluster) return []
  const { view, scope } = facts
  const brokenSlotsText = report.problems.some(({ code }) => code === 'slot_not_ready')
    ? null
    : brokenSlotsPhrase(facts, name)
  const missingSlots: FoundProblem = {
    reason: 'slot_missing',
    severity: 'warning',
    text: `it ${brokenSlotsText}`,
    ways: [
      proposeRemedy(
        'wait',
        'Until then a switchover to it is refused, and a failover may leave a gap. Keep the consumer running.',
      ),
    ],
  }
  const lastCopies = Object.keys(memberNamed(view, name)?.data.logicalSlots ?? {})
    .filter((slot) => hasSlotGap(entryForSlot(view.status.logicalSlots, slot)))
    .map(
      (slot): FoundProblem => ({
        reason: 'slot_copy_intact',
        severity: 'note',
        text: `it has a copy of logical slot ${slot} from before the gap`,
        ways: [
          proposeRemedy(
            'switchover',
            'A switchover to it closes the gap, unless the consumer has gone on with a new slot.',
            {
              command: commandLine`matriarchctl switchover ${scope} --candidate ${name}`,
            },
          ),
        ],
      }),
    )
  return [...(brokenSlotsText === null ? [] : [missingSlots]), ...lastCopies]
}

/**
 * Warns that the consumers of logical slots may have received a member's diverged commits. The old primary may have sent them in its last moments,
 * and no record would show that.
 */
export function consumersMayBeAhead(member: AnsweringMember, facts: ClusterFacts): FoundProblem | null {
  const slots = requiredSlots(facts.view.status.logicalSlots)
  const [diverged] = divergedCommits(member, facts)
  if (!diverged || slots.length === 0) return null
  return {
    reason: 'consumers_ahead',
    severity: diverged.severity,
    text: `consumers of logical slots (${slots.join(', ')}) may have received its diverged commits, and skipped later ones`,
    ways: [proposeRemedy('inspect', 'Compare them with the primary (docs/cdc.md).')],
  }
}

/** Whether this slot has a slot gap. The leader reports such a gap with its remedy, so callers need not report that slot again. */
export function hasGap({ view }: ClusterFacts, slot: string): boolean {
  return entryForSlot(view.status.logicalSlots, slot)?.gap !== undefined
}
