import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Rng } from '../simulation/engine/random.ts'
import type { Machine } from './machine.ts'
import {
  DESTROYING,
  FAULT_NAMES,
  FAULTS,
  type FaultName,
  hostsHit,
  permittedFaults,
  planFaults,
  planRound,
  QUICK_START_FAULTS,
} from './plan.ts'

const HOUR_MS = 3_600_000
const plan = (seed: string, lengthMs = HOUR_MS) => planFaults(new Rng(seed), lengthMs, FAULT_NAMES)

test('the same seed makes the same plan, and another seed makes a different one', () => {
  assert.deepEqual(plan('17'), plan('17'))
  assert.notDeepEqual(plan('17'), plan('18'))
})

test('the plan of a longer run begins with the plan of a shorter run with the same seed', () => {
  const short = plan('17', HOUR_MS / 6)
  assert.deepEqual(plan('17').slice(0, short.length), short)
})

test('the plan for one hour has more than 60 faults and hits both the primary and replicas, and that for two includes every kind of fault', () => {
  const faults = plan('1')
  assert.ok(faults.length > 60, `${faults.length} faults`)
  assert.deepEqual(new Set(plan('1', 2 * HOUR_MS).map(({ kind }) => kind)), new Set(FAULT_NAMES))
  const onPrimary = faults.filter(({ on }) => on === 'primary').length
  assert.ok(onPrimary > faults.length / 3 && onPrimary < faults.length)
})

test('every fault lasts as long as its kind allows and ends within the run, and at most two overlap', () => {
  for (let seed = 1; seed <= 50; seed += 1) {
    const faults = plan(String(seed))
    for (const { kind, atMs, forMs } of faults) {
      const [least, most] = FAULTS[kind].lasts
      assert.ok(forMs >= least * 1000 && forMs <= most * 1000, `seed ${seed}: ${kind} for ${forMs} ms`)
      assert.ok(atMs + forMs <= HOUR_MS)
      const atOnce = faults.filter((other) => other.atMs <= atMs && atMs < other.atMs + other.forMs)
      assert.ok(atOnce.length <= 2, `seed ${seed}: ${atOnce.length} faults at ${atMs} ms`)
    }
    assert.ok(
      faults.some((fault, i) => i > 0 && overlaps(fault.atMs, faults[i - 1])),
      'some overlap',
    )
  }
})

function overlaps(atMs: number, before: { readonly atMs: number; readonly forMs: number } | undefined): boolean {
  return before !== undefined && atMs < before.atMs + before.forMs
}

test('only the kinds that were asked for are planned', () => {
  const faults = planFaults(new Rng('1'), HOUR_MS, ['switchover'])
  assert.ok(faults.length > 0)
  assert.ok(faults.every(({ kind }) => kind === 'switchover'))
  assert.deepEqual(planFaults(new Rng('1'), HOUR_MS, []), [])
})

test('a kind of fault that this machine cannot inject is left out of the plan, with the reason', () => {
  const machine: Machine = {
    namespaces: true,
    filter: true,
    delay: 'no netem here',
    throttle: true,
    disk: true,
    syncs: true,
    groups: true,
    clock: true,
    faketime: '/usr/lib/libfaketime.so.1',
  }
  const { kinds, leftOut } = permittedFaults(machine, FAULT_NAMES)
  assert.deepEqual(leftOut, [
    { kind: 'delay', why: 'no netem here' },
    { kind: 'store-delay', why: 'no netem here' },
  ])
  assert.equal(kinds.length, FAULT_NAMES.length - 2)
})

test('1000 planned rounds include every fault of the quick-start setup and second faults both during and after the first, and no round has two faults that destroy disks', () => {
  const rng = new Rng('1')
  const rounds = Array.from({ length: 1000 }, () => planRound(rng, 1, QUICK_START_FAULTS))
  assert.deepEqual(new Set(rounds.flat().map(({ kind }) => kind)), new Set(QUICK_START_FAULTS))
  assert.deepEqual(new Set(rounds.map(([, second]) => second?.isAfterPrevious)), new Set([undefined, true, false]))
  assert.ok(rounds.every((round) => round.filter(({ kind }) => DESTROYING.has(kind)).length <= 1))
})

test('the fault rebuild-minority hits only a minority of the hosts, and the fault power-loss-many hits between two hosts and all of them', () => {
  const range = (kind: FaultName, size: number) => [0, 0.999].map((strength) => hostsHit(kind, size, strength))
  assert.deepEqual(range('rebuild-minority', 3), [1, 1])
  assert.deepEqual(range('rebuild-minority', 5), [1, 2])
  assert.deepEqual(range('power-loss-many', 5), [2, 5])
})
