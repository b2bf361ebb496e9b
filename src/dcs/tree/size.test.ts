import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogBook } from '../../../test/support/real.ts'
import { version } from '../../cluster/keys/stored.ts'
import { SizeWatch } from './size.ts'

const keys = (megabytes: number) =>
  new Map([
    ['leader', { text: 'a', version: version('1'), session: null }],
    ['history', { text: 'x'.repeat(megabytes * 1024 * 1024), version: version('2'), session: null }],
  ])

test("when the cluster's keys together reach half of the size that can be read at once, one warning is logged, which names the largest key", () => {
  const log = new LogBook()
  const watch = new SizeWatch(log)
  watch.check(keys(2))
  assert.deepEqual(log.lines, [])
  watch.check(keys(4))
  watch.check(keys(4))
  assert.equal(log.lines.length, 1)
  assert.match(log.lines[0] ?? '', /^warning: The keys of this cluster take 4\.0 MB in the DCS, the largest is history/)
  watch.check(keys(1))
  watch.check(keys(4))
  assert.equal(log.lines.length, 2, 'again after it was mended')
})
