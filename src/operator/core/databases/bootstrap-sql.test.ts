import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { parseManifest } from '../manifest/parse-manifest.ts'
import { bootstrapRecord, isInitializedSince } from './bootstrap-sql.ts'

const SCRIPT = { database: 'shop', configMapKeyRef: { name: 'schema', key: 'a.sql' } }

function read(more: JsonObject) {
  const spec = { numberOfInstances: 1, postgresql: { version: '17' }, volume: { size: '1Gi' }, bootstrapSQL: [SCRIPT] }
  return parseManifest({ metadata: { name: 'orders' }, spec: { ...spec, ...more } })
}

test('only a cluster that has never had data runs the bootstrap scripts, and that is decided only once', () => {
  const phase = (spec: JsonObject, hasData: boolean, status: JsonObject = {}): unknown => {
    const outcome = read(spec)
    assert.ok(outcome.kind === 'manifest')
    return bootstrapRecord(outcome.manifest.spec, { status, hasData }, 'now')?.['phase']
  }
  assert.equal(phase({}, false), 'Pending')
  assert.equal(phase({}, true, { bootstrapSQL: { phase: 'Pending' } }), 'Pending')
  assert.equal(phase({}, false, { bootstrapSQL: { phase: 'Completed' } }), 'Completed')
  const others = [{ clone: { cluster: 'a' } }, { standby: { standby_host: 'a' } }].map((spec) => phase(spec, false))
  assert.deepEqual([...others, phase({}, true), phase({}, false, { majorVersion: '17' })], Array(4).fill('Skipped'))
})

test('the system identifier shows whether initdb ran before the manifest existed, also after 2038', () => {
  const systemOf = (iso: string): string => String(BigInt.asIntN(64, (BigInt(Date.parse(iso) / 1000) << 32n) + 77n))
  assert.ok(isInitializedSince(systemOf('2040-01-01T00:00:05Z'), '2040-01-01T00:00:00Z'))
  assert.ok(!isInitializedSince(systemOf('2026-01-01T00:00:00Z'), '2026-01-01T00:05:00Z'))
})

test('an entry of spec.bootstrapSQL is refused unless it has exactly one of configMapKeyRef and secretKeyRef', () => {
  for (const entry of [{ database: 'shop' }, { ...SCRIPT, secretKeyRef: SCRIPT.configMapKeyRef }])
    assert.match(JSON.stringify(read({ bootstrapSQL: [entry] })), /bootstrapSQL\[0\].*either configMapKeyRef or/)
})
