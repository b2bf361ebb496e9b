import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { systemClock } from '../../system/clock.ts'
import { Commands } from '../tools/command-runner.ts'
import { probeConnection, probeDisk, probePostmaster } from './probes.ts'

const directory = mkdtempSync(join(tmpdir(), 'matriarch-probes-'))
after(() => rmSync(directory, { recursive: true }))
const NEVER = new AbortController().signal

test('the disk probe writes into the data directory and the WAL directory, and cannot run where one is missing', async () => {
  const commands = new Commands(() => assert.fail('it needs no configuration'), systemClock)
  assert.match(JSON.stringify(await probeDisk(commands, directory, NEVER)), /unavailable.*No such file/)
  mkdirSync(join(directory, 'pg_wal'))
  assert.deepEqual(await probeDisk(commands, directory, NEVER), { kind: 'passed' })
  for (const place of ['', 'pg_wal'])
    assert.equal(statSync(join(directory, place, 'pgsql_tmp.matriarch_probe')).size, 4096)
})

test('the disk probe fails on an I/O error or a read-only file system, and counts as unavailable on a full disk, missing permissions or a missing dd', async () => {
  for (const [reason, kind] of [
    ["dd: fsync failed for 'x': Input/output error", 'failed'],
    ["dd: failed to open 'x': Read-only file system", 'failed'],
    ["dd: error writing 'x': No space left on device", 'unavailable'],
    ["dd: failed to open 'x': Permission denied", 'unavailable'],
    ['spawn dd ENOENT', 'unavailable'],
  ]) {
    const run = async () => ({ code: 1, stdout: '', stderr: `${reason}\n1+0 records in`, failure: null })
    assert.deepEqual(await probeDisk({ run }, directory, NEVER), { kind, reason })
  }
})

test('a test connection that has failed for lack of time stays open, and its late answer is reported', async (t) => {
  const server = createServer({ allowHalfOpen: true }).listen(join(directory, '.s.PGSQL.2'))
  t.after(() => server.close())
  await once(server, 'listening')
  const accepted = once(server, 'connection') as Promise<[Socket]>
  const late = new AbortController()
  const outcome = await probeConnection(systemClock, { host: directory, port: '2' }, NEVER, () => late.abort())
  assert.deepEqual([outcome.kind, late.signal.aborted], ['failed', false])
  const [socket] = await accepted
  socket.resume().end()
  await once(late.signal, 'abort', { signal: AbortSignal.timeout(30_000) })
})

test('the connection probe tells a missing socket, a silent server and one that answers apart', async (t) => {
  const address = { host: directory, port: '1' }
  assert.equal((await probePostmaster(address, NEVER)).kind, 'unavailable')
  const server = createServer({ allowHalfOpen: true }).listen(join(directory, '.s.PGSQL.1'))
  t.after(() => server.close())
  await once(server, 'listening')
  const accepted = once(server, 'connection') as Promise<[Socket]>
  assert.equal((await probePostmaster(address, AbortSignal.timeout(100))).kind, 'failed')
  const [silent] = await accepted
  silent.destroy()
  server.on('connection', (socket) => socket.resume().end())
  assert.equal((await probePostmaster(address, NEVER)).kind, 'passed')
})
