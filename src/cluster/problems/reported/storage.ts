/* What a member reports about its disks, the WAL archive and backups. */

import * as v from 'valibot'
import { printUtcSeconds } from '../../text/timestamp.ts'
import { gapText } from '../../wal/recovery-window.ts'
import { keyOf, line, lines, moment, quote, reported, reportedInCases, when } from '../kind.ts'
import { logCommand, moveOtherFiles, propose } from '../remedies.ts'

const CANNOT_WRITE = 'PostgreSQL cannot write. Never delete files in pg_wal'
const DISKS = {
  data: { holds: 'its data directory', whenFull: CANNOT_WRITE, risk: 'PostgreSQL ends' },
  wal: { holds: 'its WAL (pg_wal)', whenFull: CANNOT_WRITE, risk: 'PostgreSQL ends' },
  raft: {
    holds: 'its Raft log (raft.data_dir)',
    whenFull: 'or this member loses the DCS',
    risk: 'this member loses the DCS',
  },
} as const

const FAILED_WORK = {
  look: 'no backup can be made',
  full: 'a full backup has failed',
  incremental: 'an incremental backup has failed',
  test: 'a test restore has failed',
}

const NOT_ARCHIVED = 'WAL is not archived'
const UNTIL_ARCHIVED = 'Until it is fixed the disk fills up, and backups lack what is written now'

/** By what retains the WAL. For a slot, that is why it is kept. */
const RETENTION_ADVICE = {
  'stalled member':
    'Its member makes no progress. The agent stops retaining WAL for the slot before the disk is full; then the member needs the archive, or has to be reinitialized',
  expendable: 'It is expendable: the agent stops retaining WAL for it before the disk is full, and reports the gap',
  'moving member': 'Its member lags, and keeps the slot while it makes progress. Write less, or enlarge the disk',
  synchronous:
    'WAL is always retained for a synchronous standby. Bring that standby back, add another one, or enlarge the disk',
  'switched off': 'Its member makes no progress, and give_up_member_slots is off. Bring it back, or enlarge the disk',
  paused: 'WAL is retained for every slot while the cluster is paused. Start its consumer, resume, or enlarge the disk',
  permanent:
    'Start its consumer, or enlarge the disk. If the consumer can be resynchronized, set expendable: true for it in slots',
  foreign: 'Start its consumer, drop the slot if it has none, or enlarge the disk',
  archiver: 'Unarchived WAL is never removed. Repair archive_command or make it faster, or enlarge the disk',
  replay: 'Find out why replay lags or is paused, or enlarge the disk',
  checkpoint: 'Lower max_wal_size, or enlarge the disk',
  wal_keep_size: 'Lower wal_keep_size, or enlarge the disk',
}

const megabytes = (bytes: number): string => `${Math.floor(bytes / 2 ** 20)}MB`

