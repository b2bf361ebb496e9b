import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberDataFrom } from '../cluster/member.ts'
import { version } from '../cluster/stored.ts'
import { EMPTY_VIEW } from '../cluster/view.ts'
import { olderMembers } from './older-members.ts'

const view = (versions: Record<string, string>, voters: string[] = []) => ({
  ...EMPTY_VIEW,
  sync: { ...EMPTY_VIEW.sync, leader: 'own', voters },
  members: Object.entries(versions).map(([name, agent]) => ({
    name,
    version: version('1'),
    session: null,
    data: memberDataFrom({ version: agent }),
  })),
})

test('an older member counts until it is upgraded, or has left both the DCS and the sync key', () => {
  const older = olderMembers([], view({ own: '5.0.0', a: '4.1.0', b: '5.0.0', c: '5.1.0' }), 'own')
  assert.deepEqual(older, ['a', 'b'])
  assert.deepEqual(olderMembers(older, null, 'own'), older)
  assert.deepEqual(olderMembers(older, view({}, ['a']), 'own'), ['a'])
  assert.deepEqual(olderMembers(older, view({ a: '5.1.0' }, ['a']), 'own'), [])
})
