import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../api/testing/clocks.ts'
import { HEALTHY_KEYS, viewOf } from '../../api/testing/fake-agent.ts'
import { MemberProblems } from '../../cluster/reports/member-problem.ts'
import type { MemberReply } from '../../ports/insight.ts'
import { Scheduler } from '../../ports/scheduler.ts'
import { Warming, type WarmingFacts, warmingFacts } from './warming.ts'

const EMPTY: MemberReply = { kind: 'answered', status: 200, body: '{"block_size": 8192, "blocks": 0, "files": []}' }

function standby() {
  const clock = new ManualClock()
  const { signal } = new AbortController()
  const facts: WarmingFacts = {
    name: 'n2',
    dataDir: '/nonexistent',
    settings: { warmsStandbys: true, loopWaitMs: 10_000 },
    view: viewOf(HEALTHY_KEYS),
    role: 'candidate',
  }
  const world = { facts, reply: Promise.resolve(EMPTY), blocksRead: 0, asked: [] as string[], readers: [] as boolean[] }
  const warming = new Warming({
    facts: () => world.facts,
    sql: {
      query: async () => ({ kind: 'rows', rows: [{ blocks: world.blocksRead }] }),
      runAndRollBack: () => assert.fail('a standby scans nothing'),
      warmingSession: () => assert.fail('an empty list needs no session'),
    },
    log: { info: assert.fail },
    ask: (_url, { endpoint }) => {
      world.asked.push(endpoint)
      return world.reply
    },
    clock,
    signal,
    room: ({ hasReaders }) => world.readers.push(hasReaders),
  })
  const log = { warning: assert.fail, error: (text: string) => assert.fail(text) }
  const tasks = new Scheduler({ warming: warming.job }, { clock, log, problems: new MemberProblems(), signal })
  const cycles = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i += 1) {
      await tasks.afterCycle()
      await clock.advance(10_000)
    }
  }
  return { clock, world, warming, cycles }
}

const CYCLES_PER_ROUND = 6

test('a standby that can be promoted waits 10 s before it asks a new leader for its hot blocks, and then warms its cache once a minute', async () => {
  const { world, warming, cycles } = standby()
  await cycles(1)
  assert.deepEqual([world.asked, warming.warmth], [[], { ratio: null, obstacle: null }])
  for (const rounds of [1, 2, 3]) {
    await cycles(1)
    assert.equal(world.asked.length, rounds, 'a round is due')
    await cycles(CYCLES_PER_ROUND - 1)
    assert.equal(world.asked.length, rounds, 'the next is not due yet')
  }
  assert.deepEqual(warming.warmth, { ratio: 1, obstacle: null })
})

test("cache warming assumes that sessions read from the standby, and so need page cache, unless PostgreSQL's count of blocks read shows that there are none", async () => {
  const { world, cycles } = standby()
  const hasReadersInNextRound = async (): Promise<boolean | undefined> => {
    await cycles(CYCLES_PER_ROUND)
    return world.readers.pop()
  }
  assert.equal(await hasReadersInNextRound(), true, 'the first round has no earlier count to compare')
  assert.equal(await hasReadersInNextRound(), false, 'no block was read')
  world.blocksRead = 5000
  assert.equal(await hasReadersInNextRound(), true, 'many blocks were read')
  assert.equal(await hasReadersInNextRound(), true, 'readers are remembered over a quiet minute')
})

test('a member that is no longer eligible for promotion does not warm its cache, not even before a switchover, and reports no warming status', async () => {
  const { world, warming, cycles } = standby()
  await cycles(CYCLES_PER_ROUND)
  world.facts = { ...world.facts, role: 'other' }
  await cycles(2 * CYCLES_PER_ROUND)
  await warming.topUp()
  assert.deepEqual([world.asked, warming.warmth], [['warm'], null])
})

test('a running replica is a candidate for warming unless it has the tag nofailover', () => {
  const ha = { name: 'n2', memory: { store: {} }, postgres: { state: 'running', role: 'replica' } }
  const roleWith = (tags: object): string => warmingFacts(ha as never, { tags, postgresql: {} } as never).role
  assert.deepEqual([roleWith({}), roleWith({ nofailover: true })], ['candidate', 'other'])
})

test('a standby reports why the leader gave it no list of hot blocks', async () => {
  for (const [reply, reason] of [
    [{ kind: 'answered', status: 503, body: '{"state": "running"}' }, 'it runs Patroni'],
    [{ kind: 'answered', status: 409, body: 'no such file' }, 'no such file'],
    [{ kind: 'answered', status: 200, body: '[]' }, 'its answer cannot be understood'],
    [{ kind: 'silent', reason: 'refused' }, 'refused'],
  ] as const) {
    const { world, warming } = standby()
    world.reply = Promise.resolve(reply)
    await warming.topUp()
    assert.deepEqual(warming.warmth, { ratio: null, obstacle: `n1 does not list its hot blocks: ${reason}` })
  }
})

test('if the periodic cache warming hangs, the extra warming before a switchover still ends at its time limit, and sends no second request to the leader', async () => {
  const { clock, world, warming, cycles } = standby()
  world.reply = new Promise(() => {})
  await cycles(2)
  const ended = warming.topUp().then(() => clock.now())
  await cycles(20)
  assert.equal(await ended, 25_000)
  assert.deepEqual(world.asked, ['warm'])
})

test('the candidate of a scheduled switchover warms its cache once more shortly before the switchover', async () => {
  for (const [member, asked] of [
    ['n2', ['warm', 'warm?urgent=true']],
    ['n3', ['warm']],
  ] as const) {
    const { world, cycles } = standby()
    const failover = { leader: 'n1', member, scheduled_at: '2026-11-21T12:00:40+00:00' }
    world.facts = { ...world.facts, view: viewOf({ ...HEALTHY_KEYS, failover }) }
    await cycles(5)
    assert.deepEqual(world.asked, asked)
  }
})
