import assert from 'node:assert/strict'
import { test } from 'node:test'
import { whyVersionsShareArchive } from './repository.ts'

test('a WAL-G repository counts as having one archive for each major version only if it is given as a bucket, or as a prefix that contains {major}', () => {
  assert.equal(
    whyVersionsShareArchive({ WAL_S3_BUCKET: 'b', WAL_BUCKET_SCOPE_PREFIX: 'shop-', WALG_GS_PREFIX: '' }),
    null,
  )
  assert.equal(whyVersionsShareArchive({ WALG_S3_PREFIX: 's3://b/{major}' }), null)
  assert.match(
    whyVersionsShareArchive({ WAL_S3_BUCKET: 'b', WALE_S3_PREFIX: 's3://b/15' }) ?? '',
    /end of WALE_S3_PREFIX/,
  )
  assert.match(whyVersionsShareArchive({}) ?? '', /Name its place/)
})
