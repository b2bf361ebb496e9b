import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import { type Finding, Section } from './section.ts'
import { divergedWalConfig } from './section-directories.ts'

test('diverged_wal takes sizes with units, and an unusable value is reported and replaced by its default', () => {
  const findings: Finding[] = []
  const read = (document: JsonObject): unknown =>
    divergedWalConfig(new Section(document, ['diverged_wal'], findings), '/data', '/')
  assert.deepEqual(read({ dir: 'x', max_size: '5GB', retention_days: 1 }), {
    dir: '/x',
    maxBytes: 5 * 2 ** 30,
    retentionMs: 86_400_000,
  })
  assert.deepEqual(read({ dir: '/data/x', max_size: 'much', retention_days: 0 }), read({}))
  assert.deepEqual(
    findings.map(({ path, message }) => `${path.slice(1).join()} ${message}`),
    [
      'dir is inside the data directory, using /data.diverged',
      "max_size 'much' is not a size such as 512MB, using 1GB",
      'retention_days 0 is less than 1, using 14',
    ],
  )
})
