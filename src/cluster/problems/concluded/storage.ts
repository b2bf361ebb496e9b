/* What `status` concludes about disks, replication slots and diverged WAL. */
import { commandLine } from '../../text/command-line.ts'
import { bytesText, spanText } from '../../text/quantities.ts'
import { quoteLiteral } from '../../text/sql.ts'
import { type DivergedWal, divergedCommitsText, savedWalText, UNACKNOWLEDGED } from '../../wal/diverged-wal.ts'
import { type Concluded, concluded, type DiskUse, type Kind } from '../kind.ts'
import { moveOtherFiles, propose, unknownLoss } from '../remedies.ts'
import type { Wording } from '../wording.ts'

/** A disk that is full within this time gets a warning. */
export const SOON_MS = 24 * 3_600_000

interface Disk extends DiskUse {
  readonly of: string
  readonly freeBytes: number
  readonly fullInMs: number | null
  readonly retained?: { readonly by: string; readonly bytes: number }
}

function space({ of, freeBytes, totalBytes, fullInMs, retained }: Disk): Wording {
  const disk = `the disk of ${of === 'wal' ? 'its WAL' : of === 'raft' ? 'its Raft log' : 'its data'}`
  const showsForecast = fullInMs !== null && (fullInMs < SOON_MS || retained !== undefined)
  const soon = showsForecast ? `, and is full in ${spanText(fullInMs)} at this rate` : ''
  return {
    headline: `${disk} has ${bytesText(freeBytes)} free of ${bytesText(totalBytes)}${soon}`,
    summary: `${disk} is running out of space`,
    ...(retained && { detail: `${retained.by} retains ${bytesText(retained.bytes)} of WAL` }),
  }
}

function shortOfSpace(kind: Kind & { readonly code?: string }, advice: string): Concluded<Disk> {
  return {
    ...kind,
    severity: ({ freeBytes, totalBytes }) => (freeBytes < totalBytes * 0.01 ? 'error' : 'warning'),
    say: space,
    remedies: (disk) => [propose('free_space', advice), ...moveOtherFiles(disk)],
  }
}

/** `advice` is that of the member's own `wal_retained`. */
function filledByWal(kind: Kind): Concluded<Disk & { readonly isFull: boolean; readonly advice: string | null }> {
  return {
    ...kind,
    severity: ({ isFull }) => (isFull ? 'error' : 'warning'),
    say: space,
    remedies: (disk) => [
      ...moveOtherFiles(disk),
      propose('repair', `${disk.advice ?? 'Never delete files in pg_wal'}.`),
    ],
  }
}

/** Identifies diverged WAL, both in a member's report and in its journal. */
export function divergedWalId({ timeline, commits, last_commit_at: last }: DivergedWal): string {
  return `${timeline}:${commits}:${last}`
}

