import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseHostReport } from '../../cluster/host-report.ts'
import { takeBackObstacle } from './take-back.ts'

const host = (timeline: number | null, systemIdentifier: string | null = '7') =>
  parseHostReport({ name: 'db2', dynamic: {}, systemIdentifier, walEnd: timeline && { timeline, lsn: 100 } })

test('an old host is taken back only if it has no timeline of its own', () => {
  for (const fit of [host(2), host(3), host(null, null), null]) assert.equal(takeBackObstacle(fit, 3), null)
  assert.match(takeBackObstacle(host(4), 3) ?? '', /db2 is on timeline 4, which began without the cluster/)
  assert.match(takeBackObstacle(host(null), 3) ?? '', /unknown whether db2 was promoted/)
  assert.match(takeBackObstacle(host(1), 0) ?? '', /unknown whether db2 was promoted/)
})
