import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { WalAge } from './wal-age.ts'

const STREAMING = {
  inRecovery: true,
  receivedLsn: lsn(100),
  replayedLsn: lsn(100),
  walReceiver: { status: 'streaming' },
}
const replicaSeen = (changes: Partial<Observation> = {}) => ({ ...STREAMING, ...changes }) as Observation
const primarySeen = () => replicaSeen({ inRecovery: false, walReceiver: null })
const CUT_OFF = replicaSeen({ walReceiver: null })

/** Returns the WAL age (the time since the standby last got WAL) after each of these observations, which are ten seconds apart. */
function ages(...all: readonly Observation[]): (number | undefined)[] {
  const age = new WalAge()
  return all.map((one, i) => age.annotate({ ...one, at: (i * 10_000) as Instant }).withoutWalMs)
}

test("a standby's WAL age is 0 while it streams, even from an idle primary, and counts from when the streaming ended", () => {
  assert.deepEqual(ages(replicaSeen(), replicaSeen(), CUT_OFF, CUT_OFF, replicaSeen()), [0, 0, 10_000, 20_000, 0])
})

test('new WAL from the archive resets the WAL age, and a restart that replays old WAL does not', () => {
  const at = (position: number) => ({ ...CUT_OFF, receivedLsn: lsn(0), replayedLsn: lsn(position) })
  assert.deepEqual(ages(at(5), at(5), at(9), at(3), at(9)), [0, 10_000, 0, 10_000, 20_000])
})

test('the WAL age of a demoted primary starts at 0, and a standby that waits for its replay delay has no WAL age', () => {
  assert.deepEqual(ages(CUT_OFF, primarySeen(), CUT_OFF), [0, undefined, 0])
  assert.deepEqual(ages(CUT_OFF, { ...CUT_OFF, replayDelayed: true }, CUT_OFF), [0, undefined, 0])
})
