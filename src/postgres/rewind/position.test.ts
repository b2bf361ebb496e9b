import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Lsn, parseLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Context } from '../context.ts'
import { parseControlData } from '../control-data.ts'
import { stoppedPosition } from '../core/stopped-position.ts'
import type { RunOptions } from '../tools/command-runner.ts'
import { expandWalCommand } from '../wal/archive.ts'
import { missingSegment } from './pg-rewind.ts'
import { shutdownCheckpointEnd } from './position.ts'

const at = (text: string): Lsn => parseLsn(text) as Lsn

function control(state: string, minimum = '0/0', minimumTimeline = '0') {
  return parseControlData(
    [
      `Database cluster state:               ${state}`,
      'Latest checkpoint location:           0/5000028',
      "Latest checkpoint's TimeLineID:       3",
      `Minimum recovery ending location:     ${minimum}`,
      `Min recovery ending loc's timeline:   ${minimumTimeline}`,
    ].join('\n'),
  )
}

const CHECKPOINT = { timeline: 3, lsn: at('0/5000028'), inRecovery: false }

test('the WAL position of a stopped server comes from its control file', () => {
  assert.deepEqual(stoppedPosition(control('shut down')), CHECKPOINT)
  for (const state of ['shut down in recovery', 'in archive recovery']) {
    assert.deepEqual(stoppedPosition(control(state, '0/6000000', '2')), {
      timeline: 2,
      lsn: at('0/6000000'),
      inRecovery: true,
    })
    assert.deepEqual(stoppedPosition(control(state)), CHECKPOINT, 'a crashed primary has no minimum')
  }
  for (const state of ['in production', 'shutting down', 'in crash recovery', 'starting up'])
    assert.equal(stoppedPosition(control(state, '0/6000000', '2')), null, state)
  assert.equal(stoppedPosition(null), null)
})

const RECORD =
  'rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/05000028, prev 0/04FFFFF0, desc: CHECKPOINT_SHUTDOWN redo 0/5000028; shutdown\n'

const ENDS: readonly (readonly [string, string, string, string])[] = [
  [
    'read from the output of pg_waldump 15',
    RECORD,
    'pg_waldump: error: error in WAL record at 0/5000028: invalid record length at 0/50000A0: wanted 24, got 0\n',
    '0/50000A0',
  ],
  [
    'read from the output of pg_waldump 16',
    RECORD,
    'pg_waldump: error: error in WAL record at 0/5000028: invalid record length at 0/50000A0: expected at least 24, got 0\n',
    '0/50000A0',
  ],
  [
    'read from the output of pg_waldump 19',
    RECORD,
    'pg_waldump: error: error in WAL record at 0/05000028: invalid record length at 0/050000A0: expected\n',
    '0/50000A0',
  ],
  ['unknown if pg_waldump shows another record after it', RECORD + RECORD, '', '0/0'],
  [
    'unknown if the error of pg_waldump is about another record',
    RECORD,
    'error in WAL record at 0/5000029: invalid record length at 0/50000A0: wanted',
    '0/0',
  ],
  ['unknown if pg_waldump cannot find its file', RECORD, 'pg_waldump: error: could not find file', '0/0'],
  ['unknown if pg_waldump prints nothing', '', '', '0/0'],
]

for (const [name, stdout, stderr, expected] of ENDS)
  test(`the end LSN of the shutdown checkpoint is ${name}`, async () => {
    const tool = async (_name: string, _args: readonly string[], { onOutputLine }: RunOptions) => {
      for (const line of stdout.split('\n')) onOutputLine?.(line)
      return { stderr }
    }
    const parts = { commands: { tool }, log: { error: () => {} } } as unknown as Context
    const dataDirectory = { path: '/d', controlData: async () => control('shut down') }
    const position = { timeline: timeline(3), lsn: at('0/5000028') }
    const end = await shutdownCheckpointEnd(parts, dataDirectory, position, new AbortController().signal)
    assert.equal(end, expected === '0/0' ? ZERO_LSN : at(expected))
  })

test('6.5 the name of a missing WAL segment is parsed from the error message of pg_rewind', () => {
  const segment = '00000001000000000000001F'
  const stderr = `pg_rewind: error: could not open file "/pgdata/pg_wal/${segment}": No such file or directory\n`
  assert.equal(missingSegment({ stderr }), segment)
  assert.equal(missingSegment({ stderr: 'could not open file "/pgdata/base/1": x' }), null)
})

test('6.4 %p, %f, %r and %% are substituted in archive and restore commands, and an unknown placeholder stays', () => {
  assert.equal(
    expandWalCommand('cp %p /a/%f %r %% %x', '/d/pg_wal', '000000010000000000000003'),
    'cp /d/pg_wal/000000010000000000000003 /a/000000010000000000000003 000000010000000000000001 % %x',
  )
})
