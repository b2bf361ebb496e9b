import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Backup } from './repository.ts'
import { type ClaimFacts, judgeRepositoryClaim, WATCH_MS } from './writers.ts'

const HOUR = 3_600_000
const USE = { lastWriteMs: 2 * HOUR, lowestTimeline: 1, highestTimeline: 3 }
const USED: ClaimFacts = {
  mark: { id: 'ours', forkedAbove: 3 },
  repository: { backups: [{ stopMs: HOUR } as Backup] },
  timelines: [1, 4],
  promotedMs: HOUR,
  holdsWalBack: false,
  isPathPerVersion: false,
  archiveTimeoutMs: HOUR / 2,
  unchangedMs: WATCH_MS,
  writers: [],
  takeOverMs: null,
  nowMs: 4 * HOUR,
  use: USE,
}

function verdict(more: Partial<ClaimFacts>, isListed = true): string {
  const { use, ...facts } = { ...USED, ...more }
  const claim = judgeRepositoryClaim(isListed ? { ...facts, use: use ?? null } : facts)
  return claim.kind === 'refused' ? claim.reason : claim.kind
}

test('a copied cluster may write to a repository that has no backups, writers or WAL of other clusters, and to one that lists it as a writer', () => {
  const repository = { backups: [] }
  assert.equal(verdict({ repository }, false), 'needs listing')
  assert.equal(verdict({ repository, use: null }), 'unused')
  assert.equal(verdict({ repository, use: { ...USE, lowestTimeline: 4, highestTimeline: 4 } }), 'unused')
  assert.match(verdict({ repository }), /a repository of its own/)
  assert.match(
    verdict({ repository, mark: { id: 'ours', forkedAbove: 0 }, holdsWalBack: true }),
    /a repository of its own/,
  )
  assert.match(verdict({ repository, use: null, writers: ['other'] }), /a repository of its own/)
  assert.match(verdict({}, false), /a repository of its own.*backup.take_over/)
  assert.equal(verdict({ writers: ['other', 'ours'] }, false), 'listed')
})

test("a copied cluster becomes the repository's writer only if the former writer has written nothing since the time in backup.take_over, and their timeline numbers cannot collide", () => {
  const takeOverMs = 3 * HOUR
  assert.equal(verdict({ takeOverMs }, false), 'needs listing')
  assert.equal(verdict({ takeOverMs }), 'taken over')
  assert.match(verdict({ takeOverMs: HOUR - 1 }, false), /has written at .*01:00:00 UTC, after the time/)
  assert.match(verdict({ takeOverMs: 2 * HOUR - 1 }), /has written at .*02:00:00 UTC, after the time/)
  assert.match(verdict({ takeOverMs: 5 * HOUR }), /has not come yet/)
  assert.match(
    verdict({ takeOverMs: 2 * HOUR, nowMs: 2.5 * HOUR }),
    /the repository is another cluster's: .*waits until .*02:31:00 UTC.* quiet for 1860 s/,
  )
  assert.match(verdict({ takeOverMs, use: { ...USE, highestTimeline: 4 } }), /its timeline 4 could collide/)
})

test('a copied cluster takes a repository over only after its agent has seen it unchanged for a while, and timelines in it that the cluster skipped are no obstacle', () => {
  const takeOverMs = 3 * HOUR
  assert.match(verdict({ takeOverMs, unchangedMs: WATCH_MS - 1000 }), /waits until .*04:00:01 UTC/)
  assert.match(verdict({ takeOverMs, unchangedMs: WATCH_MS - 1 }), /The takeover waits until/)
  assert.equal(verdict({ takeOverMs, timelines: [1, 5], use: { ...USE, highestTimeline: 4 } }), 'taken over')
})

test('a copied cluster whose archive_command archives nothing until the cluster is listed as a writer is refused a repository with WAL but no backup, because that WAL cannot be its own', () => {
  const repository = { backups: [] }
  const use = { ...USE, lowestTimeline: 4, highestTimeline: 4 }
  assert.match(verdict({ repository, use, holdsWalBack: true }), /a repository of its own/)
  assert.equal(verdict({ repository, mark: { id: 'ours', forkedAbove: 0 } }), 'unused')
})

test("a copied cluster that was refused its source's repository before a major upgrade is also refused the empty storage prefix for the new version, until backup.take_over is set to a time after that refusal", () => {
  const mark = { id: 'ours', forkedAbove: 0, upgradedRefusedMs: 2 * HOUR }
  const upgraded = { mark, repository: { backups: [] }, use: null, isPathPerVersion: true }
  assert.match(verdict({ ...upgraded, takeOverMs: HOUR }), /refused this cluster before the upgrade/)
  assert.equal(verdict({ ...upgraded, takeOverMs: 3 * HOUR }), 'unused')
})

test('a promoted standby cluster takes the repository over without backup.take_over, unless its source has archived since the promotion', () => {
  const mark = { id: 'ours', forkedAbove: 0, isStandby: true } as const
  assert.match(verdict({ mark }), /has written at .*, after the promotion/)
  assert.equal(verdict({ mark, promotedMs: 2 * HOUR - 1000 }), 'taken over')
})

test('if the Kubernetes operator has seen the former writer end, the repository is taken over after a short wait instead of a whole archive_timeout', () => {
  const repository = { backups: [{ label: 'F', stopMs: HOUR } as Backup] }
  const ended = { repository, takeOverMs: 2 * HOUR, nowMs: 2.1 * HOUR, endedWriter: { timeline: 3, backup: 'F' } }
  assert.equal(verdict(ended), 'taken over')
  assert.match(verdict({ ...ended, unchangedMs: 0 }), /waits until .*02:07:05 UTC/)
  for (const endedWriter of [
    { timeline: 3, backup: 'of another repository' },
    { timeline: 2, backup: 'F' },
    { timeline: 4, backup: 'F' },
  ])
    assert.match(verdict({ ...ended, endedWriter }), /waits until .*02:31:00 UTC/, JSON.stringify(endedWriter))
  assert.match(verdict({ ...ended, takeOverMs: null }), /set backup.take_over/)
  assert.match(verdict({ ...ended, takeOverMs: 2 * HOUR - 1 }), /may still run/)
  assert.match(verdict({ ...ended, timelines: [1, 3], mark: { id: 'ours', forkedAbove: 2 } }), /could collide/)
})
