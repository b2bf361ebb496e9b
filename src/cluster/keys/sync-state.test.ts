import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from './stored.ts'
import { NO_SYNC, parseSyncState } from './sync-state.ts'

const parse = (text: string) => parseSyncState({ text, version: version('7'), session: null })

test('the sync key may lack its quorum or its standbys, or have the quorum as a text', () => {
  const cases: readonly (readonly [text: string, voters: readonly string[], quorum: number])[] = [
    ['{"leader":"a","sync_standby":"b, c,,","quorum":1}', ['b', 'c'], 1],
    ['{"leader":"a","sync_standby":"b","quorum":"2"}', ['b'], 2],
    ['{"leader":"a","sync_standby":null,"quorum":null}', [], 0],
    ['{"leader":"a","sync_standby":["b"]}', [], 0],
    ['{"leader":"a"}', [], 0],
  ]
  for (const [text, voters, quorum] of cases)
    assert.deepEqual(parse(text), { version: '7', leader: 'a', voters, quorum }, text)
})

test('a sync key without a leader or with a damaged quorum names no member, and keeps its version', () => {
  const texts = ['', '[]', '{}', '{"leader":"","sync_standby":"b"}', '{"leader":"a","sync_standby":"b","quorum":"x"}']
  for (const text of texts) assert.deepEqual(parse(text), { ...NO_SYNC, version: '7' }, text)
})
