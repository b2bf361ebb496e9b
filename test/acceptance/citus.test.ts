import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Formation, hasCitus } from '../harness/formation.ts'
import { formationStory, LIMIT_MS, open, order, seconds, switchOver, withClients } from '../support/formation.ts'
import { testStore } from '../support/store.ts'

const skip = hasCitus() ? false : 'Citus is not installed'
/** How many switchovers of a worker the first test makes. More rounds give a better measure of how long clients wait. */
const ROUNDS = Number(process.env['ROUNDS'] ?? 2)

let formation: Formation
const told = skip
  ? (): void => {}
  : (title: string, tell: Parameters<typeof formationStory>[2]): void => formationStory(title, () => formation, tell)

if (skip) test('the tests of a Citus cluster, which are skipped because Citus is not installed', { skip }, () => {})

before(async () => {
  if (skip) return
  formation = await Formation.create(
    {
      checkout: process.cwd(),
      store: testStore(),
      scope: 'shop',
      timing: { ttl: 20, loopWait: 2, retryTimeout: 3 },
      purpose: 'citus',
    },
    [
      ['c1', 'c2', 'c3'],
      ['v1', 'v2', 'v3'],
      ['w1', 'w2', 'w3'],
    ],
  )
  await open(formation)
})

after(() => formation?.cluster.destroy())

told('a worker is switched over and restarted: clients of the coordinator wait, and see no error', async (t) => {
  const waits: string[] = []
  const { errors, committed } = await withClients(formation, async (clients) => {
    for (let round = 0; round < ROUNDS; round += 1) {
      clients.newRound()
      await switchOver(formation, 1)
      await clients.goOn(LIMIT_MS)
      waits.push(seconds(clients.longestMs()))
      await formation.knows([1], LIMIT_MS)
    }
    clients.newRound()
    const { name } = await formation.leader(1, LIMIT_MS)
    await order(formation, 'restart', 'shop', name, '--group', '1', '--force')
    await clients.goOn(LIMIT_MS)
    t.diagnostic(`restart: longest wait ${seconds(clients.longestMs())}`)
  })
  t.diagnostic(`${ROUNDS} switchovers, ${committed.length} rows: longest waits ${waits.join(', ')}`)
  assert.deepEqual(errors, [])
})

told(
  "after the host of a worker's primary is lost, the coordinator finds that worker's new primary, and clients commit again",
  async (t) => {
    const lost = await formation.healthy(2, LIMIT_MS)
    const { errors } = await withClients(formation, async (clients) => {
      clients.newRound()
      await lost.killHost()
      await formation.leader(2, LIMIT_MS, lost)
      await clients.goOn(LIMIT_MS)
      t.diagnostic(`longest time without a commit of one client: ${seconds(clients.longestMs())}`)
    })
    t.diagnostic(`${errors.length} errors, such as: ${[...new Set(errors)].slice(0, 3).join(' | ')}`)
    await formation.knows([2], LIMIT_MS)
    await lost.start()
    await formation.knows([2], LIMIT_MS)
  },
)

told(
  "invalid or forged requests to the coordinator's /citus endpoint cause no client error, and clients resume even if a request asks to hold them for a day",
  async (t) => {
    const coordinator = await formation.leader(0, LIMIT_MS)
    const { name } = await formation.leader(1, LIMIT_MS)
    const event = { type: 'before_demote', group: 1, leader: name, timeout: 86_400, cooldown: 86_400 }
    const cases = [
      [{ type: 'drop' }, 400],
      [{ group: '1; --' }, 400],
      [{ timeout: -1 }, 400],
      [{ group: 0 }, 200],
      [{ group: 1e30 }, 200],
      [{ leader: "x'\n" }, 200],
      [{}, 200],
    ] as const
    const { errors } = await withClients(formation, async (clients) => {
      for (const [change, status] of cases)
        assert.equal((await coordinator.rest('POST', '/citus', { ...event, ...change }, LIMIT_MS))?.status, status)
      await clients.goOn(LIMIT_MS)
      t.diagnostic(`longest wait ${seconds(clients.longestMs())}`)
    })
    assert.deepEqual(errors, [])
  },
)

told(
  'a worker is switched over while the coordinator is down, and the coordinator finds the new primary when it is back',
  async () => {
    const worker = await formation.healthy(1, LIMIT_MS)
    const from = worker.logSize()
    const coordinators = formation.groups[0] ?? []
    await Promise.all(coordinators.map((member) => member.killHost()))
    await switchOver(formation, 1)
    assert.match(worker.logSince(from), /The coordinator .*not notified of before_demote: /)
    for (const member of coordinators) await member.start()
    await formation.knows([0, 1, 2], LIMIT_MS)
    assert.deepEqual((await withClients(formation, async () => {})).errors, [])
  },
)

told(
  'after a switchover of the coordinator, its new primary has the addresses of all workers, and clients see no error',
  async () => {
    await switchOver(formation, 0)
    await formation.knows([0, 1, 2], LIMIT_MS)
    assert.deepEqual((await withClients(formation, async () => {})).errors, [])
  },
)

told('the coordinator learns of a new replica of a worker, and matriarchctl list shows all groups', async () => {
  await (await formation.add('w4', 2)).start()
  await formation.knows([2], LIMIT_MS)
  const table = await order(formation, 'list', 'shop')
  assert.match(table, /^\+ Citus cluster: shop -/)
  for (const [group, members] of formation.groups.entries())
    for (const { name } of members) assert.match(table, new RegExp(`^\\| +${group} \\| ${name} `, 'm'))
})
