import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { parseWalRecord } from '../../pg-tools/wal-record.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import type { Commands, RunOptions } from '../tools/command-runner.ts'
import { shutdownPositions } from './waldump.ts'

const CHECKPOINT =
  'rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/03000028, prev 0/020001A8, desc: CHECKPOINT_SHUTDOWN redo 0/3000028; tli 1; prev tli 1; fpw true; oldest running xid 0; shutdown'
const SWITCH =
  'rmgr: XLOG        len (rec/tot):     24/    24, tx:          0, lsn: 0/020001A8, prev 0/02000170, desc: SWITCH '
const COMMIT =
  'rmgr: Transaction len (rec/tot):     34/    34, tx:        735, lsn: 0/020001A8, prev 0/02000170, desc: COMMIT 2025-11-21'

const CONTROL = {
  clusterState: 'shut down',
  checkpointLsn: 0x3000028 as Lsn,
  checkpointTimeline: timeline(1),
} as ControlData

function waldump(records: Readonly<Record<string, string>>): Commands {
  const tool = async (_name: string, args: readonly string[], { onOutputLine }: RunOptions) => {
    onOutputLine?.(records[args[args.indexOf('-s') + 1] as string] ?? '')
    return { code: 0, stdout: '', stderr: '', failure: null }
  }
  return { tool } as unknown as Commands
}

const positions = (records: Readonly<Record<string, string>>, control: ControlData | null = CONTROL) =>
  shutdownPositions(waldump(records), '/d', control, new AbortController().signal)

test('if a segment switch precedes the shutdown checkpoint, the position that a stopped primary publishes (`previous`) is the LSN of the switch record', async () => {
  assert.deepEqual(await positions({ '0/3000028': CHECKPOINT, '0/20001A8': SWITCH }), {
    checkpoint: 0x3000028,
    previous: 0x20001a8,
  })
})

test('if no segment switch precedes the shutdown checkpoint, the position that a stopped primary publishes (`previous`) is the LSN of the checkpoint itself', async () => {
  for (const before of [COMMIT, ''])
    assert.deepEqual(await positions({ '0/3000028': CHECKPOINT, '0/20001A8': before }), {
      checkpoint: 0x3000028,
      previous: 0x3000028,
    })
})

test('if the shutdown checkpoint is in the middle of a segment, its LSN is taken from the control file without running pg_waldump', async () => {
  const checkpoint = 0x3000100 as Lsn
  assert.deepEqual(await positions({}, { ...CONTROL, checkpointLsn: checkpoint }), { checkpoint, previous: checkpoint })
})

test('no LSN of a shutdown checkpoint is returned if the server was not shut down as a primary, or if the WAL has no such record where the control file points', async () => {
  const all = { '0/3000028': CHECKPOINT }
  assert.equal(await positions(all, null), null)
  assert.equal(await positions(all, { ...CONTROL, clusterState: 'shut down in recovery' }), null)
  assert.equal(await positions({ '0/3000028': COMMIT }), null)
  assert.equal(await positions({}), null)
})

test('a line of pg_waldump is parsed as a record, and any other text is not', () => {
  assert.deepEqual(parseWalRecord(SWITCH), {
    resourceManager: 'XLOG',
    lsn: 0x20001a8,
    previous: 0x2000170,
    bytes: 24,
    xid: 0,
    description: 'SWITCH',
  })
  assert.equal(parseWalRecord('pg_waldump: error: could not find a valid record'), null)
})
