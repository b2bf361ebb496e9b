import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, settle } from '../../api/testing/clocks.ts'
import { primarySeen, replicaSeen } from '../../api/testing/fake-agent.ts'
import type { InstanceState, Role } from '../../cluster/instance.ts'
import { problemText } from '../../cluster/reports/member-problem.ts'
import { Routing } from './routing.ts'

const NEVER = new AbortController().signal

function member() {
  const clock = new ManualClock()
  const server = {
    role: 'primary' as Role,
    state: 'running' as InstanceState,
    alive: true,
    seen: primarySeen(),
    isAlive: (): boolean => server.alive,
    observeNow: async () => ({ kind: 'observed', observation: server.seen }) as const,
  }
  const facts = {
    scope: 's',
    member: 'a',
    systemIdentifier: '7',
    host: 'h',
    port: 5432,
    members: {},
    reads: false,
    epoch: 0,
    isClosed: false,
  }
  const wakes: unknown[] = []
  const routing = new Routing({
    clock,
    random: { next: () => 0.5 },
    postgres: server,
    sql: server,
    facts: () => facts,
    isLedByAnother: () => false,
    virtualAddress: null,
    wake: () => void wakes.push(clock.now()),
  })
  const ask = (since: string | null = null, signal = NEVER, router = 'app1') =>
    routing.pollRouting({ router, scope: 's', since, waitMs: 25_000 }, signal)
  return { clock, server, routing, ask, wakes }
}

test("a router's first request is answered at once, and each later one when the server's state changes or the request times out", async () => {
  const { clock, server, routing, ask } = member()
  const first = await ask()
  assert.deepEqual([first.server, first.timeline, first.handover], ['writable', 1, null])
  const second = ask(first.seq)
  await settle()
  server.alive = false
  routing.onServerChange()
  assert.equal((await second).server, 'away')
  const third = ask((await second).seq)
  await clock.advance(25_000)
  assert.equal((await third).seq, (await second).seq)
})

test('a client that only reads the routing status gets the present state of the server, and a stopping primary does not wait for that client', async () => {
  const { clock, server, routing } = member()
  assert.equal((await routing.currentRouting(NEVER)).server, 'writable')
  assert.equal((await routing.hold('switchover', 5000, NEVER)).routers, 0)
  await clock.advance(60_000)
  server.seen = replicaSeen()
  server.role = 'replica'
  routing.onServerChange()
  assert.equal((await routing.currentRouting(NEVER)).server, 'standby')
})

test('routers are told that a new primary is writable only when PostgreSQL has left recovery, not when its promotion begins', async () => {
  const { clock, server, routing, ask } = member()
  server.seen = replicaSeen()
  server.role = 'replica'
  const first = await ask()
  assert.equal(first.server, 'standby')
  const next = ask(first.seq)
  server.role = 'promoted'
  routing.onServerChange()
  await clock.advance(100)
  server.seen = primarySeen()
  await clock.advance(100)
  assert.equal((await next).server, 'writable')
})

test('before a planned stop, a primary asks the connected routers to hold their clients, and waits only for routers that are still connected', async () => {
  const { clock, routing, ask } = member()
  assert.equal((await routing.hold('switchover', 5000, NEVER)).routers, 0)
  const { seq } = await ask()
  const gone = new AbortController()
  const [app1] = [ask(seq), ask(seq, gone.signal, 'app2').catch(() => {})]
  await settle()
  const report = routing.hold('switchover', 5000, NEVER)
  const { handover } = await app1
  assert.equal(handover?.because, 'switchover')
  gone.abort()
  assert.equal(routing.recordHoldAnswer({ router: 'app1', handover: 'old', outcome: 'held', open: 0 }), false)
  assert.equal(
    routing.recordHoldAnswer({ router: 'app1', handover: handover?.id ?? '', outcome: 'busy', open: 2 }),
    true,
  )
  await clock.advance(1500)
  const { routers, held, open } = await report
  assert.deepEqual([routers, held, open], [2, 0, 2])
})

test('a router that does not answer delays the stop of a primary only until the timeout', async () => {
  const { clock, routing, ask } = member()
  const { seq } = await ask()
  void ask(seq).then((next) => ask(next.seq))
  await settle()
  let tookMs = 0
  void routing.hold('restart', 5000, NEVER).then((report) => {
    tookMs = report.tookMs
  })
  await clock.advance(4900)
  assert.equal(tookMs, 0)
  await clock.advance(200)
  assert.equal(tookMs, 5000)
})

