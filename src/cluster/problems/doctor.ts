/* What `matriarchctl doctor` finds: faults that do no harm yet, but would spoil a failover or a restore. `model` is the member to compare with. */
import type { Severity } from '../reports/problem.ts'
import { bytesText } from '../text/quantities.ts'
import { RESET_LOCAL_COMMITS } from './concluded/redundancy.ts'
import { type Checked, checked } from './kind.ts'
import { plainText } from './remedies.ts'
import { statementOf, type Wording, wordingOf } from './wording.ts'

const NAMES_SHOWN = 5

export function firstNames(names: readonly string[]): string {
  return `${names.slice(0, NAMES_SHOWN).join(', ')}${names.length > NAMES_SHOWN ? ' and more' : ''}`
}

interface Size {
  readonly bytes: number
  readonly model: string
  readonly modelBytes: number
}

function smaller(what: string, { bytes, model, modelBytes }: Size): Wording {
  return {
    headline: `it has ${bytesText(bytes)} of ${what}, and ${model} has ${bytesText(modelBytes)}`,
    advice: 'Enlarge this host, or make sure that it can carry the load of the primary after a failover.',
  }
}

type UnsafeSetting =
  | { readonly is: 'durability'; readonly name: string }
  | { readonly is: 'local commit'; readonly sources: readonly string[] }
  | { readonly is: 'sender timeout'; readonly value: string }

function unsafeSetting(setting: UnsafeSetting): Wording {
  if (setting.is === 'local commit')
    return {
      headline: `synchronous_commit is off or local by ${setting.sources.join(', ')}`,
      advice: RESET_LOCAL_COMMITS,
    }
  if (setting.is === 'durability')
    return {
      headline: `${setting.name} is off, so a power failure can corrupt its data`,
      advice: `Set ${setting.name} to on in the dynamic configuration, the member's file or postgresql.auto.conf.`,
    }
  return {
    headline: `wal_sender_shutdown_timeout is ${setting.value}, so a switchover fails if the shutdown checkpoint takes longer`,
    advice: 'Reset it. The agent itself ends a WAL sender that holds up a shutdown for retry_timeout.',
  }
}

const SET_UP_BACKUPS =
  'Replicas are not backups. Run matriarchctl backups --setup with a shared directory or s3://BUCKET/PATH (docs/backups.md).'

const NO_BACKUP = {
  // A share that is not mounted reads as empty, without an error.
  'repository out of reach': {
    headline: 'the backup repository is out of reach or not set up, so it is unknown whether it has backups',
    advice:
      'Check that it is mounted, and that its path or bucket is right. For a new one, matriarchctl backups shows how far the first backup is.',
  },
  'repository empty': {
    headline: 'the repository has no backup',
    advice: 'Run matriarchctl backups: it shows whether the first one is under way, or why it fails.',
  },
  'only archiving': {
    headline: 'no backups are scheduled, and whether another tool takes any is unknown',
    advice: SET_UP_BACKUPS,
  },
  'no archiving': { headline: 'no backups are scheduled, and WAL is not archived', advice: SET_UP_BACKUPS },
}

/** A finding with so many cases that the code which tells them apart also words them. */
function worded(kind: Omit<Checked<Wording>, 'say'>): Checked<Wording> {
  return { ...kind, say: (wording) => wording }
}

