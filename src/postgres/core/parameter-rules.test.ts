import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parameterRules } from './parameter-rules.ts'
import { planSettings } from './settings-plan.ts'

/** [name, value, version, written value or null, warning] */
const CASES: readonly (readonly [string, string, string, string | null, string?])[] = [
  ['work_mem', '5MB', '15', '5MB'],
  ['Work_Mem', '5MB', '15', '5MB'],
  ['work_mem', '1kB', '15', '64', "work_mem = '1kB' is below the minimum, so it is set to 64 (unit: kB)"],
  [
    'work_mem',
    '4TB',
    '15',
    '2147483647',
    "work_mem = '4TB' is above the maximum, so it is set to 2147483647 (unit: kB)",
  ],
  ['work_mem', '5mb', '15', null, "work_mem = '5mb' is left out: it is no valid integer value for this parameter"],
  [
    'max_connections',
    '5s',
    '15',
    null,
    "max_connections = '5s' is left out: it is no valid integer value for this parameter",
  ],
  ['fsync', 'True', '15', 'True'],
  ['fsync', 'maybe', '15', null, "fsync = 'maybe' is left out: it is no valid bool value for this parameter"],
  ['synchronous_commit', 'Remote_Apply', '15', 'Remote_Apply'],
  ['wal_level', 'LOGICAL', '15', 'LOGICAL'],
  [
    'log_min_messages',
    'debug',
    '15',
    null,
    "log_min_messages = 'debug' is left out: it is no valid enum value for this parameter",
  ],
  ['random_page_cost', '1.1', '15', '1.1'],
  ['random_page_cost', '-1', '15', '0', "random_page_cost = '-1' is below the minimum, so it is set to 0"],
  ['vacuum_cost_delay', '2.5', '15', '2.5'],
  [
    'vacuum_cost_delay',
    '200ms',
    '15',
    '100',
    "vacuum_cost_delay = '200ms' is above the maximum, so it is set to 100 (unit: ms)",
  ],
  ['transaction_isolation', 'Read Committed', '15', 'Read Committed'],
  ['ssl_max_protocol_version', '', '15', ''],
  [
    'ssl_min_protocol_version',
    '',
    '15',
    null,
    "ssl_min_protocol_version = '' is left out: it is no valid enum value for this parameter",
  ],
  ['archive_command', "cp '%p' \\x", '15', "cp '%p' \\x"],
  ['pg_stat_statements.max', 'anything', '15', 'anything'],
  ['recovery_min_apply_delay', '5min', '15', '5min'],
  ['promote_trigger_file', 'x', '15', 'x'],
  [
    'promote_trigger_file',
    'x',
    '16',
    null,
    "promote_trigger_file = 'x' is left out: this PostgreSQL version has no such parameter",
  ],
  [
    'wal_keep_segments',
    '8',
    '15',
    null,
    "wal_keep_segments = '8' is left out: this PostgreSQL version has no such parameter",
  ],
  [
    'allow_in_place_tablespaces',
    'on',
    '14.4',
    null,
    "allow_in_place_tablespaces = 'on' is left out: this PostgreSQL version has no such parameter",
  ],
  ['allow_in_place_tablespaces', 'on', '14.5', 'on'],
  [
    'io_combine_limit',
    '64',
    '17',
    '32',
    "io_combine_limit = '64' is above the maximum, so it is set to 32 (unit: 8kB)",
  ],
  ['io_combine_limit', '64', '18', '64'],
  ['no_such', '1', '15', null, "no_such = '1' is left out: this PostgreSQL version has no such parameter"],
]

for (const [name, value, version, written, warning] of CASES)
  test(`2.5 on PostgreSQL ${version}, ${name} = '${value}' gets the value ${written} in postgresql.conf (null means no line)`, () => {
    const [major = 0, minor = 0] = version.split('.').map(Number)
    const trials = new Map(written === null ? [[name, 'unknown name' as const]] : [])
    const facts = { wanted: [{ name, value }], version: major * 10_000 + minor, trials, written: new Map(), live: null }
    const [verdict] = planSettings(facts)
    assert.deepEqual([verdict?.value, verdict?.warning], [written, warning ?? null])
  })

test('the parameter table has at most one rule for each combination of parameter name and PostgreSQL version', () => {
  const rules = parameterRules()
  for (const [name, ranges] of rules)
    for (const [i, one] of ranges.entries()) {
      assert.ok(one.from < one.till, name)
      for (const other of ranges.slice(i + 1))
        assert.ok(one.till <= other.from || one.from >= other.till, `${name} ${other.from}`)
    }
  assert.ok(rules.size > 330)
})
