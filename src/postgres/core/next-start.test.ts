import assert from 'node:assert/strict'
import { test } from 'node:test'
import { changesAtNextStart } from './next-start.ts'

const FILES = undefined
const [FLAGGED, UNFLAGGED] = [true, false]

for (const [title, name, vartype, setting, isFlagged, passed, expected] of [
  [
    'a parameter that is flagged pending_restart gets its next value from the files',
    'huge_pages',
    'enum',
    'try',
    FLAGGED,
    FILES,
    [null],
  ],
  [
    'a parameter that is not flagged pending_restart needs no restart',
    'huge_pages',
    'enum',
    'try',
    UNFLAGGED,
    FILES,
    [],
  ],
  [
    'a recovery setting is not listed as a pending restart, because the HA cycle restarts the server for it',
    'primary_conninfo',
    'string',
    '',
    FLAGGED,
    FILES,
    [],
  ],
  [
    'hot_standby is not listed as a pending restart, because the agent chooses its value at each start',
    'hot_standby',
    'bool',
    'off',
    FLAGGED,
    'on',
    [],
  ],
  [
    'an unchanged value on the command line needs no restart, although it is flagged pending_restart',
    'max_connections',
    'integer',
    '100',
    FLAGGED,
    '100',
    [],
  ],
  [
    'a changed value on the command line needs a restart, although it is not flagged pending_restart',
    'max_connections',
    'integer',
    '100',
    UNFLAGGED,
    '120',
    ['120'],
  ],
  [
    'a command-line value that the agent has not chosen yet needs no restart',
    'max_connections',
    'integer',
    '100',
    FLAGGED,
    null,
    [],
  ],
  [
    'a command-line value that is only spelled differently, True for on, needs no restart',
    'wal_log_hints',
    'bool',
    'on',
    UNFLAGGED,
    'True',
    [],
  ],
  [
    'the next value of a boolean is shown as PostgreSQL spells it, on for True',
    'wal_log_hints',
    'bool',
    'off',
    FLAGGED,
    'True',
    ['on'],
  ],
  [
    'a cluster name whose non-ASCII characters the server has replaced needs no restart',
    'cluster_name',
    'string',
    'z??rich',
    UNFLAGGED,
    'zürich',
    [],
  ],
] as const)
  test(title, () => {
    const running = [{ name, vartype, setting, shown: setting, unit: null, isFlagged }]
    const commandLine = new Map(passed === FILES ? [] : [[name, passed]])
    assert.deepEqual(
      changesAtNextStart({ running, commandLine, version: 150018 }).map(({ next }) => next),
      expected,
    )
  })
