import assert from 'node:assert/strict'
import { test } from 'node:test'
import { watchTheft } from './stolen-time.ts'

test('watchTheft keeps the highest share of CPU steal time that it has seen in any interval of two seconds', (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] })
  const looks = ['100 0 0 300 0 0 0 0 9 0', '150 0 0 400 0 0 0 50 9 0', '350 0 0 600 0 0 0 60 9 0']
  const watch = watchTheft(() => `cpu  ${looks.shift()}\ncpu0 1 1 1 1 1 1 1 1 0 0\n`)
  t.mock.timers.tick(2000)
  assert.equal(watch.worst, 0.25)
  t.mock.timers.tick(2000)
  assert.equal(watch.worst, 0.25)
  watch.end()
})

test('the stolen time is zero if /proc/stat cannot be read', (t) => {
  t.mock.timers.enable({ apis: ['setInterval'] })
  const watch = watchTheft(() => {
    throw new Error('no such file')
  })
  t.mock.timers.tick(4000)
  assert.equal(watch.worst, 0)
  watch.end()
})