export const DOCTOR = {
  not_checked: checked<{ readonly what: string; readonly advice?: string }>({
    severity: 'unknown',
    meaning: 'A check could not run.',
    remedy: 'Remove the cause and check again.',
    say: ({ what, advice }) => ({ headline: 'not checked', detail: what, ...(advice && { advice }) }),
  }),
  member_absent: checked<{ readonly namedBy: 'option' | 'slot' }>({
    severity: 'warning',
    meaning: 'A member has left the DCS.',
    remedy: 'Start its agent.',
    say: ({ namedBy }) => ({
      headline: 'it is not in the DCS, so it cannot take over and was not checked',
      joint: '; ',
      detail: namedBy === 'option' ? '--members names it' : 'the cluster keeps a slot of this name for it',
      advice: `Start its agent. If it was removed on purpose, ${namedBy === 'option' ? 'take it out of --members' : 'this ends after member_slots_ttl'}.`,
    }),
  }),
  no_replica: checked({
    severity: 'error',
    meaning: 'The cluster has one member.',
    remedy: 'Start the other members, or [add a host](operations.md).',
    say: () => 'the cluster has one member, so there is no failover',
  }),
  no_backup: checked<keyof typeof NO_BACKUP>({
    severity: (found) => (found === 'only archiving' ? 'unknown' : 'error'),
    meaning: 'No backup was found.',
    remedy: 'Mount or set up the repository.',
    say: (found) => NO_BACKUP[found],
  }),
  // Without an error, the member is not set up to archive.
  archive_access: checked<{ readonly error: string | null }>({
    severity: 'error',
    meaning: 'The member cannot archive WAL or read backups.',
    remedy: 'Configure it like the others.',
    say: ({ error }) =>
      error === null
        ? {
            headline: 'it is not set up to archive WAL, so PITR has a gap whenever it is the primary',
            advice: 'Set archive_mode and archive_command with matriarchctl edit-config, and restart it.',
          }
        : {
            headline: 'it cannot use the backup repository',
            detail: error,
            advice:
              "Give this host the backup tool, its configuration and its credentials, readable by the agent's user.",
          },
  }),
  unlogged_tables: checked<{ readonly tables: readonly string[] }>({
    severity: 'warning',
    meaning: 'A failover empties these tables.',
    remedy: 'Run `ALTER TABLE ... SET LOGGED` on those whose rows you need.',
    say: ({ tables }) => `unlogged tables are empty after a failover or a restore: ${firstNames(tables)}`,
  }),
  physical_slot_unmanaged: checked<{ readonly model: string; readonly slots: readonly string[] }>({
    code: 'slot_unmanaged',
    severity: 'warning',
    meaning: 'A physical slot exists only on the leader.',
    remedy: 'Add them to slots with matriarchctl edit-config, or drop those that are not needed.',
    say: ({ model, slots }) =>
      `physical slots exist only on ${model}, and do not survive a failover: ${firstNames(slots)}`,
  }),
  unsafe_setting: checked<UnsafeSetting>({
    severity: ({ is }) => (is === 'durability' ? 'error' : 'warning'),
    meaning: 'A parameter risks data or a switchover.',
    remedy: 'Reset it.',
    say: unsafeSetting,
  }),
  minor_version: checked<{ readonly version: string; readonly model: string; readonly modelVersion: string }>({
    severity: 'warning',
    meaning: 'PostgreSQL releases differ.',
    remedy: 'Install the same release on all hosts, and run `matriarchctl restart --rolling`.',
    say: ({ version, model, modelVersion }) => `it runs PostgreSQL ${version}, and ${model} runs ${modelVersion}`,
  }),
  less_memory: checked<Size>({
    severity: 'warning',
    meaning: "It has under 75% of the leader's memory.",
    remedy: 'Enlarge it.',
    say: (size) => smaller('memory', size),
  }),
  less_disk: checked<Size & { readonly of: 'data' | 'WAL' }>({
    severity: 'warning',
    meaning: "It has under 75% of the leader's disk.",
    remedy: 'Enlarge it.',
    say: (size) => smaller(`disk for its ${size.of}`, size),
  }),
  setting_differs: checked<Readonly<Record<'name' | 'value' | 'model' | 'modelValue', string>>>({
    severity: 'warning',
    meaning: "A parameter differs from the leader's.",
    remedy: 'Set it with `edit-config`.',
    say: ({ name, value, model, modelValue }) => ({
      headline: `${name} is '${value}', and '${modelValue}' on ${model}`,
      advice:
        "Set it only with matriarchctl edit-config, not in a member's file or by ALTER SYSTEM. Then restart the members that show a pending restart.",
    }),
  }),
  plugin_not_allowed: checked<{ readonly plugins: readonly string[] }>({
    severity: 'warning',
    meaning: "`output_plugin_libraries` lacks a slot's plugin.",
    remedy: 'Add it.',
    say: ({ plugins }) => ({
      headline: `consumers of logical slots fail while it is the primary, because its output_plugin_libraries lacks ${firstNames(plugins)}`,
      advice:
        'Add the plugin to output_plugin_libraries with matriarchctl edit-config, and remove any other value from this member.',
    }),
  }),
  not_fenced: checked({
    severity: 'warning',
    meaning: 'A hung agent can cause split-brain.',
    remedy: 'Set `fence.mode` to `on`, or `watchdog.mode` to [`required`](failover-timing.md).',
    say: () => 'it has no lease guard and requires no watchdog, so a hung agent can cause split-brain',
  }),
  replication_login: worded({
    severity: 'warning',
    meaning: 'Another member refuses replication.',
    remedy: 'Correct the password or `pg_hba.conf`.',
  }),
  rewind_login: worded({
    severity: 'warning',
    meaning: 'The rewind role lacks a login or grants.',
    remedy: 'Give it those.',
  }),
  rewind_impossible: worded({
    severity: 'warning',
    meaning: '`pg_rewind` would fail.',
    remedy: 'Remove the named obstacle.',
  }),
  rewind_off: checked({
    severity: 'note',
    meaning: 'A diverged member would stay out.',
    remedy: 'Turn `use_pg_rewind` on.',
    say: () => ({
      headline: 'use_pg_rewind is off, so a former primary with diverged WAL stays out until you reinitialize it',
      advice: 'If it should rejoin by itself, run matriarchctl edit-config --set postgresql.use_pg_rewind=true.',
    }),
  }),
  script_missing: checked<{ readonly key: string; readonly error: string; readonly blocksPromotion: boolean }>({
    severity: ({ blocksPromotion }) => (blocksPromotion ? 'error' : 'warning'),
    meaning: 'A hook or callback cannot be run.',
    remedy: 'Install it.',
    say: ({ key, error, blocksPromotion }) => ({
      headline: `postgresql.${key} cannot be run${blocksPromotion ? ', so this member would not be promoted' : ''}`,
      detail: error,
      advice: "Install the program on this host, executable for the agent's user, or correct the setting.",
    }),
  }),
  diverged_wal_dir: checked<{ readonly dir: string; readonly unwritable: string }>({
    severity: 'warning',
    meaning: 'Diverged WAL could not be saved.',
    remedy: 'Make `diverged_wal.dir` writable.',
    say: ({ dir, unwritable }) => ({
      headline: `it could not save diverged WAL before a rewind or a reinitialization, because the agent's user may not write in ${unwritable}`,
      advice: `Create ${dir} for the agent's user with mode 700, or set diverged_wal.dir in the member's file to a directory that this user owns.`,
    }),
  }),
  trust_rule: checked({
    severity: 'error',
    meaning: '`pg_hba.conf` admits logins without a password.',
    remedy: 'Replace `trust`.',
    say: () => ({
      headline: 'pg_hba.conf admits logins without a password',
      advice:
        'Replace trust with scram-sha-256, or with peer on the socket, in postgresql.pg_hba or else in the file. Then reload.',
    }),
  }),
  password_published: worded({
    severity: 'error',
    meaning: 'A password comes from the manual or an example.',
    remedy: 'Change it.',
  }),
  raft_open: checked<{ readonly isLocal: boolean }>({
    severity: ({ isLocal }) => (isLocal ? 'warning' : 'error'),
    meaning: 'Raft has neither a password nor TLS.',
    remedy: 'Set `raft.password`.',
    say: () => ({
      headline: "the Raft group has no password, so every account on a member's host can run commands on all servers",
      advice:
        'Pause the cluster, stop all agents and witnesses, set the same raft.password in their files, start them, and resume.',
    }),
  }),
  lookup_privileged: worded({
    severity: 'warning',
    meaning: "A privileged role's access through routers is undecided.",
    remedy: 'Run the printed `ALTER ROLE`.',
  }),
  checksums_off: checked({
    severity: 'note',
    meaning: 'Data checksums are off.',
    remedy: 'Enable them with `pg_checksums`.',
    say: () => ({
      headline: 'data checksums are off, so a damaged page gives wrong results and no error',
      advice: 'Run pg_checksums --enable on each stopped replica, switch over, and do the same on the former primary.',
    }),
  }),
  rules_dropped: worded({
    severity: 'warning',
    meaning: 'Replacing Patroni would drop edited access rules.',
    remedy: 'Configure them first.',
  }),
  settings_dropped: worded({
    severity: 'warning',
    meaning: 'Replacing Patroni would drop edited parameters.',
    remedy: 'Configure them first.',
  }),
  agent_priority: checked({
    severity: 'note',
    meaning: 'Busy queries can delay heartbeats.',
    remedy: 'Set `LimitNICE=-15`.',
    say: () => ({
      headline: 'the agent has no higher CPU priority than PostgreSQL, so busy queries can delay its heartbeats',
      advice:
        'Its systemd unit needs LimitNICE=-15, as the packaged one has. A container may not grant that: set MATRIARCH_CHILD_NICE=15 there.',
    }),
  }),
  agent_pageable: checked<{ readonly error: string }>({
    severity: 'note',
    meaning: 'Paging can delay heartbeats.',
    remedy: 'Set `LimitMEMLOCK=256M`.',
    say: ({ error }) => ({
      headline: "the agent's code can be paged out, which delays its heartbeats",
      detail: error,
      advice:
        'Its systemd unit needs LimitMEMLOCK=256M, as the packaged one has. A container may not grant that: raise its memlock ulimit, or leave room for the page cache.',
    }),
  }),
}

type Table = typeof DOCTOR

/** A finding as `doctor` prints it, and as members send it. `matriarch observe` serves it without credentials, so a member's quotes no rule or setting. */
export type DoctorFinding = {
  readonly code: string
  readonly severity: Severity | 'unknown'
  readonly text: string
  readonly todo: string
}

export function doctorFinding<Code extends keyof Table>(
  code: Code,
  facts: Parameters<Table[Code]['say']>[0],
): DoctorFinding {
  const kind = DOCTOR[code] as Checked<typeof facts>
  const wording = wordingOf(kind.say(facts))
  return {
    code: kind.code ?? code,
    severity: typeof kind.severity === 'function' ? kind.severity(facts) : kind.severity,
    text: statementOf(wording),
    todo: wording.advice ?? plainText(kind.remedy),
  }
}
