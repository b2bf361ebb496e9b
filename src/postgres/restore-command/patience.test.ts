import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ArchiveSkipState, INITIAL_SKIP_STATE, nextSkipState, type RestoreSample, SKIP_MS } from './patience.ts'

const HANGS: RestoreSample = {
  elapsedMs: 100,
  need: 'nothing',
  timeoutMs: 3000,
  isCalling: true,
  hasDelivered: false,
  hasReplayed: false,
  isStreaming: false,
  isPromoting: false,
}

type Changes = Partial<RestoreSample> | ((ms: number) => Partial<RestoreSample>)

/**
 * Feeds a sample of a hanging `restore_command`, modified by `changes`, every 100 ms until the standby begins or ends skipping the archive.
 * @returns the time that this took (`null`: more than ten minutes), and the state at that moment
 */
function nextTurn(from: ArchiveSkipState, changes: Changes): readonly [ms: number | null, ArchiveSkipState] {
  let state = from
  for (let ms = 100; ms <= 600_000; ms += 100) {
    state = nextSkipState(state, { ...HANGS, ...(typeof changes === 'function' ? changes(ms) : changes) })
    if ((state.skip === null) !== (from.skip === null)) return [ms, state]
  }
  return [null, state]
}

const skipsAfter = (changes: Changes): number | null => nextTurn(INITIAL_SKIP_STATE, changes)[0]
const [, SKIPPING] = nextTurn(INITIAL_SKIP_STATE, {})

test('a hanging restore_command makes the standby skip the archive after the timeout, after ten times as long if it lacks WAL, and never if the archive is its only source', () => {
  assert.equal(skipsAfter({}), 3000)
  assert.equal(skipsAfter({ need: 'beside a leader' }), 3000)
  assert.equal(skipsAfter({ need: 'missing WAL' }), 30_000)
  assert.equal(skipsAfter({ need: 'only source' }), null)
  assert.equal(skipsAfter({ timeoutMs: 0 }), null)
})

test('the durations of slowly failing restore_command calls add up towards the timeout, unless there are long gaps between them or one delivers WAL', () => {
  assert.equal(
    skipsAfter((ms) => ({ isCalling: ms % 1000 !== 0 })),
    3300,
  )
  assert.equal(
    skipsAfter((ms) => ({ isCalling: ms % 5000 < 2000 })),
    null,
  )
  assert.equal(
    skipsAfter((ms) => ({ hasDelivered: ms % 2500 === 0 })),
    null,
  )
})

test('a standby stops skipping the archive after a fixed time, but not during a promotion or while it replays local WAL', () => {
  assert.equal(nextTurn(SKIPPING, {})[0], SKIP_MS)
  assert.equal(nextTurn(SKIPPING, { hasReplayed: true, isStreaming: true })[0], SKIP_MS)
  assert.equal(nextTurn(SKIPPING, { hasReplayed: true })[0], null)
  assert.equal(nextTurn(SKIPPING, { isPromoting: true })[0], null)
})

test('a standby stops skipping the archive at once when the archive may have commits that the standby lacks', () => {
  assert.equal(nextTurn(SKIPPING, { need: 'missing WAL', isPromoting: true })[0], 100)
  assert.equal(nextTurn(SKIPPING, { need: 'only source' })[0], 100)
})

test('a standby that cannot stream from its leader doubles the time limit of restore_command after each skip of the archive', () => {
  const limits = (changes: Partial<RestoreSample>): readonly (number | null)[] => {
    let state = INITIAL_SKIP_STATE
    return [1, 2, 3].map(() => {
      const [ms, skipping] = nextTurn(state, changes)
      state = nextTurn(skipping, changes)[1]
      return ms
    })
  }
  assert.deepEqual(limits({ need: 'beside a leader' }), [3000, 6000, 12_000])
  assert.deepEqual(limits({ need: 'beside a leader', isStreaming: true }), [3000, 3000, 3000])
  assert.deepEqual(limits({ need: 'nothing' }), [3000, 3000, 3000])
})
