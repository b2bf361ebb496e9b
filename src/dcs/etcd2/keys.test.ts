import assert from 'node:assert/strict'
import { test } from 'node:test'
import { version } from '../../cluster/keys/stored.ts'
import type { Instant } from '../../cluster/time.ts'
import { pathOf, readListing, readVerdict, writeRequest } from './keys.ts'

const answer = (status: number, body: unknown, index = '7') =>
  ({
    kind: 'answer',
    status,
    headers: { 'x-etcd-index': index },
    body: typeof body === 'string' ? body : JSON.stringify(body),
    sentAt: 0 as Instant,
    mayHaveApplied: false,
  }) as const

test('3.3 the meaning of an answer follows from its error code, not from its HTTP status', () => {
  const error = (errorCode: number) => ({ errorCode, message: 'm', cause: 'c', index: 5 })
  const node = { key: '/a', value: 'x', modifiedIndex: 5 }
  for (const [status, body, kind] of [
    [200, { action: 'get', node }, 'node'],
    [201, { action: 'create', node }, 'node'],
    [404, error(100), 'missing'],
    [412, error(101), 'conditions-failed'],
    [412, error(105), 'conditions-failed'],
    [400, error(401), 'index-cleared'],
    [400, error(400), 'index-cleared'],
    [403, error(102), 'forbidden'],
    [401, { message: 'Insufficient credentials' }, 'forbidden'],
    [500, error(300), 'unreadable'],
    [404, '404 page not found', 'unreadable'],
    [200, '', 'unreadable'],
    [200, { action: 'get' }, 'unreadable'],
    [200, '[]', 'unreadable'],
  ] as const) {
    assert.equal(readVerdict(answer(status, body)).kind, kind, `${status} ${JSON.stringify(body)}`)
  }
})

test('the error for a server without version 2 of the API says that this version is missing', () => {
  const verdict = readVerdict(answer(404, '404 page not found\n'))
  assert.match(verdict.kind === 'unreadable' ? verdict.reason : '', /--enable-v2.*name the section etcd3/)
})

test('a listing contains every key below the prefix, including keys in subdirectories, but not the directories themselves', () => {
  const leaf = (key: string, value: string, modifiedIndex: number) => ({ key, value, modifiedIndex })
  const members = { key: '/s/b/members', dir: true, modifiedIndex: 1, nodes: [leaf('/s/b/members/a', '{}', 5)] }
  const empty = { key: '/s/b/optime', dir: true, modifiedIndex: 2 }
  const nodes = [leaf('/s/b/leader', 'a', 6), members, empty, 'nonsense', { key: 7 }, leaf('/s/other', 'x', 3)]
  const listing = readListing('/s/b/', answer(200, { action: 'get', node: { key: '/s/b', dir: true, nodes } }, '9'))
  assert.ok(typeof listing !== 'string')
  assert.equal(listing.revision, '9')
  assert.deepEqual(
    new Map(listing.keys.map(({ key, revision, newValue }) => [key, [revision, newValue?.text]])),
    new Map([
      ['members/a', ['5', '{}']],
      ['leader', ['6', 'a']],
    ]),
  )
  assert.deepEqual(readListing('/s/b/', answer(404, { errorCode: 100, message: '', index: 12 })), {
    revision: '12',
    keys: [],
  })
  assert.equal(readListing('/s/b/', answer(502, 'Bad gateway')), 'etcd answered 502 Bad gateway')
})

test('the conditions of a write become prevExist, prevIndex and prevValue, and version 0 is not sent as prevIndex=0, which would match any version', () => {
  const key = '/s/b/leader'
  const request = (conditions: Parameters<typeof writeRequest>[2]) => writeRequest(key, 'ü&x', conditions, null).body
  assert.equal(request([]), 'value=%C3%BC%26x')
  assert.equal(request([{ kind: 'absent', key }]), 'value=%C3%BC%26x&prevExist=false')
  assert.equal(request([{ kind: 'version', key, version: version('5') }]), 'value=%C3%BC%26x&prevIndex=5')
  assert.notEqual(request([{ kind: 'version', key, version: version('0') }]), 'value=%C3%BC%26x&prevIndex=0')
  const text = { kind: 'text', key, text: 'a' } as const
  assert.deepEqual(writeRequest(key, null, [text], null).query, { prevValue: 'a' })
  assert.equal(writeRequest(key, 'a', [text], { seconds: 31, refresh: true }).body, 'refresh=true&ttl=31&prevValue=a')
  assert.equal(pathOf('/s/b c/ü?/'), '/v2/keys/s/b%20c/%C3%BC%3F/')
})
