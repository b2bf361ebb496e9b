import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { type Idleness, isHung, nextIdleness } from './hung-recovery.ts'

const STARTUP = { pid: 7, state: 'S', cpuMs: 30 }
const CHECKPOINTER = { pid: 9, state: 'S', cpuMs: 0 }

/** Whether crash recovery counts as hung after these observations of the checkpointer, which are 5 s apart. The startup process sleeps throughout. */
function hangs(...looks: readonly (typeof CHECKPOINTER | null)[]): boolean {
  const at = (i: number): Instant => (i * 5000) as Instant
  let idleness: Idleness | null = null
  for (const [i, checkpointer] of looks.entries()) idleness = nextIdleness(idleness, [STARTUP, checkpointer], at(i))
  return isHung(idleness, at(looks.length - 1))
}

test('crash recovery counts as hung once the startup process and the checkpointer have both slept for ten seconds', () => {
  assert.equal(hangs(CHECKPOINTER, CHECKPOINTER), false)
  assert.equal(hangs(CHECKPOINTER, CHECKPOINTER, CHECKPOINTER), true)
})

test('crash recovery does not count as hung if the checkpointer works, waits for its disk, is suspended, is new or is missing', () => {
  for (const change of [{ cpuMs: 10 }, { state: 'D' }, { state: 'R' }, { state: 'T' }, { pid: 10 }, null]) {
    const other = change && { ...CHECKPOINTER, ...change }
    assert.equal(hangs(CHECKPOINTER, CHECKPOINTER, other), false, JSON.stringify(change))
    assert.equal(hangs(CHECKPOINTER, other, CHECKPOINTER), false, JSON.stringify(change))
  }
})
