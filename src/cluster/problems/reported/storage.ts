/* What a member reports about its disks, the WAL archive and backups. */
import * as v from 'valibot'
import { line, lines, reported, worded } from '../kind.ts'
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

export const STORAGE = {
  archive_fails: worded({
    meaning: 'WAL archiving fails, so `pg_wal` grows and PITR cannot reach recent commits.',
    remedy: 'Repair the archive or the access to it. Never delete files in `pg_wal`.',
    reasons: ['cause_in_log'],
    causes: { any: ['archive_fails'] },
    remedies: ({ reasons, manual }, around) => [
      { ...manual, command: reasons.includes('cause_in_log') ? logCommand(around) : null },
    ],
  }),
  archive_behind: worded({
    meaning: 'WAL is archived more slowly than it is written, so `pg_wal` grows and PITR cannot reach recent commits.',
    remedy: 'Write less, or give archiving more bandwidth, CPU or processes. Never delete files in `pg_wal`.',
  }),
  wal_not_archived: worded({
    meaning:
      'The archive may lack WAL [from before a change of primary](backups.md#the-archive-after-a-change-of-primary).',
    remedy: 'Repair the archive, start the former primary, or take a new backup.',
    causes: { any: ['archive_fails'] },
  }),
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
  wal_retained: worded({
    severity: 'warning',
    meaning: 'Retained WAL is [filling the disk](troubleshooting.md#when-pg_wal-is-full).',
    remedy: 'Repair the slot, archiver or setting that the text names.',
  }),
  wal_dir_unused: reported(
    { walDir: line, obstacle: line },
    {
      meaning: '`pg_wal` could not be moved to `postgresql.wal_dir`.',
      remedy:
        'Mount or enlarge [that disk](troubleshooting.md#a-separate-disk-for-the-wal). Then restart PostgreSQL there.',
      say: ({ walDir, obstacle }) => ({ headline: `pg_wal is not in ${walDir}`, detail: obstacle }),
    },
  ),
  wal_threshold_refused: worded({
    meaning: '`min_free_wal_space` does not fit this disk, so the default is in force.',
    remedy: 'Set a value in that range, or remove the setting.',
  }),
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
  backup_unconfigured: worded({
    meaning: 'The member cannot use the backup repository, and would archive no WAL as the primary.',
    remedy:
      'Install pgBackRest, or mount the shared directory. If no member has the settings, [repeat the setup](backups.md#set-up).',
  }),
  archive_gap: worded({
    meaning:
      'PITR cannot reach a [gap](backups.md#the-recovery-window) in the archive. The report ends 24 hours after the next backup.',
    remedy: 'The leader takes a backup by itself. If a former primary still has the WAL, start it.',
  }),
  backup_fails: worded({
    meaning: 'A backup, restore test or expiry failed.',
    remedy: 'Correct that, then take a new [backup](backups.md). Keep the older backups until it succeeds.',
    causes: { any: ['archive_fails'] },
  }),
}
