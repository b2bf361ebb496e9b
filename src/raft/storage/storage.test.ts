import assert from 'node:assert/strict'
import {
  appendFileSync,
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type Entry, nodeId, type Restored, type Snapshot } from '../core/types.ts'
import { Storage } from './storage.ts'

const ID = nodeId('127.0.0.1:1#x')

function folderOf(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'raft-storage-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  return join(folder, 'data')
}

async function opened(folder: string): Promise<{ storage: Storage; restored: Restored; cutBytes: number }> {
  const result = await Storage.open(folder, ID)
  assert.equal(result.kind, 'opened', JSON.stringify(result))
  return result
}

const entry = (index: number, term = 1, command = `command ${index}`): Entry => ({
  index,
  term,
  body: { kind: 'command', command },
})
const snapshotAt = (index: number, term = 1): Snapshot => ({
  index,
  term,
  membership: { voters: [ID], learners: [] },
  data: 'state',
})
const nothing = { snapshot: null, entries: [], hardState: null } as const

async function reopened(folder: string, storage: Storage): Promise<Restored> {
  await storage.close()
  const again = await opened(folder)
  await again.storage.close()
  return again.restored
}

const logFile = (folder: string): string => {
  const [name = ''] = readdirSync(folder).filter((one) => one.startsWith('log-'))
  return join(folder, name)
}

test('votes and entries survive a restart, and a later entry replaces an earlier one with the same index', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  await storage.save({ ...nothing, entries: [entry(1), entry(2), entry(3)], hardState: { term: 1, vote: ID } })
  await storage.save({ ...nothing, entries: [entry(2, 2)], hardState: { term: 2, vote: null } })
  const restored = await reopened(folder, storage)
  assert.deepEqual(restored.entries, [entry(1), entry(2, 2)])
  assert.deepEqual(restored.hardState, { term: 2, vote: null })
})

test('a folder that other users can write to is refused, because they could erase a recorded vote', async (t) => {
  const folder = folderOf(t)
  await (await opened(folder)).storage.close()
  chmodSync(folder, 0o755)
  await (await opened(folder)).storage.close()
  chmodSync(folder, 0o777)
  const refused = await Storage.open(folder, ID)
  assert.ok(refused.kind === 'unusable')
  assert.match(refused.text, /is open to other users \(mode 0777\)/)
})

test('a member keeps the node ID with which its folder was created', async (t) => {
  const folder = folderOf(t)
  await (await opened(folder)).storage.close()
  const again = await Storage.open(folder, nodeId('127.0.0.1:1#y'))
  assert.ok(again.kind === 'opened' && again.storage.id === ID)
  await again.storage.close()
})

test('a torn write at the end of the log is discarded, wherever it was interrupted, and later entries are appended normally', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  await storage.save({ ...nothing, entries: [entry(1)], hardState: { term: 1, vote: ID } })
  const whole = readFileSync(logFile(folder)).length
  await storage.save({ ...nothing, entries: [entry(2)] })
  const { length } = readFileSync(logFile(folder))
  await storage.close()
  const bytes = readFileSync(logFile(folder))
  for (let cut = whole + 1; cut < length; cut += 7) {
    for (const filler of [0, length - cut]) {
      // Blocks that were never written leave the file at its full length, but read as zeros.
      writeFileSync(logFile(folder), Buffer.concat([bytes.subarray(0, cut), Buffer.alloc(filler)]))
      const again = await opened(folder)
      assert.deepEqual(again.restored.entries, [entry(1)])
      assert.deepEqual(again.restored.hardState, { term: 1, vote: ID })
      await again.storage.save({ ...nothing, entries: [entry(2, 5)] })
      assert.deepEqual((await reopened(folder, again.storage)).entries, [entry(1), entry(2, 5)])
    }
  }
})

/** The prototype of open files, on which a test can count or fail their calls. */
async function fileMethods(folder: string) {
  const file = await open(folder)
  await file.close()
  return Object.getPrototypeOf(file)
}

test('a batch that is retried after its next log file was created is not appended to the older file again', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  const methods = await fileMethods(folder)
  const { sync } = methods
  const failing = t.mock.method(methods, 'sync', function (this: unknown) {
    return readdirSync(folder).includes('log-2') ? Promise.reject(new Error('interrupted')) : sync.call(this)
  })
  const snapshot: Snapshot = { index: 5, term: 1, membership: { voters: [ID], learners: [] }, data: '' }
  const batch = { snapshot, entries: [entry(6)], hardState: null }
  await assert.rejects(storage.save(batch), /interrupted/)
  failing.mock.restore()
  const appends = t.mock.method(methods, 'write')
  await storage.save(batch)
  assert.equal(appends.mock.callCount(), 0)
  assert.deepEqual((await reopened(folder, storage)).entries, [entry(6)])
})

