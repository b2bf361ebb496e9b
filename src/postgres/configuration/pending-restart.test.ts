import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Config } from '../../config/types.ts'
import type { SqlSessions } from '../connection/sql-sessions.ts'
import type { Commands } from '../tools/command-runner.ts'
import { askPendingRestart } from './pending-restart.ts'

const OWN = '/data/postgresql.conf'
const DEBIAN = '/etc/postgresql/15/main/postgresql.conf'

for (const { title, file, expected } of [
  { title: 'a server that reads our file waits for nothing', file: OWN, expected: {} },
  {
    title: 'an adopted server that reads files of its own waits for a restart',
    file: DEBIAN,
    expected: { config_file: { old_value: DEBIAN, new_value: OWN } },
  },
])
  test(title, async () => {
    const rows = async (text: string) => (text.includes('config_file') ? [{ file }] : [])
    const tool = (): never => assert.fail('no program is needed')
    const sql = { rows } as unknown as SqlSessions
    const commands = { tool } as unknown as Commands
    const config = { postgresql: { configDir: '/data', configBaseName: 'postgresql' } } as unknown as Config
    assert.deepEqual(await askPendingRestart(sql, config, new Map(), commands, new AbortController().signal), expected)
  })
