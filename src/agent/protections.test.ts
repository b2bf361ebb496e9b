import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missingProtections } from './protections.ts'

test("each missing protection is only a note, which leaves doctor's exit code alone, and an unknown rank is not reported", () => {
  const found = (outranksServer: boolean | null, whyCodeIsPageable: string | null): readonly string[] =>
    missingProtections({ outranksServer, whyCodeIsPageable }).map(({ severity, code }) => `${severity} ${code}`)
  assert.deepEqual(found(false, null), ['note agent_priority'])
  assert.deepEqual(found(true, 'the limit is low'), ['note agent_pageable'])
  assert.deepEqual(found(null, null), [])
})