export const STORAGE = {
  disk_space: shortOfSpace(
    { code: 'status', meaning: 'A disk is nearly full, or will be within a day.', remedy: 'Free up space.' },
    'Free up space, or PostgreSQL stops when it is full. Never delete files in pg_wal.',
  ),
  raft_disk_space: shortOfSpace(
    { meaning: "The Raft log's disk is filling up.", remedy: 'Free up space.', causes: { own: ['raft_storage'] } },
    'Free up space, or this member loses the DCS when it is full.',
  ),
  retained_wal: filledByWal({ meaning: 'A slot or setting fills the disk with WAL.', remedy: 'Follow the text.' }),
  unarchived_wal: filledByWal({
    meaning: 'Unarchived WAL fills the disk.',
    remedy: 'Repair archiving.',
    causes: { any: ['archive_fails'] },
  }),
  checkpoint_wal: filledByWal({
    meaning: 'WAL since the last checkpoint fills the disk.',
    remedy: 'Lower `max_wal_size`.',
    causes: { any: ['unarchived_wal'] },
  }),
  slot_lost: concluded<{ readonly slot: string }>({
    code: 'status',
    severity: 'error',
    meaning: 'A slot has lost WAL.',
    remedy: 'Drop it, and resynchronize its consumer.',
    say: ({ slot }) => `slot ${slot} has lost WAL that it needs`,
    remedies: ({ slot }) => [
      propose('drop_slot', 'Drop the slot and resynchronize its consumer.', {
        command: `SELECT pg_drop_replication_slot(${quoteLiteral(slot)})`,
      }),
    ],
  }),
  slot_inactive: concluded<{ readonly slot: string; readonly bytes: number }>({
    code: 'status',
    severity: 'warning',
    meaning: 'An inactive slot retains over 10 GB.',
    remedy: 'Start its consumer.',
    say: ({ slot, bytes }) => ({
      headline: `slot ${slot} is inactive and holds ${bytesText(bytes)} of WAL`,
      summary: `slot ${slot} is inactive and retains WAL`,
    }),
    remedies: () => [
      propose('repair', 'Start its consumer before the disk is full.'),
      propose('drop_slot', 'Drop the slot only if no consumer needs it any more.', {
        loses: unknownLoss('the changes that the consumer has not read'),
      }),
    ],
  }),
  slot_missing: concluded<{ readonly shortfall: string }>({
    code: 'status',
    severity: 'warning',
    meaning: 'A standby lacks a usable logical slot.',
    remedy: 'Keep the consumer running.',
    say: ({ shortfall }) => `it ${shortfall}`,
    remedies: () => [
      propose(
        'wait',
        'Until then a switchover to it is refused, and a failover may leave a gap. Keep the consumer running.',
      ),
    ],
  }),
  slot_copy_intact: concluded<{ readonly name: string; readonly slot: string }>({
    code: 'status',
    severity: 'note',
    meaning: 'A standby has a slot from before its gap.',
    remedy: 'Switch over to it.',
    say: ({ slot }) => `it has a copy of logical slot ${slot} from before the gap`,
    remedies: ({ name }, { scope }) => [
      propose('switchover', 'A switchover to it closes the gap, unless the consumer has gone on with a new slot.', {
        command: commandLine`matriarchctl switchover ${scope} --candidate ${name}`,
      }),
    ],
  }),
  diverged_commits: concluded<{
    readonly wal: DivergedWal
    /** `undone`: a PITR has discarded them on purpose. */
    readonly are: 'recent' | 'old' | 'unacknowledged' | 'undone'
  }>({
    code: 'status',
    severity: ({ are }) => (are === 'recent' ? 'warning' : 'note'),
    meaning: 'The member had [commits that the leader lacks](data-safety.md#commits-lost-in-a-failover).',
    remedy: 'Check whether to repeat them.',
    subjects: ({ wal }) => [divergedWalId(wal)],
    say({ wal, are }) {
      if (are !== 'undone') return divergedCommitsText(wal)
      const count = `${wal.read_error === null ? '' : 'at least '}${wal.commits} ${wal.commits === 1 ? 'commit' : 'commits'}`
      return `a PITR has undone ${count} of timeline ${wal.timeline}`
    },
    remedies({ wal, are }) {
      const clear = (move: string): string =>
        wal.saved_bytes > 0 ? ` ${move} or delete the directory to clear this message.` : ''
      if (are === 'undone') return [propose('wait', savedWalText(wal))]
      if (are === 'unacknowledged') return [propose('wait', `${UNACKNOWLEDGED} ${savedWalText(wal)}${clear('Move')}`)]
      const repeat = 'Check whether the application has to repeat these writes (docs/data-safety.md).'
      return [propose('inspect', `${savedWalText(wal)} ${repeat}${clear('Then move')}`)]
    },
  }),
  consumers_ahead: concluded<{ readonly slots: readonly string[]; readonly isRecent: boolean }>({
    code: 'status',
    severity: ({ isRecent }) => (isRecent ? 'warning' : 'note'),
    meaning: 'Logical consumers may have received diverged commits.',
    remedy: 'Compare them with the primary.',
    say: ({ slots }) =>
      `consumers of logical slots (${slots.join(', ')}) may have received its diverged commits, and skipped later ones`,
    remedies: () => [propose('inspect', 'Compare them with the primary (docs/cdc.md).')],
  }),
}
