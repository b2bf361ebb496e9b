/* What a member reports about its configuration, its certificates and its installation. */

import * as v from 'valibot'
import { type Output, tagged } from '../../text/schema.ts'
import {
  type Circumstances,
  line,
  lines,
  type Proposal,
  quote,
  type Report,
  relayed,
  reported,
  reportedInCases,
  several,
  when,
} from '../kind.ts'
import { propose } from '../remedies.ts'

function withManifest(
  { usual }: Report<unknown, string>,
  around: Circumstances,
  inManifest: string,
): readonly Proposal[] {
  return [
    around.isOnKubernetes
      ? { ...usual, text: `${usual.text} With the operator, correct the manifest instead.`, inManifest }
      : usual,
  ]
}

/** The most characters for a list of ignored values, so that the count of the rest still fits into the member key. */
const LISTED_MAX = 270

/** Joins as many of the `count` faults as fit, and counts the rest. */
function joinWithinLimit([first = '', ...others]: readonly string[], count: number): string {
  let shown = first
  for (const [i, fault] of others.entries()) {
    if (shown.length + fault.length > LISTED_MAX) return `${shown}; and ${count - 1 - i} more, see the log`
    shown = `${shown}; ${fault}`
  }
  return shown
}

/** The programs without which a member still runs, and the safeguard that it then lacks. */
const WITHOUT = {
  pg_waldump: 'the WAL is not checked before a start',
  pg_amcheck: 'restored data are not checked for corruption',
}

const settings = several(v.object({ name: line, value: quote }))

function settingsText(list: Output<typeof settings>): string {
  return list.map(({ name, value }) => `${name} = '${value}'`).join(', ')
}

/** How a running server's configuration differs from the one that the agent has written. */
const difference = tagged('of', { files: { names: lines }, standbys: { live: quote, wanted: quote }, recovery: {} })
export type Difference = Output<typeof difference>

export function differenceText(found: Difference): string {
  if (found.of === 'files') return `another program has changed ${found.names.join(' and ')}`
  if (found.of === 'recovery') return "the standby's recovery settings are not the agent's"
  return `PostgreSQL runs with synchronous_standby_names = '${found.live}' instead of '${found.wanted}'`
}

