import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import type { Condition, NewValue } from '../tree/tree.ts'
import type { Node } from './nodes.ts'
import { stepsFor } from './plan.ts'

const node = (text: string, owner = 0n): Node => ({ text, stat: { writtenBy: 9n, version: 3, owner } })
const shared = (text: string): NewValue => ({ text, onSession: false })
const own = (text: string): NewValue => ({ text, onSession: true })

/** Returns the ZooKeeper operations that a write of `key` needs, as text. The writing agent has session 7. */
function steps(
  key: string,
  newValue: NewValue | null,
  found: Record<string, Node>,
  onlyIf: readonly Condition[] = [],
): string {
  const terms = { path: (name: string) => `/${name}`, session: 7n, acl: [] }
  return stepsFor({ key, newValue }, onlyIf, new Map(Object.entries(found)), terms)
    .map((step) => {
      const version = step.kind === 'create' ? (step.ephemeral ? 'ephemeral' : 'lasting') : step.version
      return `${step.kind} ${step.path} ${version}`
    })
    .join(', ')
}

test('for fast failover (strictVersion), a write of the leader znode also raises the version of the initialize znode, and a deletion of the leader znode checks the versions of both', () => {
  const found = new Map([
    ['leader', node('a', 7n)],
    ['initialize', node('1')],
  ])
  const strict = (newValue: NewValue | null): readonly string[] =>
    stepsFor({ key: 'leader', newValue, strictVersion: true }, [{ kind: 'text', key: 'leader', text: 'a' }], found, {
      path: (name) => name,
      session: 7n,
      acl: [],
    }).map((step) => `${step.kind} ${step.path} ${'version' in step ? step.version : ''}`)
  assert.deepEqual(strict(own('a')), ['set initialize 3', 'set leader 3'])
  assert.deepEqual(strict(null), ['check initialize 3', 'delete leader 3'])
})

test('a write sets, recreates or only checks a znode, depending on the session that owns the znode and on its content', () => {
  const asRead: Condition = { kind: 'version', key: 'config', version: version('9') }
  const table = [
    ['a new one', steps('config', shared('x'), {}), 'create /config lasting'],
    ['whatever is there', steps('config', shared('x'), { config: node('y') }), 'set /config -1'],
    ['as it was read', steps('config', shared('x'), { config: node('y') }, [asRead]), 'set /config 3'],
    ['taken over', steps('leader', own('a'), { leader: node('b', 5n) }), 'delete /leader -1, create /leader ephemeral'],
    [
      'on our old session',
      steps('leader', own('a'), { leader: node('a', 5n) }),
      'delete /leader -1, create /leader ephemeral',
    ],
    ['as it is already', steps('leader', own('a'), { leader: node('a', 7n) }), 'check /leader -1'],
    ['kept', steps('members/a', own('x'), { 'members/a': node('y', 7n) }), 'set /members/a -1'],
    [
      'made to last',
      steps('initialize', shared('1'), { initialize: node('', 7n) }),
      'delete /initialize -1, create /initialize lasting',
    ],
    ['deleted', steps('leader', null, { leader: node('a', 7n) }), 'delete /leader -1'],
    ['gone already', steps('leader', null, {}), ''],
    ['never deleted', steps('sync', null, { sync: node('x') }), 'set /sync -1'],
  ] as const
  for (const [what, actual, expected] of table) assert.equal(actual, expected, what)
})

test('the transaction that creates the leader key also checks that the status and sync keys are as the member read them, including that a missing key is still missing', () => {
  const onlyIf: Condition[] = [
    { kind: 'absent', key: 'leader' },
    { kind: 'version', key: 'status', version: version('9') },
    { kind: 'absent', key: 'sync' },
  ]
  assert.equal(
    steps('leader', own('a'), { status: node('s') }, onlyIf),
    'check /status 3, create /sync lasting, delete /sync -1, create /leader ephemeral',
  )
  // A key whose znode contains only `{}` is treated as missing, so the transaction checks the version of that znode.
  assert.match(steps('leader', own('a'), { status: node('s'), sync: node('{}') }, onlyIf), /check \/sync 3/)
})
