/* What a member reports about its configuration, its certificates and its installation. */

import * as v from 'valibot'
import { type Circumstances, line, lines, type Proposal, type Report, reported, worded } from '../kind.ts'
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

export const CONFIGURATION = {
  dynamic_configuration: worded({
    meaning: 'A value in the dynamic configuration is invalid, so the agent does not use it.',
    remedy: 'Correct the named key with `matriarchctl edit-config`.',
    isShared: 'if alike',
    remedies: (report, around) => withManifest(report, around, 'Correct the named key in the manifest.'),
  }),
  access_file_refused: worded({
    meaning: 'PostgreSQL rejects access rules.',
    remedy: 'Correct the named line in `postgresql.pg_hba` or `postgresql.pg_ident`.',
    isShared: 'if alike',
  }),
  parameter_refused: worded({
    meaning: 'PostgreSQL rejects a parameter.',
    remedy: 'Correct the named parameter with `matriarchctl edit-config --pg NAME=VALUE`, or in the file that sets it.',
    reasons: ['preload_library_refused'],
    isShared: 'if alike',
    remedies: (report, around) =>
      report.reasons.includes('preload_library_refused')
        ? [propose('repair', 'Install the missing library on every host, or take it out of the parameter.')]
        : withManifest(report, around, 'Correct the named parameter in spec.postgresql.parameters.'),
  }),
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
  configuration_differs: worded({
    meaning: 'A file that the agent writes was [edited](operations.md#settings-without-effect).',
    remedy: 'Put your own settings into `postgresql.base.conf`, and access rules into `postgresql.pg_hba`.',
    causes: { own: ['disk_full'] },
  }),
  setting_ignored: worded({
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
  certificate_unusable: worded({
    meaning: 'A certificate is expired or mismatched, so new connections fail.',
    remedy: '[Renew it](security.md#expired-certificates), or replace the file and reload the agent.',
  }),
  certificate_expires: worded({
    severity: 'warning',
    meaning: 'A certificate or CA expires within 30 days.',
    remedy: '[Renew it](security.md#renew-the-certificates), or replace the file and reload the agent.',
  }),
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
  program_missing: worded({
    severity: 'warning',
    meaning: 'Without `pg_waldump` the member cannot check its WAL, and without `pg_amcheck` its backups.',
    remedy: 'Install it (`postgresql-contrib` on Red Hat). Then run `matriarchctl doctor`.',
  }),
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
