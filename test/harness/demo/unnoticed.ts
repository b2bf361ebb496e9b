import { spawnSync } from 'node:child_process'
import type { Cluster } from '../cluster.ts'
import { CountingClients } from '../counting-clients.ts'
import { ctl } from '../ctl.ts'
import { Pooler } from '../pooler.ts'
import { sleep } from '../wait.ts'
import { bringUp, ROUTER_LOGIN, settledRows } from './herd.ts'
import { bad, chapter, clear, command, good, memberTable, progress, quote, say } from './screen.ts'

const LIMIT_MS = 60_000
const ROUNDS = 3
const KINDS = ['keep', 'keep', 'keep', 'keep', 'new', 'new', 'tx', 'tx'] as const

/** The primary moves, and is restarted, while an application works through a PgBouncer. @returns whether it saw no error */
export async function unnoticed(cluster: Cluster): Promise<boolean> {
  if (spawnSync('pgbouncer', ['--version']).error) {
    bad('PgBouncer is not installed: apt-get install pgbouncer')
    return false
  }
  await bringUp(cluster)
  chapter('A PgBouncer with `matriarch router` beside it, and an application of eight clients')
  const pooler = await Pooler.start(cluster, { credentials: ROUTER_LOGIN })
  const clients = await CountingClients.start(pooler.address, KINDS)
  try {
    await counting(clients, 1500)
    for (let round = 0; round < ROUNDS; round += 1) {
      const leader = await cluster.healthy(LIMIT_MS)
      await step(cluster, clients, ['switchover', cluster.scope, '--leader', leader.name, '--force'])
    }
    const leader = await cluster.healthy(LIMIT_MS)
    await step(cluster, clients, ['restart', cluster.scope, leader.name, '--force'])
    say(memberTable(await settledRows(cluster)))
  } finally {
    await clients.stop()
  }
  const lost = await clients.lost()
  await pooler.stop()
  return tellAccount(clients, lost)
}

/** @returns whether the application saw no error and lost no row */
export function tellAccount(clients: CountingClients, lost: readonly number[]): boolean {
  chapter('What the application saw')
  const tell = clients.errors.length + lost.length === 0 ? good : bad
  tell(`${clients.committed.length} transactions, ${clients.errors.length} errors, ${lost.length} rows lost`)
  quote(clients.errors.slice(0, 5).join('\n'))
  return clients.errors.length + lost.length === 0
}

async function step(cluster: Cluster, clients: CountingClients, words: readonly string[]): Promise<void> {
  chapter(words[0] === 'restart' ? 'PostgreSQL is restarted where it is' : 'The primary moves')
  command(`matriarchctl ${words.join(' ')}`)
  clients.newRound()
  const { code, stdout, stderr } = await ctl(cluster, words)
  if (code !== 0) throw new Error(`the command ended with code ${code}: ${stdout}${stderr}`)
  await clients.goOn(LIMIT_MS)
  await counting(clients, 1000)
  good(`errors so far: ${clients.errors.length}; the longest transaction took ${Math.round(clients.longestMs())} ms`)
}

export async function counting(
  clients: CountingClients,
  ms: number,
  signal = new AbortController().signal,
): Promise<void> {
  const end = performance.now() + ms
  while (performance.now() < end && !signal.aborted) {
    progress(`  ${clients.committed.length} transactions, ${clients.errors.length} errors`)
    await sleep(100)
  }
  clear()
}