test('opening a log syncs it and its folder, because the last run may have ended before it did', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  const methods = await fileMethods(folder)
  const syncs = [t.mock.method(methods, 'datasync'), t.mock.method(methods, 'sync')]
  await reopened(folder, storage)
  assert.deepEqual(
    syncs.map(({ mock }) => mock.callCount()),
    [1, 1],
  )
})

test('damage to completely written records is not mistaken for a torn write: the storage refuses to open', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  await storage.save({ ...nothing, entries: [entry(1), entry(2)], hardState: { term: 3, vote: ID } })
  await storage.close()
  const good = readFileSync(logFile(folder))
  let refused = 0
  for (let at = 8; at < good.length; at += 5) {
    const bad = Buffer.from(good)
    bad[at] = (bad[at] ?? 0) ^ 0x10
    writeFileSync(logFile(folder), bad)
    const result = await Storage.open(folder, ID)
    if (result.kind === 'unusable') {
      refused += 1
      assert.match(result.text, /damaged at byte .* move the directory away/)
    } else await result.storage.close()
    // A few kinds of damage are not refused: a length in the last record that points beyond the file looks like a torn write.
    writeFileSync(logFile(folder), good)
  }
  assert.ok(refused >= good.length / 5 - 3, `${refused}`)
})

test('a compaction starts a new log file, which has only the entries after the snapshot', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  await storage.save({ ...nothing, entries: [1, 2, 3, 4].map((i) => entry(i)), hardState: { term: 1, vote: ID } })
  await storage.compact(snapshotAt(3), [entry(2), entry(3), entry(4)])
  await storage.save({ ...nothing, entries: [entry(5)] })
  assert.deepEqual(readdirSync(folder).sort(), ['log-2', 'snapshot-3'])
  const restored = await reopened(folder, storage)
  assert.deepEqual(restored, {
    id: ID,
    hardState: { term: 1, vote: ID },
    snapshot: snapshotAt(3),
    entries: [entry(4), entry(5)],
  })
})

test('a snapshot from the leader replaces a log that conflicts with it', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  await storage.save({ ...nothing, entries: [1, 2, 3, 4].map((i) => entry(i)), hardState: { term: 1, vote: null } })
  await storage.save({ snapshot: snapshotAt(3, 2), entries: [], hardState: { term: 2, vote: null } })
  const restored = await reopened(folder, storage)
  assert.deepEqual(restored.entries, [])
  assert.equal(restored.snapshot?.term, 2)
  assert.equal(restored.hardState.term, 2)
})

test('no entry or vote is lost if the process is killed between writing a snapshot and switching to the new log file', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  await storage.save({ ...nothing, entries: [1, 2, 3].map((i) => entry(i)), hardState: { term: 1, vote: ID } })
  const before = readFileSync(logFile(folder))
  await storage.compact(snapshotAt(2), [entry(3)])
  await storage.close()
  // In the first case the old log exists beside an unfinished new one, and in the second both logs are complete.
  const fresh = readFileSync(join(folder, 'log-2'))
  rmSync(join(folder, 'log-2'))
  writeFileSync(join(folder, 'log-1'), before)
  writeFileSync(join(folder, 'log-2.new'), fresh.subarray(0, 20))
  const first = await opened(folder)
  assert.deepEqual(first.restored.entries, [entry(3)])
  await first.storage.close()
  writeFileSync(join(folder, 'log-2'), fresh)
  const second = await opened(folder)
  assert.deepEqual(second.restored.entries, [entry(3)])
  assert.deepEqual(second.restored.hardState, { term: 1, vote: ID })
  await second.storage.close()
})

test('a missing or damaged snapshot is reported, and not ignored', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  await storage.save({ ...nothing, entries: [1, 2, 3].map((i) => entry(i)), hardState: { term: 1, vote: ID } })
  await storage.compact(snapshotAt(2), [entry(3)])
  await storage.close()
  truncateSync(join(folder, 'snapshot-2'), 20)
  assert.match(JSON.stringify(await Storage.open(folder, ID)), /snapshot-2 is damaged/)
  rmSync(join(folder, 'snapshot-2'))
  assert.match(JSON.stringify(await Storage.open(folder, ID)), /snapshot of entry 2 is missing/)
})

test('garbage at the end of the log file makes the storage unusable', async (t) => {
  const folder = folderOf(t)
  const { storage } = await opened(folder)
  await storage.close()
  appendFileSync(logFile(folder), 'not a record of ours, and long enough to be one')
  assert.equal((await Storage.open(folder, ID)).kind, 'unusable')
})
