import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import type { Config } from '../../config/types.ts'
import type { Log } from '../../ports/log.ts'
import type { Commands } from '../tools/command-runner.ts'
import { runInitdb } from './initdb.ts'

const CONFIG = {
  postgresql: {
    dataDir: '/pgdata',
    pgpass: '/pgpass',
    parameters: {},
    superuser: { username: 'postgres', password: 'hunter2' },
  },
  bootstrap: null,
} as unknown as Config

test('if initdb fails while it sets the password, the log has the cause but not the statement', async () => {
  for (const version of ['13.20', '17.4']) {
    const logged: string[] = []
    const tool: Commands['tool'] = async (name, args, { onErrorLine }) => {
      if (name === 'postgres') return { code: 0, stdout: `postgres (PostgreSQL) ${version}`, stderr: '', failure: null }
      const password = await readFile(args.join('\n').match(/^--pwfile=(.*)/m)?.[1] ?? '', 'utf8')
      const lines = [
        'FATAL:  out of memory',
        `STATEMENT:  ALTER USER "postgres" WITH PASSWORD E'${password}';`,
        'child process exited with exit code 1',
      ]
      logged.push(...lines.filter((line) => !onErrorLine?.(line)))
      return { code: 1, stdout: '', stderr: '', failure: null }
    }
    const log = { error: (text: string) => void logged.push(text) } as Log
    await runInitdb(CONFIG, { tool } as Commands, log, new AbortController().signal)
    assert.deepEqual(logged, [
      'FATAL:  out of memory',
      'child process exited with exit code 1',
      'initdb failed: FATAL: out of memory',
    ])
  }
})