export const CONFIGURATION = {
  dynamic_configuration: reported(
    { faults: several(quote), count: v.number(), keys: lines },
    {
      meaning: 'A value in the dynamic configuration is invalid, so the agent does not use it.',
      remedy: 'Correct the named key with `matriarchctl edit-config`.',
      isShared: 'if alike',
      remedies: (report, around) => withManifest(report, around, 'Correct the named key in the manifest.'),
      subjects: ({ keys }) => keys,
      say: ({ faults, count }) => joinWithinLimit(faults, count),
    },
  ),
  access_file_refused: reported(
    {
      files: several(
        v.object({ name: line, rules: several(v.object({ line: v.number(), error: line })), isRestored: v.boolean() }),
      ),
    },
    {
      meaning: 'PostgreSQL rejects access rules.',
      remedy: 'Correct the named line in `postgresql.pg_hba` or `postgresql.pg_ident`.',
      isShared: 'if alike',
      subjects: ({ files }) => files.map(({ name }) => name),
      say: ({ files }) =>
        files
          .flatMap(({ name, rules, isRestored }) => [
            `PostgreSQL refuses ${name}: ${rules.map((rule) => `line ${rule.line}: ${rule.error}`).join('; ')}`,
            isRestored ? 'the last rules that it accepted stay in force' : 'it will not start with them',
          ])
          .join('; '),
    },
  ),
  parameter_refused: reportedInCases(
    {
      broken_files: when(
        { faults: several(quote) },
        ({ faults }) =>
          `PostgreSQL will not start again, and may use no change of its configuration: ${faults.join('; ')}`,
      ),
      left_out: when(
        { reverted: settings, unset: settings, unknown: lines, readOnly: lines },
        ({ reverted, unset, unknown, readOnly }) =>
          [
            reverted.length > 0 && `PostgreSQL refuses ${settingsText(reverted)}; the last good values stay in force`,
            unset.length > 0 && `PostgreSQL refuses ${settingsText(unset)}; the agent leaves that out`,
            unknown.length > 0 && `no effect, for PostgreSQL has no such parameter or value: ${unknown.join(', ')}`,
            readOnly.length > 0 && `the agent leaves out what is read-only in PostgreSQL: ${readOnly.join(', ')}`,
          ]
            .filter(Boolean)
            .join('; '),
      ),
    },
    {
      meaning: 'PostgreSQL rejects a parameter.',
      remedy:
        'Correct the named parameter with `matriarchctl edit-config --pg NAME=VALUE`, or in the file that sets it.',
      reasons: ['preload_library_refused'],
      isShared: 'if alike',
      remedies: (report, around) =>
        report.reasons.includes('preload_library_refused')
          ? [propose('repair', 'Install the missing library on every host, or take it out of the parameter.')]
          : withManifest(report, around, 'Correct the named parameter in spec.postgresql.parameters.'),
      subjects: (facts) =>
        facts.case === 'broken_files'
          ? []
          : [...[...facts.reverted, ...facts.unset].map(({ name }) => name), ...facts.unknown, ...facts.readOnly],
    },
  ),
  parameters_reverted: reported(
    { names: lines, error: line },
    {
      meaning: 'PostgreSQL started only with the [last good parameters](operations.md#change-settings).',
      remedy: 'Correct the parameters with `matriarchctl edit-config`, or correct the host and restart that member.',
      say: ({ names, error }) => ({
        headline: `PostgreSQL does not start with the changed ${names.join(', ')}, and keeps the last good values`,
        detail: error,
      }),
      remedies: (report, around) =>
        withManifest(
          report,
          around,
          'Correct spec.postgresql.parameters, or correct the node and restart that member.',
        ),
    },
  ),
  parameter_overridden: reported(
    { overrides: lines, isKeptInPause: v.boolean() },
    {
      meaning: '`postgresql.auto.conf` overrides synchronous mode or access rules.',
      remedy: 'Run `ALTER SYSTEM RESET` there, and reload.',
      say: ({ overrides, isKeptInPause }) => ({
        headline: `postgresql.auto.conf overrides ${overrides.join(', ')}`,
        advice: `Use ALTER SYSTEM RESET and reload${isKeptInPause ? '. The agent removes synchronous_standby_names when the pause ends' : ''}`,
      }),
    },
  ),
  configuration_differs: reportedInCases(
    {
      unrepairable: when({ error: quote }, ({ error }) => `the configuration files cannot be repaired: ${error}`),
      edited: when(
        { unrepaired: v.nullable(difference), isPaused: v.boolean(), replaced: lines, tolerated: lines },
        ({ unrepaired, isPaused, replaced, tolerated }) =>
          [
            unrepaired &&
              `${differenceText(unrepaired)}${isPaused ? '. It is repaired when the pause ends' : ', and a reload has not changed that'}`,
            replaced.length > 0 &&
              `the configured access rules have replaced edited ones. Configure what you need of ${replaced.join(' and ')}, then delete it`,
            tolerated.length > 0 &&
              `another program has changed ${tolerated.join(' and ')}. The edit lasts until the agent next writes that file. Put it into the configuration, or undo it with matriarchctl reload`,
          ]
            .filter(Boolean)
            .join('. Also, '),
      ),
    },
    {
      meaning: 'A file that the agent writes was [edited](operations.md#settings-without-effect).',
      remedy: 'Put your own settings into `postgresql.base.conf`, and access rules into `postgresql.pg_hba`.',
      causes: { own: ['disk_full'] },
    },
  ),
  setting_ignored: relayed({
    severity: 'note',
    meaning:
      'A setting [has no effect](operations.md#settings-without-effect). `GET /patroni` has it in `ignored_settings`.',
    remedy: 'Move or remove the setting.',
  }),
  file_unloadable: reported(
    { faults: lines, ignoresReloads: v.boolean() },
    {
      meaning: 'A configuration file would prevent the next start.',
      remedy: 'Correct the named line before this member restarts. Then run `matriarchctl doctor`.',
      say: ({ faults, ignoresReloads }) => ({
        headline: 'PostgreSQL could not load this at its next start',
        detail: `${faults.join('; ')}${ignoresReloads ? '. It also ignores reloads, which a failover needs' : ''}`,
      }),
    },
  ),
  certificate_unusable: reported(
    { faults: several(quote) },
    {
      meaning: 'A certificate is expired or mismatched, so new connections fail.',
      remedy: '[Renew it](security.md#expired-certificates), or replace the file and reload the agent.',
      say: ({ faults }) => faults.join('; '),
    },
  ),
  certificate_expires: reported(
    { faults: several(quote) },
    {
      severity: 'warning',
      meaning: 'A certificate or CA expires within 30 days.',
      remedy: '[Renew it](security.md#renew-the-certificates), or replace the file and reload the agent.',
      say: ({ faults }) => faults.join('; '),
    },
  ),
  ca_rotation_unfinished: reported(
    { signer: v.picklist(['old', 'new']) },
    {
      severity: 'warning',
      meaning: 'The member still trusts the old CA.',
      remedy:
        'When the clients trust the new CA, run `matriarchctl certificates rotate-ca` again with the same `--ca`.',
      causes: { any: ['ca_rotation_unfinished'] },
      say: ({ signer }) => ({
        headline: 'rotate-ca is unfinished',
        detail: `it trusts the old and the new CA, and its certificate is from the ${signer} one`,
      }),
    },
  ),
  library_missing: reported(
    { names: lines, count: v.number() },
    {
      meaning:
        'A library or output plugin is not installed, which makes the member [unfit](monitoring.md#unfit-members).',
      remedy: 'Install the package of the extension on that host, or drop functions that are left over.',
      defect: 'lacks a library',
      subjects: ({ names }) => names,
      say: ({ names, count }) => ({
        headline: `libraries that functions or slots need are not installed (${count})`,
        detail: names.join(', '),
      }),
    },
  ),
  named_standby_missing: reported(
    { standbyNames: line },
    {
      meaning: 'Your own `synchronous_standby_names` would block commits after a promotion.',
      remedy: 'Remove that parameter, and run `matriarchctl edit-config --set synchronous_mode=quorum`.',
      defect: 'would wait for a missing standby',
      say: ({ standbyNames }) =>
        `as the primary its commits would block, because synchronous_standby_names is '${standbyNames}', and too few of those would be its standbys`,
    },
  ),
  collation_mismatch: reported(
    { names: lines, count: v.number(), versions: lines },
    {
      meaning: 'Collation versions differ, so indexes can give wrong results.',
      remedy:
        'Install the same ICU and glibc on all hosts, and restart PostgreSQL. To [keep the new version](monitoring.md#unfit-members), `REINDEX` and refresh the recorded version.',
      defect: 'has other collation versions',
      subjects: ({ versions }) => versions,
      say: ({ names, count }) => ({
        headline: `collations differ from their recorded versions (${count})`,
        detail: names.join(', '),
      }),
    },
  ),
  program_missing: reported(
    { programs: several(v.picklist(['pg_waldump', 'pg_amcheck'])), binDir: line },
    {
      severity: 'warning',
      meaning: 'Without `pg_waldump` the member cannot check its WAL, and without `pg_amcheck` its backups.',
      remedy: 'Install it (`postgresql-contrib` on Red Hat). Then run `matriarchctl doctor`.',
      say: ({ programs, binDir }) => ({
        headline: `there is no ${programs.join(' or ')} in ${binDir || 'PATH'}, so ${programs.map((one) => WITHOUT[one]).join(', and ')}`,
        advice: 'On Red Hat and Fedora, install postgresql-contrib',
      }),
    },
  ),
  no_lease_guard: reported(
    { error: line },
    {
      meaning: 'No lease guard runs, which risks split-brain.',
      remedy: 'Correct what the text names, or configure a [watchdog](failover-timing.md).',
      say: ({ error }) => ({
        headline: 'There is no lease guard, the agent alone ends a primary whose lease has run out',
        detail: error,
      }),
    },
  ),
}
