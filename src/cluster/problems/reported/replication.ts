/* What a member reports about synchronous standbys and about replication slots. */

import * as v from 'valibot'
import { tagged } from '../../text/schema.ts'
import { INCOMPLETE_WAL_KINDS } from '../../wal/wal-end.ts'
import { REPLICA_IS_OUT } from '../causes.ts'
import { keyOf, line, lines, quote, reported, reportedInCases, several, when } from '../kind.ts'
import { awaitStandbys, byPlaybook, propose, strictModeRemedies } from '../remedies.ts'
import { FOLLOWING } from './following.ts'

const CHECKPOINTER_IS_BUSY = "PostgreSQL's checkpointer has not been seen to read synchronous_standby_names"
const PROMOTION_WAITS = 'a promotion would wait until the running restartpoint ends'

const UNTIL_STREAMED = 'It neither votes nor leads until it has streamed from a primary'
const KEEP_DATA = 'It may hold commits that no other member has: keep its data, and start the other members'

const GAP_CAUSES = {
  missing: 'a primary was promoted without it',
  lost: 'PostgreSQL invalidated it',
  ahead: 'its consumer was ahead of the promoted standby',
  demoted: 'this cluster became a standby cluster',
  dropped: 'somebody dropped it',
  removed: 'the agent dropped it while its entry in slots was removed or changed',
  unmanaged: 'it was unused and is not in slots, so the agent dropped it',
  expendable: 'it is expendable, and the agent gave it up before the disk was full',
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
  sync_not_enforced: reportedInCases(
    {
      primary: when({}, () => ({ headline: 'commits may have only one copy', detail: CHECKPOINTER_IS_BUSY })),
      standby: when({}, () => ({ headline: PROMOTION_WAITS, detail: CHECKPOINTER_IS_BUSY })),
      paused: when({}, () => `${PROMOTION_WAITS}, because the cluster is paused`),
      no_placeholder: when({ member: line }, ({ member }) => ({
        headline: 'a promotion would wait for a running restartpoint',
        detail: 'PostgreSQL has not read the placeholder in synchronous_standby_names',
        advice: `Correct any error in its configuration files, and run matriarchctl restart for ${member}`,
      })),
    },
    {
      meaning:
        'A [busy checkpointer](replication-modes.md#a-busy-checkpointer) keeps commits from waiting for a standby. On a primary they have one copy meanwhile, and on a standby a promotion waits.',
      remedy:
        'It ends with the running checkpoint or restartpoint. To let a waiting promotion go ahead with one copy, run `matriarchctl edit-config -s synchronous_mode_strict=false -s primary_start_timeout=0`, and restore both afterwards.',
    },
  ),
  ...FOLLOWING,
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
    { path: line, keptBecause: v.picklist(['ahead', 'needed', 'unproven']) },
    {
      meaning: 'The data from before a reinitialization remain.',
      remedy:
        'If no rows are missing, delete the named [directory](data-safety.md#whole-databases). The agent does so once the member streams, unless it may hold lost commits.',
      say: ({ path, keptBecause }) => ({
        headline:
          keptBecause === 'ahead'
            ? `its data from before the last copy stay in ${path}, and may have commits that the present leader lacks`
            : `its data from before the last copy are still in ${path}`,
        advice:
          keptBecause === 'needed'
            ? 'Keep them: the agent deletes them when they are no longer needed'
            : 'Delete them if the primary lacks no rows',
      }),
    },
  ),
  wal_incomplete: reported(
    { kind: v.picklist(INCOMPLETE_WAL_KINDS), evidence: quote },
    {
      meaning: 'The member may lack confirmed WAL, and neither votes nor leads until it streams.',
      remedy: 'Start the other members. A manual failover to it loses what it lacks.',
      say({ kind, evidence: headline }) {
        if (kind === 'unreadable primary')
          return {
            headline,
            advice: `It neither votes nor leads. ${KEEP_DATA}. Reinitialize it once one of them leads`,
          }
        return { headline, advice: kind === 'unreadable' ? `${UNTIL_STREAMED}. ${KEEP_DATA}` : UNTIL_STREAMED }
      },
    },
  ),
  foreign_sender: reported(
    { member: line, addresses: several(v.nullable(line)), connections: v.number(), isDuplicate: v.boolean() },
    {
      meaning:
        "A [foreign client](replication-modes.md#a-foreign-standby-uses-a-members-name) uses a member's `application_name`.",
      remedy: 'Find it in `pg_stat_replication`, and rename or stop it.',
      say({ member, addresses, connections, isDuplicate }) {
        const from = addresses
          .map((address) => address ?? 'a local socket')
          .sort()
          .join(' and ')
        return {
          headline: isDuplicate
            ? `${connections} replication connections, from ${from}, use the application_name of ${member}`
            : `A replication connection from ${from} uses the application_name of ${member}, and nothing shows that it is that member`,
          advice: `So ${member} is no synchronous standby. Find the foreign client in pg_stat_replication, and rename or stop it`,
        }
      },
    },
  ),
  standby_slow: reported(
    { standbys: lines },
    {
      meaning: 'Commits wait seconds for a synchronous standby.',
      remedy: "Check that standby's network and disk, write less at once, or set `maximum_lag_on_syncnode`.",
      say: ({ standbys }) =>
        `Commits wait for seconds, because the synchronous standby ${standbys.join(', ')} takes WAL too slowly`,
    },
  ),
  slot_gap: reported(
    {
      slot: line,
      position: line,
      cause: keyOf(GAP_CAUSES),
      isPhysical: v.boolean(),
      isPresumed: v.boolean(),
      count: v.number(),
    },
    {
      meaning: "A logical slot's consumer cannot get every change.",
      remedy:
        'Switch over to a member with an intact copy, or [acknowledge the gap](cdc.md) and resynchronize the consumer.',
      say: ({ slot, position, cause, isPhysical, isPresumed, count }) => ({
        headline: `${isPhysical ? 'Physical' : 'Logical'} slot ${slot} has a gap at ${position}${count > 1 ? ` (${count} slots have gaps)` : ''}`,
        detail: `${GAP_CAUSES[cause]}${isPresumed ? ', and the last primary may have created it just before it failed' : ''}`,
        advice: `To resynchronize its consumer, first run: matriarchctl edit-config -s acknowledged_slot_gaps.${slot}=${position}`,
      }),
    },
  ),
  slot_unusable: reported(
    {
      faults: several(
        tagged('kind', { failed: { error: quote }, unwanted: { slot: line }, only_copy: { slot: line } }),
      ),
    },
    {
      meaning: 'A slot cannot be created or safely dropped.',
      remedy: 'Correct the entry in `slots`, or switch over to the member that has the slot.',
      say: ({ faults }) =>
        faults
          .map((fault) => {
            if (fault.kind === 'failed') return fault.error
            return fault.kind === 'unwanted'
              ? `Logical slot ${fault.slot} is kept, but its entry in slots, use_slots or this member's tags do not ask for it: correct that, or remove the entry`
              : `The primary lacks failover slot ${fault.slot}, and this member has it: switch over to it, or run here SELECT pg_drop_replication_slot('${fault.slot}')`
          })
          .join('; '),
    },
  ),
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
