import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Json } from '../../cluster/text/json.ts'
import { asKind } from '../core/kubernetes.ts'
import type { Scope } from '../origin/variables.ts'
import { askForReport } from './leader.ts'

test('a standby cluster refuses Backups, and a cluster whose spec.standby is null does not', async () => {
  const outcomeWith = async (standby: Json): Promise<string> =>
    (await askForReport({} as Scope, asKind('postgresql', { spec: { standby } }), null)).kind
  assert.equal(await outcomeWith({ standby_host: 'source' }), 'refused')
  assert.equal(await outcomeWith(null), 'unknown')
})
