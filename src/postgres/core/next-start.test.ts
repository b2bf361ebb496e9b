import assert from 'node:assert/strict'
import { test } from 'node:test'
import { changesAtNextStart } from './next-start.ts'

const FILES = undefined
const [FLAGGED, UNFLAGGED] = [true, false]

for (const [title, name, vartype, setting, isFlagged, passed, expected] of [
  ['a flagged parameter gets its value from the files', 'huge_pages', 'enum', 'try', FLAGGED, FILES, [null]],
  ['an unflagged parameter stays', 'huge_pages', 'enum', 'try', UNFLAGGED, FILES, []],
  ['a recovery setting is left to the cycle', 'primary_conninfo', 'string', '', FLAGGED, FILES, []],
  ['hot_standby is left to the start', 'hot_standby', 'bool', 'off', FLAGGED, 'on', []],
  ['the command line overrules a flag', 'max_connections', 'integer', '100', FLAGGED, '100', []],
  ['the command line needs no flag', 'max_connections', 'integer', '100', UNFLAGGED, '120', ['120']],
  ['a value that is not chosen yet changes nothing', 'max_connections', 'integer', '100', FLAGGED, null, []],
  ['another spelling changes nothing', 'wal_log_hints', 'bool', 'on', UNFLAGGED, 'True', []],
  ["a boolean has the server's spelling", 'wal_log_hints', 'bool', 'off', FLAGGED, 'True', ['on']],
  ['a cluster name that the server cleans stays', 'cluster_name', 'string', 'z??rich', UNFLAGGED, 'zürich', []],
] as const)
  test(title, () => {
    const running = [{ name, vartype, setting, shown: setting, unit: null, isFlagged }]
    const commandLine = new Map(passed === FILES ? [] : [[name, passed]])
    assert.deepEqual(
      changesAtNextStart({ running, commandLine, version: 150018 }).map(({ next }) => next),
      expected,
    )
  })
