/* What a member reports about starting, stopping and querying its PostgreSQL. */

import * as v from 'valibot'
import { commandLine } from '../../text/command-line.ts'
import { printUtcSeconds } from '../../text/timestamp.ts'
import { CANNOT_RUN } from '../causes.ts'
import {
  type Circumstances,
  line,
  lines,
  moment,
  type Proposal,
  quote,
  reported,
  reportedInCases,
  several,
  when,
} from '../kind.ts'
import { connectionRemedy, startRemedy } from '../known-errors.ts'
import { awaitStandbys, logCommand, propose, readLog } from '../remedies.ts'

const READ_ONLY = 'default_transaction_read_only'
const FREEZE =
  'Look for an old transaction, prepared transaction or replication slot that holds back VACUUM, then run VACUUM in the databases with the greatest age(datfrozenxid) or mxid_age(datminmxid)'

/** Of the places that can set the parameter, only the dynamic configuration is known here. */
function readOnlyRemedies({ scope, isOnKubernetes, isConfiguredReadOnly }: Circumstances): readonly Proposal[] {
  if (!isConfiguredReadOnly)
    return [
      propose('inspect', 'Ask that server which file sets it.', {
        command: `SELECT source, sourcefile FROM pg_settings WHERE name = '${READ_ONLY}'`,
      }),
      propose('repair', 'If that is postgresql.auto.conf, reset it there, and then run SELECT pg_reload_conf().', {
        command: `ALTER SYSTEM RESET ${READ_ONLY}`,
      }),
    ]
  if (isOnKubernetes)
    return [
      propose('edit_config', 'The dynamic configuration sets it. With the operator, turn it off in the manifest.'),
    ]
  const command = commandLine`matriarchctl edit-config ${scope} --pg ${READ_ONLY}=off`
  return [propose('edit_config', 'The dynamic configuration sets it, so turn it off there.', { command })]
}

const CANNOT_BE_STARTED = 'PostgreSQL cannot be started'

