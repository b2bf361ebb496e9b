import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Config } from '../../../config/types.ts'
import type { SqlRow } from '../../connection/sql.ts'
import type { Commands } from '../../tools/command-runner.ts'
import { askPendingRestart } from './live-settings.ts'

const OWN = '/data/postgresql.conf'
const DEBIAN = '/etc/postgresql/15/main/postgresql.conf'

const row = (name: string, setting: string, more: SqlRow = {}): SqlRow => ({
  name,
  setting,
  shown: setting,
  unit: null,
  vartype: 'string',
  flag: 'false',
  ...more,
})
const BUFFERS = row('shared_buffers', '1024', { shown: '8MB', unit: '8kB', vartype: 'integer', flag: 'true' })

for (const { title, rows, answer, expected } of [
  {
    title: "a server that reads the agent's postgresql.conf has no pending restart",
    rows: [row('config_file', OWN)],
    expected: {},
  },
  {
    title:
      "an adopted server that reads another postgresql.conf than the agent's has a pending restart for config_file",
    rows: [row('config_file', DEBIAN)],
    expected: { config_file: { old_value: DEBIAN, new_value: OWN } },
  },
  { title: 'the pending restart of a server that does not answer is unknown', rows: null, expected: null },
  {
    title: 'the program postgres is asked for the next value of a parameter that is flagged pending_restart',
    rows: [BUFFERS],
    answer: { code: 0, stdout: '2048\n' },
    expected: { shared_buffers: { old_value: '8MB', new_value: '16MB' } },
  },
  {
    title: 'a pending_restart flag is ignored if the files have the running value again',
    rows: [BUFFERS],
    answer: { code: 0, stdout: '1024\n' },
    expected: {},
  },
  {
    title: 'the new value of a pending restart is shown as a question mark if the program postgres fails to report it',
    rows: [BUFFERS],
    answer: { code: 1, stdout: '' },
    expected: { shared_buffers: { old_value: '8MB', new_value: '?' } },
  },
])
  test(title, async () => {
    const sql = { rows: async () => rows, serverVersion: 150018 }
    const commands = { tool: async () => answer ?? assert.fail('no program is needed') } as unknown as Commands
    const config = { postgresql: { configDir: '/data', configBaseName: 'postgresql' } } as unknown as Config
    assert.deepEqual(await askPendingRestart(sql, config, new Map(), commands, new AbortController().signal), expected)
  })
