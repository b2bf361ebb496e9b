import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judgePostmaster, type PostmasterFile, parsePostmasterFile, type Suspect } from './postmaster-file.ts'

const FILE: PostmasterFile = {
  pid: 42,
  dataDir: '/pgdata',
  startedAt: 1_000_000,
  port: '5432',
  socketDirectory: '/tmp',
  listenAddress: '*',
  status: 'ready',
}
const EXPECTED = { agentPid: 7, agentParent: 1, binaryName: 'postgres', dataDir: '/pgdata' }
const SUSPECT: Suspect = {
  pid: 42,
  parent: 1,
  startedAt: 5_000_000,
  executable: '/usr/lib/postgresql/15/bin/postgres',
  workingDirectory: '/pgdata',
}

const CASES: readonly (readonly [string, Partial<Suspect>, string])[] = [
  [
    'the start time matches, but neither the binary nor the directory',
    { startedAt: 1_000_001, executable: '/bin/sh', workingDirectory: '/' },
    'foreign',
  ],
  [
    'the start time matches, and nothing else can be read',
    { startedAt: 1_000_001, executable: null, workingDirectory: null },
    'ours',
  ],
  [
    'the start time and the binary match, and the directory has another path',
    { startedAt: 1_000_001, workingDirectory: '/mnt/pgdata' },
    'ours',
  ],
  [
    'the start time and the directory match, but not the binary',
    { startedAt: 1_000_002.5, executable: '/bin/sh' },
    'ours',
  ],
  [
    'the directory matches, but the start time is 3 s off and the binary is another',
    { startedAt: 1_000_003, executable: '/bin/sh' },
    'foreign',
  ],
  ['the binary and the directory match, but not the start time', {}, 'ours'],
  ['the directory matches and the binary has its old name, postmaster', { executable: '/opt/postmaster' }, 'ours'],
  ['the binary matches, but neither the directory nor the start time', { workingDirectory: '/other' }, 'foreign'],
  [
    'the binary matches, the start time does not, and the directory cannot be read',
    { workingDirectory: null },
    'unsure',
  ],
  ['the directory matches, the start time does not, and the binary cannot be read', { executable: null }, 'foreign'],
  ['it is the agent itself, although the start time matches', { pid: 7, startedAt: 1_000_000 }, 'foreign'],
  ["it is the agent's parent, although the start time matches", { pid: 1, startedAt: 1_000_000 }, 'foreign'],
  ['it is a child of the agent, although the start time matches', { parent: 7, startedAt: 1_000_000 }, 'foreign'],
]

for (const [title, change, verdict] of CASES)
  test(`the verdict on whether the process named in postmaster.pid is this member's postmaster is '${verdict}' if ${title}`, () => {
    assert.equal(judgePostmaster(FILE, { ...SUSPECT, ...change }, EXPECTED), verdict)
  })

test('postmaster.pid is parsed into PID, data directory, start time, port, socket directory, listen address and status', () => {
  const text = '42\n/pgdata\n1000000\n5432\n/tmp\n*\n  12345678    98307\nready   \n'
  assert.deepEqual(parsePostmasterFile(text), FILE)
})

test('the negative PID of a single-user backend is parsed, and a postmaster.pid with an empty or zero PID is parsed as null', () => {
  assert.equal(parsePostmasterFile('-42\n/pgdata\n')?.pid, -42)
  for (const text of ['', '0\n', 'x\n', '\n42\n']) assert.equal(parsePostmasterFile(text), null)
})
