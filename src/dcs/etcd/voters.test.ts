import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readFields } from '../../cluster/text/schema.ts'
import { MemberList } from './members.ts'
import { readReport, readVoters, votersUp } from './voters.ts'

const server = (host: string, more = {}) => ({
  clientURLs: [`http://${host}:2379`],
  peerURLs: [`http://${host}:2380`],
  ...more,
})
const urlsIn = (members: object[], listedBy = 'http://a:2379') =>
  readVoters(readFields(MemberList, { members }).members, listedBy)?.map(({ urls }) => urls.join()) ?? null

test('a learner is no voter, and a server that has never started is one', () => {
  const members = [server('a'), server('b', { isLearner: true }), server('c', { clientURLs: undefined })]
  assert.deepEqual(urlsIn(members), ['http://a:2379', ''])
})

test('a client URL that several servers advertise is not asked, because it cannot show which of them answers', () => {
  const both = (host: string) => server(host, { clientURLs: ['http://127.0.0.1:2379', `http://${host}:2379`] })
  assert.deepEqual(urlsIn([both('a'), both('b')]), ['http://a:2379', 'http://b:2379'])
  assert.equal(urlsIn(['a', 'b'].map((host) => server(host, { clientURLs: ['http://balancer:2379'] }))), null)
})

test('the voters are unknown behind a gRPC proxy, if TLS would be given up, and for an empty or endless list', () => {
  assert.equal(urlsIn([server('proxy', { peerURLs: undefined })]), null)
  assert.equal(urlsIn([server('a')], 'https://a:2379'), null)
  assert.equal(urlsIn([]), null)
  assert.equal(urlsIn(Array.from({ length: 100 }, (_, i) => server(`e${i}`))), null)
})

test('a voter is up or down only by evidence about itself, and otherwise unknown', () => {
  const ids = [{ ID: '10' }, { id: 'b' }, { ID: '18446744073709551615' }]
  const listed = ['a', 'b', 'c'].map((host, i) => server(host, ids[i]))
  const voters = readVoters(readFields(MemberList, { members: listed }).members, 'http://a:2379') ?? assert.fail()
  const c = 'f'.repeat(16)
  const metrics = (id: string, role: 'leader' | 'follower' | 'alone', received: Record<string, string>): string =>
    [
      ...Object.entries(received).map(
        ([from, bytes]) => `etcd_network_peer_received_bytes_total{From="${from}"} ${bytes}`,
      ),
      `etcd_server_has_leader ${Number(role !== 'alone')}`,
      `etcd_server_id{server_id="${id}"} 1`,
      `etcd_server_is_leader ${Number(role === 'leader')}`,
    ].join('\n')
  const states = (first: Record<string, string>, later: Record<string, string> = {}): readonly (boolean | null)[] => {
    const read = (answers: Record<string, string>) =>
      Object.entries(answers).map(([host, body]) => readReport(`http://${host}:2379`, body))
    return votersUp(voters, read(first), read(later))
  }
  const hearing = (role: 'leader' | 'follower', received: Record<string, string>): readonly (boolean | null)[] =>
    states(
      { a: metrics('a', role, { 0: '1', b: '1', [c]: '1e+06' }) },
      { a: metrics('a', role, { 0: '2', b: '1', [c]: '1e+06', ...received }) },
    )
  assert.deepEqual(hearing('leader', { b: '2', [c]: '1.000001e+06' }), [true, true, true], 'behind a firewall')
  assert.deepEqual(hearing('leader', { b: '2' }), [true, true, false], 'lost')
  assert.deepEqual(hearing('leader', {}), [true, null, null], 'no heartbeat between the readings')
  assert.deepEqual(hearing('follower', { b: '2' }), [true, true, null], 'a follower hears only its leader')
  assert.deepEqual(
    states({ a: metrics('a', 'leader', {}), c: metrics(c, 'alone', {}) }),
    [true, null, false],
    'cut off',
  )
  assert.deepEqual(
    states({ a: metrics('a', 'alone', {}), c: metrics(c, 'alone', {}) }),
    [true, null, true],
    'an election',
  )
  assert.deepEqual(states({ a: 'not found', b: '' }), [true, true, null], 'no metrics')
  assert.deepEqual(
    states({ c: metrics('a', 'leader', {}), b: metrics('d', 'leader', {}) }),
    [true, null, null],
    'another server answers',
  )
})