export const STORAGE = {
  archive_fails: reportedInCases(
    {
      error: when({ file: v.nullable(line), error: quote }, ({ file, error }) => ({
        headline: NOT_ARCHIVED,
        detail: `archive_command fails for ${file}: ${error}`,
      })),
      unknown_error: when(
        { file: v.nullable(line), lastArchivedMs: v.nullable(moment) },
        ({ file, lastArchivedMs }) => ({
          headline: NOT_ARCHIVED,
          detail: `archive_command fails for ${file}${lastArchivedMs === null ? '' : `; the last file was archived at ${printUtcSeconds(lastArchivedMs)}`}`,
          advice: `The log of PostgreSQL says why. ${UNTIL_ARCHIVED}`,
        }),
      ),
      stalled: when({ sinceMs: moment }, ({ sinceMs }) => ({
        headline: NOT_ARCHIVED,
        detail: `none since ${printUtcSeconds(sinceMs)}, although nothing is refused: archive_command hangs, or is empty`,
        advice: UNTIL_ARCHIVED,
      })),
    },
    {
      meaning: 'WAL archiving fails, so `pg_wal` grows and PITR cannot reach recent commits.',
      remedy: 'Repair the archive or the access to it. Never delete files in `pg_wal`.',
      reasons: ['cause_in_log'],
      causes: { any: ['archive_fails'] },
      remedies: ({ reasons, manual }, around) => [
        { ...manual, command: reasons.includes('cause_in_log') ? logCommand(around) : null },
      ],
    },
  ),
  archive_behind: reported(
    { minutes: v.number() },
    {
      meaning:
        'WAL is archived more slowly than it is written, so `pg_wal` grows and PITR cannot reach recent commits.',
      remedy: 'Write less, or give archiving more bandwidth, CPU or processes. Never delete files in `pg_wal`.',
      say: ({ minutes }) =>
        `WAL archiving falls behind: the oldest waiting segment is over ${minutes} minutes old, and the backlog has grown`,
    },
  ),
  wal_not_archived: reportedInCases(
    {
      unsaved: when(
        { range: line, error: quote },
        ({ range, error }) =>
          `WAL is neither archived nor saved (${range}): ${error}. Repair archive_command, or make room for a copy`,
      ),
      given_up: when(
        { range: line, error: quote },
        ({ range, error }) =>
          `PostgreSQL will recycle WAL that is neither archived nor saved (${range}): ${error}. Repair archive_command, and take a new backup`,
      ),
      of_former_primary: when(
        { oldest: line, error: quote },
        ({ oldest, error }) =>
          `the archive may lack the former primary's WAL from ${oldest} on: ${error}. Start that member, or take a new backup`,
      ),
      missing: when({ range: line, folder: line }, ({ range, folder }) => ({
        headline: `the archive may lack ${range}, and PITR cannot pass such a gap`,
        advice: `Start the former primary, or take a new backup and then delete ${folder}`,
      })),
      saved: when({ range: line, folder: line }, ({ range, folder }) => ({
        headline: `archive_command has not taken ${range}, and PITR cannot pass such a gap`,
        advice: `The agent keeps trying with the copies in ${folder}`,
      })),
    },
    {
      meaning:
        'The archive may lack WAL [from before a change of primary](backups.md#the-archive-after-a-change-of-primary).',
      remedy: 'Repair the archive, start the former primary, or take a new backup.',
      causes: { any: ['archive_fails'] },
    },
  ),
  restore_hangs: reported(
    { program: v.nullable(line), isSkipped: v.boolean() },
    {
      meaning: '`restore_command` [hangs or keeps failing](failover-timing.md#an-unreachable-archive).',
      remedy: 'Repair the archive or the access to it.',
      say: ({ program, isSkipped }) => ({
        ...(program === null
          ? { headline: 'restore_command fails with an exit code above 125', detail: 'see the PostgreSQL log' }
          : { headline: `restore_command (${program}) does not answer` }),
        advice: isSkipped ? 'PostgreSQL went on without the archive' : 'WAL replay and a promotion wait for it',
      }),
    },
  ),
  foreign_timeline: reported(
    { file: line, timeline: v.number() },
    {
      meaning: 'The archive has a later timeline than the cluster, which a restore would follow.',
      remedy: "Stop the other server's archiving, and move its files out of the archive.",
      say: ({ file, timeline }) => ({
        headline: `the archive has ${file}, but this cluster is on timeline ${timeline}`,
        advice:
          'Another server, such as a restored copy, archives to the same place. A restore to the latest timeline would follow that server',
      }),
    },
  ),
  timeline_collision: reported(
    { file: line, timeline: v.number() },
    {
      meaning: "Another server has archived this primary's timeline ID.",
      remedy: "Stop its archiving, move its files away, archive this primary's history file, and take a new backup.",
      say: ({ file, timeline }) => ({
        headline: `another server has archived its own timeline ${timeline}`,
        detail: `${file} differs from this primary's`,
        advice:
          "A restore or a replica may replay that server's WAL. Move its files out of the archive, and take a new backup",
      }),
    },
  ),
  // It has no figures, which would change the member key in every cycle.
  disk_full: reported(
    {
      of: v.picklist(['data', 'wal', 'raft']),
      lack: v.picklist(['is full', 'is almost full', 'has no free inodes', 'has few inodes left']),
    },
    {
      meaning: 'A disk is out of space or inodes, or nearly.',
      remedy: 'Enlarge the volume or move other files away. Never delete files in `pg_wal`.',
      action: 'free_space',
      reasons: ['disk_of_postgres', 'no_space', 'no_inodes'],
      causes: { own: ['unarchived_wal', 'retained_wal', 'checkpoint_wal'] },
      say({ of, lack }) {
        const { holds, whenFull, risk } = DISKS[of]
        const headline = `the disk of ${holds} ${lack}`
        if (lack === 'is almost full') return { headline, detail: `make room before ${risk}` }
        if (lack === 'is full') return { headline, detail: `make room, ${whenFull}` }
        return { headline, detail: 'move other files away (see df -i)', advice: 'Never delete files in pg_wal' }
      },
      remedies: ({ facts, usual }, { disks }) => [
        facts?.lack === 'is full' ? propose('free_space', 'Make room.', { isInText: true }) : usual,
        ...disks.flatMap(moveOtherFiles),
      ],
    },
  ),
  wal_retained: reported(
    { by: line, cause: keyOf(RETENTION_ADVICE) },
    {
      severity: 'warning',
      meaning: 'Retained WAL is [filling the disk](troubleshooting.md#when-pg_wal-is-full).',
      remedy: 'Repair the slot, archiver or setting that the text names.',
      say: ({ by, cause }) => ({
        headline: `WAL retained by ${by} is filling the disk`,
        advice: RETENTION_ADVICE[cause],
      }),
    },
  ),
  wal_dir_unused: reported(
    { walDir: line, obstacle: line },
    {
      meaning: '`pg_wal` could not be moved to `postgresql.wal_dir`.',
      remedy:
        'Mount or enlarge [that disk](troubleshooting.md#a-separate-disk-for-the-wal). Then restart PostgreSQL there.',
      say: ({ walDir, obstacle }) => ({ headline: `pg_wal is not in ${walDir}`, detail: obstacle }),
    },
  ),
  wal_threshold_refused: reported(
    {
      configured: v.number(),
      inForce: v.number(),
      minimum: v.number(),
      leastSegments: v.number(),
      maximum: v.number(),
    },
    {
      meaning: '`min_free_wal_space` does not fit this disk, so the default is in force.',
      remedy: 'Set a value in that range, or remove the setting.',
      say: ({ configured, inForce, minimum, leastSegments, maximum }) =>
        `min_free_wal_space: ${megabytes(configured)} cannot work on this disk, so ${megabytes(inForce)} is in force; expected: at least ${megabytes(minimum)} (${leastSegments} WAL segments) and at most ${megabytes(maximum)} (half of the disk)`,
    },
  ),
  slot_given_up: reported(
    { slots: lines },
    {
      meaning: 'The leader has [stopped retaining WAL](troubleshooting.md#when-pg_wal-is-full) for a slot.',
      remedy: 'Bring the member back. Without an archive, [reinitialize](#before-you-reinitialize) it.',
      say: ({ slots }) => ({
        headline: `To keep its disk from filling up, it has stopped retaining WAL for slot ${slots.join(', ')}`,
        advice: 'Whoever used the slot needs the archive, or has to be reinitialized',
      }),
    },
  ),
  backup_unconfigured: reported(
    { error: quote },
    {
      meaning: 'The member cannot use the backup repository, and would archive no WAL as the primary.',
      remedy:
        'Install pgBackRest, or mount the shared directory. If no member has the settings, [repeat the setup](backups.md#set-up).',
      say: ({ error }) => `pgBackRest is not configured, so this member cannot archive WAL: ${error}`,
    },
  ),
  archive_gap: reportedInCases(
    {
      gap: when({ fromMs: v.nullable(moment), untilMs: v.nullable(moment), missing: line }, (gap) =>
        gap.untilMs === null ? gapText(gap) : `${gapText(gap)}. A backup protects all that is newer`,
      ),
      newest_backup: when({}, () => 'the repository lacks the WAL that its newest backup needs'),
    },
    {
      meaning:
        'PITR cannot reach a [gap](backups.md#the-recovery-window) in the archive. The report ends 24 hours after the next backup.',
      remedy: 'The leader takes a backup by itself. If a former primary still has the WAL, start it.',
    },
  ),
  backup_fails: reportedInCases(
    {
      failed: when(
        { work: v.picklist(['look', 'full', 'incremental', 'test']), error: quote },
        ({ work, error }) => `${FAILED_WORK[work]}: ${error}`,
      ),
      bad_backup: when(
        { label: line, error: quote },
        ({ label, error }) => `the backup ${label} cannot be used: ${error}`,
      ),
      upkeep: when({ error: quote }, ({ error }) => error),
    },
    {
      meaning: 'A backup, restore test or expiry failed.',
      remedy: 'Correct that, then take a new [backup](backups.md). Keep the older backups until it succeeds.',
      causes: { any: ['archive_fails'] },
      // The cluster is a copy, and may not write to the repository. That also explains why archiving fails.
      reasons: ['copy_refused'],
    },
  ),
}
