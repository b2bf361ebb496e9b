import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { chmod, chown, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { generateConfiguration } from './generate.ts'

const noTerminal = spawnSync('script', ['--version']).status === 0 ? false : 'there is no `script` to make a terminal'

test('a generated file is readable only by its owner, whatever the mode of the old file was', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'generated-'))
  const configPath = join(folder, 'patroni.yml')
  try {
    await writeFile(configPath, 'old')
    await chmod(configPath, 0o644)
    // When root regenerates the file, it must keep the agent's user as its owner.
    const uid = process.geteuid?.() === 0 ? 65533 : process.geteuid?.()
    await chown(configPath, uid ?? -1, -1)
    process.env['PATRONI_POSTGRESQL_BIN_DIR'] ??= process.env['PGBIN'] ?? '/usr/lib/postgresql/15/bin'
    const args = { mode: 'sample', configPath, ignoreListenPort: false, print: false, dsn: null } as const
    assert.equal(await generateConfiguration(args), 0)
    assert.match(await readFile(configPath, 'utf8'), /^scope:/m)
    const found = await stat(configPath)
    assert.deepEqual([found.mode & 0o777, found.uid], [0o600, uid])
  } finally {
    await rm(folder, { recursive: true })
  }
})

test('a password is not shown while it is typed', { skip: noTerminal }, async () => {
  const program =
    'import(process.env.MODULE).then(async (m) => process.exit(await m.generateConfiguration(JSON.parse(process.env.ARGS))))'
  const child = spawn('script', ['-qec', `${process.execPath} -e "${program}"`, '/dev/null'], {
    env: {
      ...process.env,
      PGPASSWORD: '',
      MODULE: new URL('./generate.js', import.meta.url).href,
      ARGS: JSON.stringify({ mode: 'generate', configPath: null, dsn: 'host=127.0.0.1 port=1 user=joe' }),
    },
  })
  let said = ''
  child.stdout.on('data', (text: Buffer) => {
    said += text.toString()
    if (said.endsWith('for joe: ')) child.stdin.write('hunter2\r')
  })
  const code = await new Promise((resolve) => child.once('close', resolve))
  assert.match(said, /Please enter the user password for joe: \r\n.*PostgreSQL cannot be queried/)
  assert.doesNotMatch(said, /hunter2/)
  assert.equal(code, 1)
})