export const SERVER = {
  manual_recovery: reported(
    {},
    {
      meaning: 'The agent [leaves a recovery alone](operations.md#pause) that it did not start.',
      remedy: 'Let the recovery finish before you resume the cluster.',
      say: () => ({
        headline: 'it is in a recovery that the agent did not start',
        advice:
          'The agent leaves it alone, and applies configuration changes afterwards. Let it finish before you resume the cluster',
      }),
    },
  ),
  recovery_target_ignored: reported(
    { target: line },
    {
      meaning:
        'The agent started restored data without your recovery target, so no PITR took place. The report ends after a day.',
      remedy:
        'Use [`matriarchctl restore` or `clone`](backups.md#pitr-of-the-whole-cluster), or [restore in a pause](disaster-recovery.md#pitr-in-a-pause).',
      say: ({ target }) => ({
        headline: `its data were restored with ${target}, but the agent does not use that target, so the data are newer`,
        advice: 'For a PITR, run matriarchctl restore --at, or matriarchctl clone --at',
      }),
    },
  ),
  cannot_log_in: reported(
    { user: line, error: line, isRefused: v.boolean() },
    {
      meaning: 'The agent cannot log in to its PostgreSQL. Clients may still be able to.',
      remedy: 'Check `postgresql.authentication.superuser`, the certificates and `pg_hba.conf`.',
      causes: { own: ['login_fails', 'connections_full', 'disk_full'] },
      say: ({ user, error, isRefused }) => ({
        headline: `the agent cannot log in to its own PostgreSQL as ${user}`,
        detail: error,
        ...(isRefused && { advice: 'See postgresql.authentication.superuser in its file, and pg_hba.conf' }),
      }),
      remedies({ text }, around) {
        const known = connectionRemedy(text, around)
        return [known === null ? readLog(around) : propose('repair', known)]
      },
    },
  ),
  cannot_query: reported(
    { error: line },
    {
      meaning: "The agent's monitoring query fails, so health checks fail and the member cannot take over.",
      remedy: 'Correct what the error names, and check that `postgresql.authentication.superuser` is a superuser.',
      say: ({ error }) => ({ headline: 'the agent cannot query its own PostgreSQL', detail: `ERROR: ${error}` }),
    },
  ),
  cannot_start: reportedInCases(
    {
      fatal: when({ error: quote }, ({ error }) => ({ headline: 'PostgreSQL does not start', detail: error })),
      no_fatal_line: when({ isOnKubernetes: v.boolean() }, ({ isOnKubernetes }) => ({
        headline: 'PostgreSQL ends while it starts, and the agent can read no FATAL line',
        advice: `Look in the output of the agent (${isOnKubernetes ? 'kubectl logs' : 'journalctl'}), in log_directory or in syslog`,
      })),
      not_launched: when({ error: quote }, ({ error }) => ({ headline: CANNOT_BE_STARTED, detail: error })),
      initdb_failed: when({ error: quote }, ({ error }) => ({
        headline: 'initdb failed',
        detail: error,
        advice: 'Correct bootstrap.initdb or the host, and start the agent again',
      })),
      recovery_not_begun: when({ error: quote }, ({ error }) => ({
        headline: 'the crash recovery of PostgreSQL cannot begin',
        detail: error,
      })),
      recovery_failed: when({ error: quote }, ({ error }) => ({
        headline: 'the crash recovery of PostgreSQL failed',
        detail: error,
      })),
      immovable: when(
        { path: line, state: v.picklist(['half rewound', 'an unfinished copy']), error: quote },
        ({ path, state, error }) => ({
          headline: CANNOT_BE_STARTED,
          detail: `${path} is ${state}, and cannot be moved aside: ${error}`,
          advice: 'Nothing was deleted. Once another member leads, matriarchctl reinit replaces it',
        }),
      ),
      // `markers` is `null` if the command that removes them would not fit into the member key.
      unfinished_work: when(
        { because: quote, isBootstrap: v.boolean(), markers: v.nullable(lines) },
        ({ because, isBootstrap, markers }) => {
          const condition = isBootstrap
            ? 'For a new attempt, move its files away. To use them without that setup'
            : 'It needs a leader. Only if you have restored other data there'
          const command = markers
            ? `run: rm ${markers.map((path) => commandLine`${path}`).join(' ')}`
            : "run the command in the agent's log"
          return { headline: 'The data directory is not started', detail: because, advice: `${condition}, ${command}` }
        },
      ),
    },
    {
      meaning: 'PostgreSQL does not start, which alone proves no damage.',
      remedy: 'Correct what the text or the PostgreSQL log names. The agent retries.',
      reasons: ['half_rewound_immovable', 'cause_in_log'],
      causes: { own: [...CANNOT_RUN, 'disk_stalled', 'processes_hang'] },
      remedies({ text, reasons, advice, usual }, around) {
        // Half-rewound data are of no use, so nothing is lost with them.
        if (reasons.includes('half_rewound_immovable'))
          return [
            propose(
              'reinit',
              'pg_rewind did not finish, so these data cannot be started. Once another member leads, reinitialize it.',
              {
                command: commandLine`matriarchctl reinit ${around.scope} ${around.member ?? ''}`,
              },
            ),
          ]
        const known = reasons.includes('cause_in_log') ? null : (advice ?? startRemedy(text, around))
        return [known ?? { ...usual, command: logCommand(around) }]
      },
    },
  ),
  foreign_data: reported(
    { own: line, cluster: line },
    {
      meaning: 'The data have another system identifier, so the agent exits. It deletes nothing.',
      remedy:
        'This member may hold the real data. [Find out which cluster is the right one](disaster-recovery.md#another-system-identifier) before you remove anything.',
      say: ({ own, cluster }) => ({
        headline: 'system ID mismatch',
        detail: `its data is of ${own}, the cluster is ${cluster}`,
        advice:
          'It stays out, and may hold the real data: do not empty or reinitialize it. Find out which is the right one: see "Another system identifier" in docs/disaster-recovery.md',
      }),
    },
  ),
  data_unusable: reportedInCases(
    {
      no_database: when({}, () => ({
        headline: 'pg_controldata finds no database in its data directory',
        detail: 'the copy is incomplete or damaged, or postgresql.bin_dir is wrong',
        advice:
          'Check the kernel log for disk errors first. It may hold the real data: see docs/data-safety.md before you replace it',
      })),
      unreadable: when({ error: quote }, ({ error }) => ({
        headline: 'its data directory cannot be read',
        detail: error,
      })),
    },
    {
      meaning: 'The data directory is unreadable or holds no database.',
      remedy:
        'Check the mount, the permissions, `postgresql.bin_dir` and the kernel log. [Reinitialize](#before-you-reinitialize) only if the data are damaged.',
    },
  ),
  shutdown_waits: reported(
    { awaited: line },
    {
      meaning: 'A shutdown waits. For the first 10 seconds that is only a note.',
      remedy: 'Repair what it waits for. Do not kill PostgreSQL, whose last WAL may not have reached a replica.',
      // Every shutdown waits for a moment. That is published too, so that `why` can explain the delay.
      reasons: ['brief'],
      severity: (reasons) => (reasons.includes('brief') ? 'note' : 'error'),
      say: ({ awaited }) => `the shutdown of PostgreSQL waits for ${awaited}`,
      remedies: ({ reasons, usual }) => [
        reasons.includes('brief') ? propose('wait', 'That is normal for some seconds.') : usual,
      ],
    },
  ),
  processes_hang: reported(
    { pids: lines },
    {
      meaning: 'Killed PostgreSQL processes hang in I/O. The agent starts no server until they exit.',
      remedy: 'Check the storage, or reboot the host.',
      say: ({ pids }) => ({
        headline: 'PostgreSQL was killed, but some of its processes hang in I/O (state D)',
        advice: `They accept no writes. PostgreSQL is not started or rewound until they exit: check the storage, or reboot the host. PIDs: ${pids.join(', ')}`,
      }),
    },
  ),
  writes_refused: reported(
    { limit: v.picklist(['wraparound', 'read-only']) },
    {
      meaning: 'Transaction ID wraparound or `default_transaction_read_only` stops writes.',
      remedy: 'Follow the text. A failover does not cure wraparound: connect to the primary directly for the `VACUUM`.',
      say: ({ limit }) =>
        limit === 'wraparound'
          ? { headline: 'PostgreSQL refuses writes to prevent transaction ID wraparound', advice: FREEZE }
          : {
              headline: `${READ_ONLY} is on for the whole server`,
              advice: 'Turn it off where it is set, unless that is intended',
            },
      remedies: ({ facts, usual }, around) => (facts?.limit === 'read-only' ? readOnlyRemedies(around) : [usual]),
      // The setting may be intended, so a script must not turn it off.
      command: () => null,
    },
  ),
  wraparound_near: reported(
    {},
    {
      severity: 'warning',
      meaning: 'A database is 1.5 billion transaction IDs old.',
      remedy: 'Remove what holds back `VACUUM`, and vacuum the oldest databases.',
      say: () => ({
        headline:
          'a database is over 1.5 billion transaction IDs or multixact IDs old, and PostgreSQL refuses writes at 2.1 billion',
        advice: FREEZE,
      }),
    },
  ),
  checksum_failures: reported(
    {},
    {
      meaning: 'PostgreSQL 15 or later has read damaged pages. Another member may have the only intact copy.',
      remedy: 'Reinitialize no member from this one. After the repair, `pg_stat_reset()` clears the count.',
      say: () => ({
        headline: 'PostgreSQL has read pages with a wrong checksum here, and its log names the files',
        advice: 'Another member may have the only intact copy of them: do not reinitialize one from this member',
      }),
    },
  ),
  backend_crashed: reported(
    { noticedMs: moment },
    {
      severity: 'note',
      meaning: 'A PostgreSQL process crashed in the last 4 minutes.',
      remedy: 'The PostgreSQL log names its query. Signal 9 usually means the OOM killer.',
      remedies: (_, around) => [readLog(around)],
      say: ({ noticedMs }) =>
        `a PostgreSQL process crashed or was killed before ${printUtcSeconds(noticedMs)}, which ended all sessions. Look for it in the PostgreSQL log: signal 9 usually means the OOM killer`,
    },
  ),
  way_back: reported(
    { major: line },
    {
      meaning: 'The stopped member keeps the old data for a rollback.',
      remedy: 'Test the new version. Then `matriarchctl upgrade finish` ends the [upgrade](upgrade.md) for good.',
      say: ({ major }) => ({
        headline: `it keeps the data of PostgreSQL ${major} as the way back, and cannot take over`,
        advice: 'When you have tested the new version: matriarchctl upgrade finish',
      }),
      overrulesAdvice: () => true,
      remedies: (_, around) => [
        ...[awaitStandbys(around) ?? []].flat(),
        propose('repair', 'When you have tested the new version, finish the upgrade.', {
          command: commandLine`matriarchctl upgrade finish ${around.scope}`,
          loses: { what: 'the rollback to the old version', bytes: 0, bound: 'at_most' },
        }),
      ],
    },
  ),
  upgrade_stuck: reported(
    { error: line },
    {
      meaning: 'An in-place upgrade keeps failing.',
      remedy: 'Correct that, and the agent retries. Delete neither data directory during the [upgrade](upgrade.md).',
      say: ({ error }) => ({ headline: 'the in-place upgrade is blocked', detail: error }),
    },
  ),
  upgrade_unfollowed: reported(
    {},
    {
      meaning: "An [upgrade's](upgrade.md) other cluster does not replicate, and retains WAL here.",
      remedy: 'Start or repair the other cluster, and watch the free disk space.',
      say: () =>
        'the other cluster of the upgrade does not follow, and WAL piles up here: see matriarchctl upgrade status',
    },
  ),
  router_fails: reportedInCases(
    {
      failing: when(
        { routers: lines },
        ({ routers }) =>
          `a router's PgBouncer is dead or out of its control, or one of its ports is taken. Run matriarch router check on ${routers.join(', ')}`,
      ),
      absent: when(
        { routers: lines },
        ({ routers }) =>
          `no router is connected any more, so its clients do not follow the primary. Unless it was removed on purpose, start matriarch router on ${routers.join(', ')}`,
      ),
    },
    {
      meaning: 'A router or its PgBouncer has failed, so clients may be unable to connect.',
      remedy: 'Check the service and the log of the [router](routing.md) and of its PgBouncer.',
      subjects: ({ routers }) => routers,
    },
  ),
  citus_nodes: reported(
    { failures: several(v.object({ group: v.number(), error: quote })) },
    {
      meaning: 'The coordinator cannot update its nodes.',
      remedy: "Check that the coordinator can log in to that [group's](cdc.md#citus) primary.",
      say: ({ failures }) =>
        `pg_dist_node of the coordinator is not right ${failures.map(({ group, error }) => `for group ${group}: ${error}`).join('; ')}`,
    },
  ),
}
