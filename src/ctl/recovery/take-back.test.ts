import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseHostReport } from '../../cluster/reports/host-report.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { ORDERS, testWorld } from '../testing/world.ts'
import { takeBackObstacle } from './take-back.ts'

const host = (timeline: number | null, systemIdentifier: string | null = '7') =>
  parseHostReport({ name: 'db2', dynamic: {}, systemIdentifier, walEnd: timeline && { timeline, lsn: 100 } })

test('a host that matriarchctl recover left out may rejoin only if it is certainly not on a later timeline than the recovered host was on', () => {
  for (const fit of [host(2), host(3), host(null, null), null]) assert.equal(takeBackObstacle(fit, 3), null)
  assert.match(takeBackObstacle(host(4), 3) ?? '', /db2 is on timeline 4, which began after the recovery/)
  assert.match(takeBackObstacle(host(null), 3) ?? '', /unknown whether db2 was promoted/)
  assert.match(takeBackObstacle(host(1), 0) ?? '', /unknown whether db2 was promoted/)
})

const SUCCESSOR = { group: 'new', replaces: ['old', 'older'], members: ['db1:2380#life'], lastIndex: 1e9 }

/**
 * Runs `raft add` in a cluster that `matriarchctl recover` revived on timeline 3.
 * @param survey the added host's report about itself, or `null` if it cannot be reached
 */
async function add(survey: JsonObject | null, successor: Json = SUCCESSOR): Promise<string> {
  const world = testWorld({ orders: { ...ORDERS, config: '{"recovered_timeline":3}' } })
  const isAdded: boolean[] = []
  const db2 = { address: 'db2:2380', isVoter: true, isLeader: false, isThere: true, match: 1 }
  const counts = { term: 1, committed: 1, applied: 1, logLength: 1 }
  world.raft = {
    status: async () => ({
      ...counts,
      self: 'db1:2380',
      role: 'leader',
      leader: 'db1:2380',
      members: isAdded.map(() => db2),
    }),
    change: async () => {
      isAdded.push(true)
      return { kind: 'under way' }
    },
    ask: async (address) => {
      const body = address === 'db1:2380' ? { successor } : survey
      return body ? { kind: 'answer', body } : { kind: 'nobody', reason: 'connect ECONNREFUSED' }
    },
  }
  const { out, err, code } = await world.run('raft', 'add', 'db2:2380')
  assert.equal(isAdded.length > 0, code === 0)
  return out + err
}

function surveyOf(group: string | null, timeline: number, successor: Json = SUCCESSOR): JsonObject {
  const report = { name: 'db2', dynamic: {}, systemIdentifier: '7', walEnd: { timeline, lsn: 100 } }
  const log = { voters: [], learners: [], leaderlessMs: 0, lastIndex: 1, keys: [] }
  return { ...log, id: 'db2:2380#life', group, successor, host: report }
}

test('after matriarchctl recover, raft add accepts a host of the replaced Raft group unless it is on a later timeline, and accepts a host without a Raft log', async () => {
  assert.match(await add(surveyOf('old', 3)), /Success/)
  assert.match(await add(surveyOf('old', 4)), /on timeline 4/)
  assert.match(await add(surveyOf(null, 4, null)), /Success/)
  assert.match(await add(null, null), /Success/, 'without a recovery only the Raft leader has to reach it')
})

test('raft add refuses a host on a later timeline, even if that host does not know that matriarchctl recover was run', async () =>
  assert.match(await add(surveyOf('old', 4, null)), /on timeline 4/))

test('after matriarchctl recover, raft add refuses a host that it cannot reach to check its timeline', async () =>
  assert.match(await add(null), /Nothing was changed: db2:2380 .*ECONNREFUSED/))

test('after two runs of matriarchctl recover, raft add refuses a host of the Raft group that the first run replaced, because it cannot tell whether that host was promoted since', async () =>
  assert.match(await add(surveyOf('older', 2)), /unknown whether db2 was promoted/))

test('raft add refuses a PostgreSQL host that no replication rule in pg_hba admits, but needs no such rule for a witness', async () => {
  const adding = async (networks: readonly string[], survey: JsonObject): Promise<string> => {
    const pg_hba = networks.map((network) => `hostssl replication replicator ${network} scram-sha-256`)
    const world = testWorld({ orders: { ...ORDERS, config: JSON.stringify({ postgresql: { pg_hba } }) } })
    const counts = { term: 1, committed: 1, applied: 1, logLength: 1 }
    world.raft = {
      status: async () => ({ ...counts, self: '192.0.2.1:2380', role: 'leader', leader: null, members: [] }),
      change: async () => ({ kind: 'refused', reason: 'the group was asked' }),
      ask: async () => ({ kind: 'answer', body: survey }),
    }
    return (await world.run('raft', 'add', '192.0.2.2:2380')).err
  }
  const server = surveyOf(null, 1, null)
  assert.match(await adding(['192.0.2.1/32'], server), /no replication rule .* member add db2=192\.0\.2\.2/)
  assert.match(await adding(['192.0.2.1/32'], { ...server, host: null }), /the group was asked/)
  for (const network of ['192.0.2.2/32', '192.0.2.0/24'])
    assert.match(await adding(['192.0.2.1/32', network], server), /the group was asked/)
})
