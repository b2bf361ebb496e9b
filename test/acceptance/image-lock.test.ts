import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { giveTo, serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'

const LIMIT_MS = 60_000

for (const lock of ['.container.lock', '.data.lock']) {
  test(`the image's entry point changes no data while another container holds ${lock}`, async (t) => {
    const user = serverUser()
    const folder = mkdtempSync(join(tmpdir(), 'matriarch-image-lock-'))
    t.after(() => rmSync(folder, { recursive: true }))
    const [script, root] = [join(folder, 'run-member'), join(folder, 'pgroot')]
    const data = join(root, 'data')
    copyFileSync('packaging/image/run-member', script)
    mkdirSync(data, { recursive: true })
    writeFileSync(join(data, 'PG_VERSION'), '17\n')
    // The first thing that the entry point does to the data is to correct this mode.
    chmodSync(data, 0o770)
    for (const path of [folder, root, data]) giveTo(user, path)
    const mode = (): number => statSync(data).mode & 0o777
    const as = { cwd: folder, ...(user ? { uid: user.uid, gid: user.gid } : {}) }

    const holder = spawn('flock', ['-s', join(root, lock), 'sh', '-c', 'echo held; cat'], as)
    t.after(() => holder.stdin.end())
    await once(holder.stdout, 'data')
    // Outside the container image the entry point fails in the end, but only after the steps that this test checks.
    const entry = spawn('bash', [script], {
      ...as,
      env: { PATH: process.env['PATH'], PGROOT: root, PGDATA: data, RW_DIR: folder },
    })
    const ended = once(entry, 'close')
    let said = ''
    entry.stderr.on('data', (chunk: Buffer) => (said += chunk.toString()))
    await until('it says something', LIMIT_MS, async () => said.includes('\n'))
    assert.ok(said.includes(`waiting for ${join(root, lock)}: another container still uses this volume`), said)
    assert.equal(mode(), 0o770)

    holder.stdin.end()
    await ended
    assert.equal(mode(), 0o700)
  })
}
