import assert from 'node:assert/strict'
import { appendFile, chmod, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import type { CycleRecord } from '../ports/journal.ts'
import { CycleJournal } from './journal.ts'
import { JournalFiles } from './journal-files.ts'

const folders: string[] = []
after(() => Promise.all(folders.map((folder) => rm(folder, { recursive: true, force: true }))))

async function folder(): Promise<string> {
  const made = await mkdtemp(join(tmpdir(), 'journal-'))
  folders.push(made)
  return made
}

const warnings: string[] = []
const LOG = {
  debug: () => {},
  info: () => {},
  warning: (text: string) => void warnings.push(text),
  error: () => {},
  critical: () => {},
}
const FAR = { lsn: 1, inRecovery: true, timeline: 1 }
const ended = (rule: string, text = rule) => ({ rule, text, startedAt: 0 as Instant, endedAt: 5 as Instant })

function journal(): { journal: CycleJournal; kept: CycleRecord[]; pass: (ms: number) => void } {
  let now = 1000
  const kept: CycleRecord[] = []
  const made = new CycleJournal({
    max: 10,
    wallMs: () => now,
    keeper: { keep: (record) => void kept.push(record) },
  })
  return { journal: made, kept, pass: (ms) => void (now += ms) }
}

test('consecutive cycles with the same steps are merged into one record, even if details such as durations differ', () => {
  const { journal: j, kept, pass } = journal()
  for (const lsn of [1, 2, 3]) {
    j.record({ kind: 'asked', what: 'renew lock', detail: { answer: 'done', tookMs: lsn } })
    j.endCycle(ended('leader-with-lock'))
    pass(10)
  }
  assert.deepEqual(
    j.records().map(({ times, at, until }) => [times, at, until]),
    [[3, 1000, 1020]],
  )
  j.record({ kind: 'did', what: 'demote', detail: { mode: 'immediate' } })
  j.endCycle(ended('demoted-renewal-refused'))
  assert.equal(j.records().length, 2)
  assert.deepEqual(
    kept.map(({ rule, times }) => [rule, times]),
    [
      ['leader-with-lock', 1],
      ['leader-with-lock', 3],
      ['demoted-renewal-refused', 1],
    ],
  )
})

test('steps that are recorded between two cycles can be read at once, and are saved when the agent ends', () => {
  const { journal: j, kept } = journal()
  j.record({ kind: 'decided', what: 'stand back', detail: { rule: 'r', because: 'nofailover' } })
  assert.equal(j.records()[0]?.entries[0]?.what, 'stand back')
  j.close()
  assert.equal(kept.at(-1)?.rule, 'shutdown')
})

test('the record of an election among 300 members keeps the decisions and actions, and summarizes the answers of most members', () => {
  const { journal: j } = journal()
  for (let i = 0; i < 300; i += 1)
    j.record({ kind: 'asked', what: `status of n${i}`, detail: i === 299 ? { answer: 'unreachable' } : FAR })
  for (let i = 0; i < 300; i += 1)
    j.record({ kind: 'considered', what: `n${i}`, detail: { verdict: 'behind', lsn: i } })
  j.record({ kind: 'did', what: 'promote', detail: { outcome: 'done', timeline: 2 } })
  j.endCycle(ended('r0'))
  const entries = j.records()[0]?.entries ?? []
  assert.equal(entries.length, 104)
  assert.deepEqual(
    [...entries.slice(50, 52), ...entries.slice(102)].map(({ what, detail }) => [what, detail]),
    [
      ['status of 249 more members', { answer: 'reachable' }],
      ['status of 1 more member', { answer: 'unreachable' }],
      ['250 more members', { verdict: 'behind' }],
      ['promote', { outcome: 'done', timeline: 2 }],
    ],
  )
})

test('the record of a cycle keeps only its first 500 steps and any later actions, and the journal keeps only its newest records in memory', () => {
  const { journal: j } = journal()
  for (let i = 0; i < 600; i += 1) j.record({ kind: 'saw', what: 'store unreachable', detail: { reason: `${i}` } })
  j.record({ kind: 'did', what: 'demote', detail: { mode: 'offline' } })
  j.endCycle(ended('r0'))
  assert.deepEqual([j.records()[0]?.entries.length, j.records()[0]?.entries.at(-1)?.what], [501, 'demote'])
  for (let i = 1; i < 30; i += 1) j.endCycle(ended(`r${i}`))
  assert.equal(j.records().length, 10)
})

test('after a restart the journal appends to the records of the previous run, even if the last line of its file was cut off', async () => {
  const dir = await folder()
  const files = new JournalFiles({ dir, size: 1 << 20 }, LOG)
  const first = new CycleJournal({ max: 10, wallMs: () => 1, keeper: files })
  first.record({ kind: 'did', what: 'promote', detail: { outcome: 'promoted', timeline: 2 } })
  first.endCycle(ended('promote-with-lock'))
  await files.flush()
  await appendFile(join(dir, 'journal.jsonl'), '{"number": 2, "at"')
  const again = new JournalFiles({ dir, size: 1 << 20 }, LOG)
  const second = new CycleJournal({ max: 10, wallMs: () => 2, keeper: again, earlier: await again.read() })
  second.endCycle(ended('promote-with-lock'))
  await again.flush()
  const read = await new JournalFiles({ dir, size: 1 << 20 }, LOG).read()
  assert.deepEqual(
    read.map(({ number, rule, entries }) => [number, rule, entries.length]),
    [
      [1, 'promote-with-lock', 1],
      [2, 'promote-with-lock', 0],
    ],
  )
  assert.equal((await stat(join(dir, 'journal.jsonl'))).mode & 0o777, 0o600)
})

test('a journal neither reads nor writes a file that others can write, or a symbolic link', async () => {
  const dir = await folder()
  const elsewhere = join(await folder(), 'precious')
  const line = `${JSON.stringify({ number: 7, at: 1, tookMs: 1, rule: 'forged', text: '', entries: [], times: 1 })}\n`
  await writeFile(elsewhere, line)
  const path = join(dir, 'journal.jsonl')
  for (const plant of [() => symlink(elsewhere, path), () => writeFile(path, line).then(() => chmod(path, 0o666))]) {
    await plant()
    const files = new JournalFiles({ dir, size: 1 << 20 }, LOG)
    assert.deepEqual(await files.read(), [])
    new CycleJournal({ max: 10, wallMs: () => 1, keeper: files }).endCycle(ended('r'))
    await files.flush()
    assert.match(warnings.pop() ?? '', /kept in memory only: .* (is a symbolic link|is open to other users)/)
    assert.equal(await readFile(path, 'utf8'), line)
    await rm(path)
  }
})

test("the journal's files together never exceed the configured size, and the newest records are kept", async () => {
  const dir = await folder()
  const files = new JournalFiles({ dir, size: 64_000 }, LOG)
  const j = new CycleJournal({ max: 10, wallMs: () => 1, keeper: files })
  for (let i = 0; i < 2000; i += 1) {
    j.endCycle(ended(`r${i}`))
    if (i % 100 === 0) await files.flush()
  }
  await files.flush()
  const sizes = await Promise.all((await readdir(dir)).map(async (name) => (await stat(join(dir, name))).size))
  assert.ok(sizes.length > 1)
  assert.ok(sizes.reduce((sum, size) => sum + size, 0) <= 64_000)
  assert.equal((await files.read()).at(-1)?.rule, 'r1999')
})

test("if the journal's files cannot be written, one warning is logged and the records are kept in memory", async () => {
  const dir = await folder()
  await writeFile(join(dir, 'file'), '')
  warnings.length = 0
  const files = new JournalFiles({ dir: join(dir, 'file', 'below'), size: 1 << 20 }, LOG)
  const j = new CycleJournal({ max: 10, wallMs: () => 1, keeper: files })
  j.endCycle(ended('a'))
  j.endCycle(ended('b'))
  await files.flush()
  assert.equal(j.records().length, 2)
  assert.equal(warnings.length, 1)
  assert.match(warnings[0] ?? '', /^The journal is kept in memory only: /)
})
