import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { isFenced, killArchivePushes } from './killed-processes.ts'
import { processStat } from './process-table.ts'

const skip = spawnSync('unshare', ['--mount', 'true']).status === 0 ? false : 'needs root and mount namespaces'

test("a container's push is spared, although its data directory has the same path", { skip }, async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'matriarch-pushes-'))
  t.after(() => rmSync(dataDir, { recursive: true }))
  const start = async (mount: string, words: string) => {
    const line = `${mount} && cd "$0" && exec -a pgbackrest bash -c 'echo runs; read line' ${words}`
    const child = spawn('unshare', ['--mount', 'bash', '-c', line, dataDir])
    t.after(() => child.kill())
    await once(child.stdout, 'data')
    return processStat(Number(child.pid)) ?? assert.fail()
  }
  for (const words of ['archive-push:async "$0/pg_wal"', 'archive-push pg_wal/000000010000000000000001']) {
    // The server's own push has another mount namespace too, as after a restart of a unit with PrivateTmp.
    const pushes = [await start('true', words), await start('mount -t tmpfs other "$0"', words)]
    killArchivePushes(dataDir)
    assert.deepEqual(pushes.map(isFenced), [true, false], words)
  }
})
