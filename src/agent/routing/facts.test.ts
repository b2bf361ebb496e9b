import assert from 'node:assert/strict'
import { test } from 'node:test'
import { viewOf } from '../../api/testing/fake-agent.ts'
import { isGoodForReaders, isNearPrimary } from './facts.ts'

const FIT = { role: 'replica', state: 'running', replication_state: 'streaming', replay_lsn: 900 }
const CASES: readonly (readonly [title: string, member: object, isGood: boolean])[] = [
  ['a standby that streams', FIT, true],
  ['a standby that is too far behind', { ...FIT, replay_lsn: 899 }, false],
  ['a standby with the tag noloadbalance', { ...FIT, tags: { noloadbalance: true } }, false],
  ['a standby that has lost its connection', { ...FIT, replication_state: 'in archive recovery' }, false],
  ['a standby that is starting', { ...FIT, state: 'starting' }, false],
  ['a primary', { ...FIT, role: 'primary' }, false],
]

test('without a primary, a standby that no longer streams serves readers, unless it lags or has noloadbalance', () => {
  const isNear = (own: object): boolean =>
    isNearPrimary(
      viewOf({ status: { optime: 1000 }, 'members/n2': { ...FIT, replication_state: null, ...own } }),
      'n2',
      100,
    )
  assert.deepEqual([{}, { replay_lsn: 899 }, { tags: { noloadbalance: true } }].map(isNear), [true, false, false])
})

for (const [title, member, isGood] of CASES)
  test(`${title} ${isGood ? 'serves' : 'does not serve'} clients that only read`, () => {
    const view = viewOf({ leader: 'n1', 'members/n1': { xlog_location: 1000 }, 'members/n2': member as never })
    assert.equal(isGoodForReaders(view, 'n2', 100), isGood)
    assert.equal(isGoodForReaders(null, 'n2', 100), false)
  })
