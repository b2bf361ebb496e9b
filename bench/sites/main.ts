import { availableParallelism, loadavg } from 'node:os'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import type { Cluster } from '../../test/harness/cluster.ts'
import { CountingClients } from '../../test/harness/counting-clients.ts'
import { DrillClients } from '../../test/harness/drill-clients.ts'
import { Pooler } from '../../test/harness/pooler.ts'
import { TwoSites } from '../../test/harness/two-sites.ts'
import { until } from '../../test/harness/wait.ts'
import { destroyOnInterrupt } from '../interrupt.ts'

const USAGE = `usage: npm run bench -- site-swaps [options]     swaps a primary cluster and its standby cluster while clients write
  --swaps 20       how often
  --synchronous    both clusters have synchronous_mode with synchronous_mode_strict
  --router         the clients write through PgBouncer and the router, and must see no error
`
const HEAL_MS = 90_000
/** Acknowledged rows between two swaps. */
const ROWS_BETWEEN = 50

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

/** @returns whether no row was lost, and only one site was ever writable */
async function measure(sites: TwoSites, swaps: number): Promise<boolean> {
  const clients = await DrillClients.start(sites)
  const startedAt = performance.now()
  const writeSome = (): Promise<unknown> => {
    const enough = clients.commits.length + ROWS_BETWEEN
    return until('rows are acknowledged', HEAL_MS, () => clients.commits.length >= enough)
  }
  const gaps: number[] = []
  await writeSome()
  for (let swap = 1; swap <= swaps; swap++) {
    const since = performance.now()
    const { to, tookMs } = await swapOnce(sites, swap)
    await writeSome()
    const ms = clients.outageMs(since)
    gaps.push(ms)
    say(`swap ${swap} to ${to.scope}: ${seconds(ms)} without writes, the command took ${seconds(tookMs)}`)
  }
  const { acknowledged, lost, primaries, twoWriters } = await clients.findings(startedAt)
  const changes = primaries.length - 1
  await sayConditions(sites)
  say(
    `${swaps} swaps, ${changes} changes of the primary, ${twoWriters.length} split-brains, ${acknowledged} rows acknowledged, ${lost} lost`,
  )
  say(`without writes: ${spread(gaps)}`)
  return lost === 0 && twoWriters.length === 0 && changes === swaps
}

/** @returns whether no client saw an error, and no row was lost */
async function measureBehindRouter(sites: TwoSites, swaps: number): Promise<boolean> {
  const pooler = await Pooler.start(sites.east, { partner: sites.west })
  try {
    const clients = await CountingClients.start(pooler.address, ['keep', 'new', 'tx'])
    const waits: number[] = []
    for (let swap = 1; swap <= swaps; swap++) {
      await clients.goOn(HEAL_MS)
      clients.newRound()
      const { to } = await swapOnce(sites, swap)
      await clients.goOn(HEAL_MS)
      waits.push(clients.longestMs())
      say(`swap ${swap} to ${to.scope}: clients waited ${seconds(clients.longestMs())}`)
    }
    await clients.stop()
    const { errors, committed } = clients
    const lost = await clients.lost()
    for (const error of new Set(errors)) say(`error: ${error}`)
    await sayConditions(sites)
    say(`${swaps} swaps, ${errors.length} errors, ${committed.length} rows acknowledged, ${lost.length} lost`)
    say(`the longest wait in each swap: ${spread(waits)}`)
    return errors.length === 0 && lost.length === 0
  } finally {
    await pooler.stop()
  }
}

/** Returns when all members stream again. `tookMs` is the time of the command alone. */
async function swapOnce(sites: TwoSites, swap: number): Promise<{ readonly to: Cluster; readonly tookMs: number }> {
  const to = swap % 2 === 1 ? sites.west : sites.east
  const since = performance.now()
  const { code, stdout, stderr } = await sites.swap(to)
  if (code !== 0)
    throw new Error(`swap ${swap} failed:\n${stdout}${stderr}${sites.east.logTails(30)}\n${sites.west.logTails(30)}`)
  const tookMs = performance.now() - since
  await sites.healthy(HEAL_MS)
  return { to, tookMs }
}

async function sayConditions(sites: TwoSites): Promise<void> {
  const [version] = await (await sites.healthy(HEAL_MS)).sql('SHOW server_version')
  say(
    `PostgreSQL ${String(version?.['server_version'])}, load ${loadavg()[0]?.toFixed(1)} on ${availableParallelism()} CPUs`,
  )
}

function spread(times: readonly number[]): string {
  const sorted = times.toSorted((a, b) => a - b)
  const median = ((sorted[(times.length - 1) >> 1] ?? 0) + (sorted[times.length >> 1] ?? 0)) / 2
  return `median ${seconds(median)}, longest ${seconds(Math.max(...times))}`
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`
}

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      swaps: { type: 'string', default: '20' },
      synchronous: { type: 'boolean', default: false },
      router: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (values.help || !/^[1-9]\d*$/.test(values.swaps)) {
    process.stdout.write(USAGE)
    return values.help ? 0 : 2
  }
  const clusters: Cluster[] = []
  try {
    const sites = await TwoSites.start({
      checkout: process.cwd(),
      timing: { ttl: 30, loopWait: 10, retryTimeout: 10 },
      dcs: values.synchronous ? { synchronous_mode: true, synchronous_mode_strict: true } : {},
      created(cluster) {
        clusters.push(cluster)
        destroyOnInterrupt(cluster)
      },
    })
    return (await (values.router ? measureBehindRouter : measure)(sites, Number(values.swaps))) ? 0 : 1
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.destroy()))
  }
}

void main().then((code) => exitAfterOutput(code))
