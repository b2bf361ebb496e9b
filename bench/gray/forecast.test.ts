import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forecastOn, hasComeTrue } from './forecast.ts'

const gap = (ms: number, isOpen = false) => ({ ms, isOver: !isOpen })

test('a forecast has come true if writes return at most 2 s after the predicted time, or stay down as predicted', () => {
  const fast = forecastOn(
    'n3  replica\nIf n1 were lost now: n2 or n3 takes over, after about\n1.5 s (armed).\nIf n2 were lost now: writes continue.\n\nLast: x\n',
  )
  assert.equal(fast, 'n2 or n3 takes over, after about 1.5 s (armed).')
  assert.equal(hasComeTrue(fast, gap(3500)), true)
  assert.equal(hasComeTrue(fast, gap(3501)), false)
  assert.equal(hasComeTrue(fast, gap(2000, true)), false)
  const stop = 'n2 would lead but take no writes, because no standby would be left.'
  assert.equal(hasComeTrue(stop, gap(15_000, true)), true)
  assert.equal(hasComeTrue(stop, gap(2000)), false)
  assert.equal(
    hasComeTrue('unknown, because n3 is silent. Otherwise n2 takes over, after about 1.5 s', gap(1500)),
    false,
  )
  assert.equal(hasComeTrue(forecastOn('orders: NO PRIMARY.\n'), gap(1500)), false)
})
