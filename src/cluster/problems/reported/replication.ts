/* What a member reports about following the leader, about synchronous standbys and about replication slots. */

import * as v from 'valibot'
import { commandLine } from '../../text/command-line.ts'
import { REPLICA_IS_OUT } from '../causes.ts'
import { type Circumstances, line, lines, type Proposal, reported, worded } from '../kind.ts'
import { startRemedy, streamRemedy } from '../known-errors.ts'
import { awaitStandbys, byPlaybook, propose, strictModeRemedies } from '../remedies.ts'

/** An agent advises reinitializing after it has compared its data with the leader's. That is unsafe once that leader is gone. */
function reinitialize(around: Circumstances, text: string, more: Partial<Proposal> = {}): Proposal {
  if (!around.hasSourceForCopy) return propose('wait', 'Keep its data until another member is known to lead.')
  return propose('reinit', text, {
    command: commandLine`matriarchctl reinit ${around.scope} ${around.member ?? ''}`,
    ...more,
  })
}

export const REPLICATION = {
  clients_not_admitted: reported(
    { because: line },
    {
      meaning: 'The leader [stays read-only](replication-modes.md#admission-of-clients) until standbys have its WAL.',
      remedy: 'Start or repair a standby. To go on with one copy, set `synchronous_mode_strict` to `false`.',
      causes: { replica: REPLICA_IS_OUT, keepsRemedies: true },
      say: ({ because }) => ({ headline: 'PostgreSQL stays read-only', detail: because }),
      remedies: (_, around) => strictModeRemedies(around),
    },
  ),
  sync_not_enforced: worded({
    meaning:
      'A [busy checkpointer](replication-modes.md#a-busy-checkpointer) keeps commits from waiting for a standby. On a primary they have one copy meanwhile, and on a standby a promotion waits.',
    remedy:
      'It ends with the running checkpoint or restartpoint. To let a waiting promotion go ahead with one copy, run `matriarchctl edit-config -s synchronous_mode_strict=false -s primary_start_timeout=0`, and restore both afterwards.',
  }),
  cannot_reach_leader: worded({
    meaning: 'The replica receives no WAL.',
    remedy:
      'Repair what the error names. Only if the WAL was removed, and no archive has it, [reinitialize](#before-you-reinitialize) the replica.',
    reasons: ['wal_not_known_missing', 'new_copy_helps', 'earlier_timeline', 'cause_in_log'],
    causes: { own: ['disk_full', 'disk_stalled', 'cannot_rewind'], any: ['logins_wait'] },
    overrulesAdvice: ({ reasons }, { hasSourceForCopy }) =>
      !hasSourceForCopy && (reasons.includes('earlier_timeline') || reasons.includes('new_copy_helps')),
    remedies({ text, reasons, advice, usual }, around) {
      // Its position suggests that it has not diverged, but nothing can prove that any more.
      if (reasons.includes('earlier_timeline'))
        return [reinitialize(around, 'Copy its data directory if you want to keep it. Then reinitialize it.')]
      if (reasons.includes('new_copy_helps')) return [reinitialize(around, 'Reinitialize it.')]
      const quotesError = reasons.includes('wal_not_known_missing') || (reasons.includes('cause_in_log') && !advice)
      return [quotesError ? streamRemedy(text, around) : usual]
    },
  }),
  cannot_rewind: worded({
    meaning: 'The member cannot follow the leader, or be rewound.',
    remedy:
      'Remove the obstacle. It may hold [commits that the leader lacks](data-safety.md#commits-lost-in-a-failover), so copy its data directory before you [reinitialize](#before-you-reinitialize) it.',
    reasons: ['new_copy_helps'],
    overrulesAdvice: ({ reasons }, { hasSourceForCopy }) => reasons.includes('new_copy_helps') && !hasSourceForCopy,
    remedies({ reasons, usual }, around) {
      if (!reasons.includes('new_copy_helps')) return [usual]
      const text = 'Copy its data directory if you need its last commits. Then reinitialize it.'
      return [reinitialize(around, text, { loses: around.divergedLoss })]
    },
  }),
  cannot_copy: worded({
    meaning: 'A replica cannot be created.',
    remedy: "Correct what the error names. The agent's log has the rest, and the agent retries.",
    reasons: ['old_data_immovable'],
    remedies: ({ text, reasons, usual }, around) => [
      reasons.includes('old_data_immovable')
        ? propose(
            'repair',
            'The old data are in the way. Let the agent write to the data directory and its parent, or stop it and move the data to a safe place. It then makes the copy.',
          )
        : (startRemedy(text, around) ?? usual),
    ],
  }),
  strict_mode_suspended: reported(
    {},
    {
      meaning: 'After a restore, upgrade or recovery, commits have one copy until a standby streams.',
      remedy: '[Replace lost hosts](disaster-recovery.md#most-hosts-are-lost), or finish the upgrade.',
      causes: { replica: ['way_back'] },
      say: () => ({
        headline: 'commits have only one copy',
        detail: 'a restore, an upgrade or a recovery has suspended synchronous_mode_strict until a standby streams',
        advice: 'Replace lost hosts with matriarchctl member replace',
      }),
      overrulesAdvice: () => true,
      remedies: (_, around) => [
        around.memberCount === 1
          ? propose(
              'repair',
              `Start the other members. ${byPlaybook('HOST')} Otherwise replace lost hosts with matriarchctl member replace.`,
            )
          : (awaitStandbys(around) ?? propose('wait', 'Strict mode returns by itself then.')),
      ],
    },
  ),
  old_data_kept: reported(
    { path: line, state: v.picklist(['ahead', 'needed', 'unproven']) },
    {
      meaning: 'The data from before a reinitialization remain.',
      remedy:
        'If no rows are missing, delete the named [directory](data-safety.md#whole-databases). The agent does so once the member streams, unless it may hold lost commits.',
      say: ({ path, state }) => ({
        headline:
          state === 'ahead'
            ? `its data from before the last copy stay in ${path}, and may have commits that the present leader lacks`
            : `its data from before the last copy are still in ${path}`,
        advice:
          state === 'needed'
            ? 'Keep them: the agent deletes them when they are no longer needed'
            : 'Delete them if the primary lacks no rows',
      }),
    },
  ),
  wal_incomplete: worded({
    meaning: 'The member may lack confirmed WAL, and neither votes nor leads until it streams.',
    remedy: 'Start the other members. A manual failover to it loses what it lacks.',
  }),
  foreign_sender: worded({
    meaning:
      "A [foreign client](replication-modes.md#a-foreign-standby-uses-a-members-name) uses a member's `application_name`.",
    remedy: 'Find it in `pg_stat_replication`, and rename or stop it.',
  }),
  standby_slow: reported(
    { standbys: lines },
    {
      meaning: 'Commits wait seconds for a synchronous standby.',
      remedy: "Check that standby's network and disk, write less at once, or set `maximum_lag_on_syncnode`.",
      say: ({ standbys }) =>
        `Commits wait for seconds, because the synchronous standby ${standbys.join(', ')} takes WAL too slowly`,
    },
  ),
  slot_gap: worded({
    meaning: "A logical slot's consumer cannot get every change.",
    remedy:
      'Switch over to a member with an intact copy, or [acknowledge the gap](cdc.md) and resynchronize the consumer.',
  }),
  slot_unusable: worded({
    meaning: 'A slot cannot be created or safely dropped.',
    remedy: 'Correct the entry in `slots`, or switch over to the member that has the slot.',
  }),
  slot_not_ready: reported(
    { shortfall: line },
    {
      meaning: 'For minutes, the standby has lacked a usable copy of a logical slot.',
      remedy: 'Check the [consumer](cdc.md), `hot_standby_feedback` and `sync_replication_slots`.',
      say: ({ shortfall }) => ({
        headline: `This member ${shortfall}`,
        detail: 'a failover to it may leave a gap',
        advice: 'Check that the consumer runs, hot_standby_feedback and, for a failover slot, sync_replication_slots',
      }),
    },
  ),
  slot_unmanaged: reported(
    { slots: lines },
    {
      severity: 'warning',
      meaning: 'A slot would not survive a failover. The agent drops an unused logical one that fills the disk.',
      remedy: 'Add it to [`slots`](cdc.md), or to `ignore_slots`.',
      say: ({ slots }) => ({
        headline:
          'A failover loses a logical slot that is not in slots, and the agent drops an unused one that fills the disk',
        advice: `Add to slots or ignore_slots: ${slots.join(', ')}`,
      }),
    },
  ),
}
