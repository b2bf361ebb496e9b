import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { Cluster } from '../../test/harness/cluster.ts'
import { CountingClients } from '../../test/harness/counting-clients.ts'
import { Pooler } from '../../test/harness/pooler.ts'
import type { ServerAddress } from '../../test/harness/sql.ts'
import { destroyOnInterrupt } from '../interrupt.ts'
import { accountTable, failoverTable, KINDS, type Round, roundOf } from './account.ts'
import { EVENTS, type Event, happen, isEvent } from './events.ts'
import { Haproxy } from './haproxy.ts'

const USAGE = `usage: npm run bench -- switchovers [options]

Clients work through a PgBouncer with \`matriarch router\` while the primary moves and is restarted, and count their errors.

  --rounds N           switchovers, or as many of each event (default: ROUNDS in the environment, or 200)
  --clients 8,80       numbers of clients; each gets its part of the rounds (default 8,80)
  --events kill,freeze only these: ${EVENTS.join(', ')}
                       (default: switchover, and a quarter as many restart)
  --per-second N       transactions of all clients together (default 200)
  --beside-haproxy     as many clients go through HAProxy at the same time, with the checks of Patroni's sample
`

const LEGEND = `Waits are what a client took to commit a row, failed attempts included.
For each kind of client: median / 99 of 100`

const LIMIT_MS = 60_000
const RESTARTS_PER_SWITCHOVER = 0.25

interface Way {
  readonly name: string
  readonly address: ServerAddress
  /** Waits until the proxy has noticed all that happened to the cluster. */
  readonly settle: () => Promise<void>
}

interface Work {
  readonly pooler: Pooler
  readonly count: number
  readonly perSecond: number
  readonly events: readonly Event[]
}

async function main(): Promise<number> {
  const { values: options } = parseArgs({
    options: {
      rounds: { type: 'string', default: process.env['ROUNDS'] ?? '200' },
      clients: { type: 'string', default: '8,80' },
      events: { type: 'string' },
      'per-second': { type: 'string', default: '200' },
      'beside-haproxy': { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (options.help) {
    process.stdout.write(USAGE)
    return 0
  }
  const counts = options.clients.split(',').map(positive)
  const rounds = Math.ceil(positive(options.rounds) / counts.length)
  const events = options.events?.split(',').flatMap((event) => Array<Event>(rounds).fill(known(event))) ?? [
    ...Array<Event>(rounds).fill('switchover'),
    ...Array<Event>(Math.ceil(rounds * RESTARTS_PER_SWITCHOVER)).fill('restart'),
  ]
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'switchovers',
    members: ['db1', 'db2'],
    timing: { ttl: 20, loopWait: 2, retryTimeout: 3 },
    purpose: 'switchovers',
  })
  let pooler: Pooler | null = null
  let haproxy: Haproxy | null = null
  destroyOnInterrupt(cluster)
  const begun = performance.now()
  try {
    await cluster.bootstrap(LIMIT_MS)
    pooler = await Pooler.start(cluster)
    const ways: Way[] = [{ name: 'matriarch router', address: pooler.address, settle: () => Promise.resolve() }]
    if (options['beside-haproxy']) {
      const proxy = await Haproxy.start(cluster)
      haproxy = proxy
      await proxy.settle()
      ways.push({ name: 'HAProxy', address: proxy.address, settle: () => proxy.settle() })
    }
    const seen: Round[] = []
    const lost: Record<string, number> = Object.fromEntries(ways.map(({ name }) => [name, 0]))
    for (const count of counts) {
      const work = { pooler, count, perSecond: positive(options['per-second']), events }
      for (const [name, rows] of await withClients(cluster, ways, work, seen)) lost[name] = (lost[name] ?? 0) + rows
    }
    process.stdout.write(`\n${accountTable(seen)}\n${LEGEND}\n${failoverTable(seen)}`)
    for (const [name, rows] of Object.entries(lost)) process.stdout.write(`${name}: ${rows} rows lost\n`)
    process.stdout.write(`${Math.round((performance.now() - begun) / 1000)} s\n`)
    const ours = seen.filter(({ way }) => way === ways[0]?.name)
    return ours.some(({ errors, afterFailoverMs }) => errors > 0 && afterFailoverMs === null) ||
      Object.values(lost).some((rows) => rows > 0)
      ? 1
      : 0
  } finally {
    await pooler?.stop()
    await haproxy?.stop()
    await cluster.destroy()
  }
}

/** @returns for each route, the number of acknowledged rows that are missing afterwards */
async function withClients(
  cluster: Cluster,
  ways: readonly Way[],
  { pooler, count, perSecond, events }: Work,
  rounds: Round[],
): Promise<readonly (readonly [string, number])[]> {
  await cluster.healthy(LIMIT_MS)
  const kinds = Array.from({ length: count }, (_, i) => KINDS[i % KINDS.length] ?? 'keep')
  const groups = await Promise.all(
    ways.map(async ({ name, address }, i) => {
      const clients = await CountingClients.start(address, kinds, { perSecond, table: `counted_${i}` })
      return { name, clients }
    }),
  )
  try {
    for (const [round, event] of events.entries()) {
      const leader = await cluster.healthy(LIMIT_MS)
      const known = groups.map(({ clients }) => clients.errors.length)
      for (const { clients } of groups) clients.newRound()
      const { writableAt, mend } = await happen(event, { cluster, pooler, leader, limitMs: LIMIT_MS, round })
      await Promise.all(groups.map(({ clients }) => clients.goOn(LIMIT_MS)))
      for (const { settle } of ways) await settle()
      for (const [i, { name, clients }] of groups.entries()) {
        const round = roundOf(clients, known[i] ?? 0, { way: name, event, count, writableAt })
        rounds.push(round)
        process.stdout.write(`${JSON.stringify(round)}\n`)
        for (const error of clients.errors.slice(known[i], (known[i] ?? 0) + 3)) process.stdout.write(`  ${error}\n`)
      }
      await mend()
    }
  } finally {
    await Promise.all(groups.map(({ clients }) => clients.stop()))
  }
  return Promise.all(groups.map(async ({ name, clients }) => [name, (await clients.lost()).length] as const))
}

function known(event: string): Event {
  if (!isEvent(event)) throw new Error(`${event}: expected ${EVENTS.join(', ')}`)
  return event
}

function positive(text: string): number {
  const value = Number(text)
  if (!(value > 0)) throw new Error(`not a positive number: ${text}`)
  return value
}

main().then(
  (code) => exitAfterOutput(code),
  (error: unknown) => {
    process.stderr.write(`switchovers: ${error instanceof Error ? error.message : String(error)}\n`)
    exitAfterOutput(1)
  },
)