test('a client that polls like a router but never confirms a hold delays the first stop for the full timeout and later stops for a second, while real routers get the full time', async () => {
  const { clock, routing, ask } = member()
  const { seq } = await ask()
  /** Polls in a loop, as a router does. */
  const listen = async (router: string, since: string): Promise<void> =>
    listen(router, (await ask(since, NEVER, router)).seq)
  void listen('app1', seq)
  void listen('stranger', seq)
  await settle()
  const stop = async (answerMs: number): Promise<number> => {
    let tookMs = 0
    const held = routing.hold('restart', 5000, NEVER).then((report) => {
      tookMs = report.tookMs
    })
    const { handover } = await ask(null, NEVER, 'app1')
    await clock.advance(answerMs)
    routing.recordHoldAnswer({ router: 'app1', handover: handover?.id ?? '', outcome: 'held', open: 0 })
    await clock.advance(5000 - answerMs)
    await held
    routing.release()
    return tookMs
  }
  assert.equal(await stop(10), 5000)
  const second = await stop(10)
  assert.ok(second >= 1000 && second < 1300, `${second} ms`)
  assert.equal(await stop(3000), 3000)
})

test('when routers no longer have to hold their clients for a planned stop, they get the state "away" for the stopped server, even if it was last observed as writable', async () => {
  const { server, routing, ask } = member()
  const { seq } = await ask()
  void ask(seq)
  await settle()
  const limit = new AbortController()
  const hold = routing.hold('switchover', 5000, limit.signal)
  limit.abort()
  await hold
  server.alive = false
  server.state = 'stopped'
  routing.release()
  const after = await ask()
  assert.deepEqual([after.server, after.handover], ['away', null])
})

test('a router of another cluster is answered at once, and no primary waits for it', async () => {
  const { routing } = member()
  const request = { router: 'app1', scope: 'other', since: null, waitMs: 25_000 }
  const { seq, scope } = await routing.pollRouting(request, NEVER)
  assert.equal(scope, 's')
  await routing.pollRouting({ ...request, since: seq }, NEVER)
  assert.equal((await routing.hold('switchover', 5000, NEVER)).routers, 0)
})

test('in an upgrade, the agent waits for each router to confirm that it sends its clients here, and ignores a confirmation whose epoch (the count of moves between the two clusters) is not the current one', async () => {
  const { clock, routing, ask } = member()
  await ask()
  const missing = routing.awaitArrivals(['app1', 'elsewhen', 'silent'], 5000, NEVER)
  routing.recordArrival({ router: 'app1', epoch: 0 })
  routing.recordArrival({ router: 'elsewhen', epoch: 3 })
  await settle()
  await clock.advance(5000)
  assert.deepEqual(await missing, ['elsewhen', 'silent'])
})

test('the last router is not reported as missing if it has announced its shutdown, even if it announced that between two cycles', async () => {
  const afterLeaving = async (...requests: readonly boolean[]): Promise<string | null> => {
    const { clock, routing, ask } = member()
    const gone = new AbortController()
    const polling = ask((await ask()).seq, gone.signal)
    for (const waitMs of [10_000, 1000]) {
      routing.watchRouters()
      await clock.advance(waitMs)
    }
    for (const isLeaving of requests)
      await routing.pollRouting({ router: 'app1', scope: 's', since: null, waitMs: 0, isLeaving }, NEVER)
    gone.abort()
    await polling
    await clock.advance(10_000)
    routing.watchRouters()
    await clock.advance(10_000)
    const problem = routing.watchRouters()
    return problem && problemText('router_fails', problem)
  }
  assert.match(String(await afterLeaving()), /start matriarch router on app1/)
  assert.equal(await afterLeaving(true), null)
  assert.match(String(await afterLeaving(true, false)), /on app1/, 'it was started again under its name')
})

test('the primary reports a router whose PgBouncer is dead at once, and starts a cycle to publish that and its end', async () => {
  const { routing, wakes } = member()
  const report = async (isPoolerFailing: boolean): Promise<string | null> => {
    await routing.pollRouting({ router: 'app1', scope: 's', since: null, waitMs: 0, isPoolerFailing }, NEVER)
    const problem = routing.watchRouters()
    return problem && problemText('router_fails', problem)
  }
  assert.deepEqual([await report(false), wakes.length], [null, 0])
  assert.match(String(await report(true)), /PgBouncer is dead.* on app1/)
  await report(true)
  assert.deepEqual([await report(false), wakes.length], [null, 2])
})
