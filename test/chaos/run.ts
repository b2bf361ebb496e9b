import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Layout } from '../harness/layout.ts'
import type { Timing } from '../harness/member.ts'
import { asUser, serverUser } from '../harness/server-user.ts'
import { until } from '../harness/wait.ts'
import { Rng } from '../simulation/engine/random.ts'
import { checkBackups, setUpBackups } from './backups.ts'
import { CAUSES, namingReport, namings } from './causes.ts'
import { check, type Expectation, type Mode, type Verdict, type Violation } from './checker.ts'
import { ClaimKeeper, claimCounts, wrongClaims } from './claims.ts'
import { Clients } from './clients.ts'
import type { FaultRecord, History } from './history.ts'
import { Inquiry } from './inquiry.ts'
import { checkIntegrity } from './integrity.ts'
import type { Machine } from './machine.ts'
import { Nemesis } from './nemesis.ts'
import { type FaultName, planFaults, planSingleFaults } from './plan.ts'
import { runRounds, type Tally } from './rounds.ts'
import { electionAt, watchElections } from './store-elections.ts'
import { ACCOUNTS, createTables, OPENING_BALANCE, readFinalState } from './tables.ts'
import { MAXIMUM_LAG, World } from './world.ts'

export interface RunOptions {
  readonly seed: string
  readonly lengthMs: number
  readonly mode: Mode
  readonly layout: Layout
  readonly timing: Timing
  readonly roundTripMs?: number
  readonly kinds: readonly FaultName[]
  readonly machine: Machine
  /** The number of members of the quick start's cluster, or `null` for three members and etcd. */
  readonly quickStart: number | null
  /** The rounds of the quick start's cluster start from ordinary states, and have maintenance. */
  readonly isOrdinary: boolean
  /** Whether the claims of `status` and `why` are compared with what happens. */
  readonly verdict: boolean
  /**
   * If this is not 0, that many faults are injected one at a time, each into a healthy cluster, instead of a random plan that lasts `lengthMs`. It
   * needs `verdict`.
   */
  readonly singleFaults: number
  /** The logs stay also when nothing was wrong. */
  readonly keep: boolean
  readonly say: (text: string) => void
  readonly signal: AbortSignal
}

export interface RunResult {
  readonly verdict: Verdict
  readonly faults: readonly FaultRecord[]
  readonly lengthMs: number
  /** The time from the end of the last fault until all members streamed, or `null` if they did not within the limit. */
  readonly healedMs: number | null
  readonly unexpectedEnds: readonly string[]
  readonly tally: Tally
  readonly interruptions: Clients['interruptions']
  /** What the check of the backups has found. */
  readonly backups: readonly string[]
  /** What the dashboards said and how soon they named the faults, or `null` if they were not asked. */
  readonly pages: string | null
  /** The folder with logs and journals, or `null` if nothing was wrong and it was removed. */
  readonly folder: string | null
}

const BOOTSTRAP_LIMIT_MS = 120_000
/** This allows for a new primary, and for replicas that have to be rewound or reinitialized. */
const HEAL_LIMIT_MS = 120_000
const CATCH_UP_LIMIT_MS = 30_000

/** One run of the clients against faults, and what came of it. */
export async function runChaos(options: RunOptions): Promise<RunResult> {
  const { quickStart, say, signal } = options
  const world = await World.create({ ...options, hasVolumes: quickStart !== null, hasDefaults: true })
  let keep = true
  try {
    say(`everything is below ${world.cluster.folder}`)
    if (quickStart === null) await world.cluster.bootstrap(BOOTSTRAP_LIMIT_MS)
    else {
      for (const member of world.cluster.members) await member.start()
      await world.healthy(2 * BOOTSTRAP_LIMIT_MS)
    }
    await createTables(
      await world.cluster.writable(BOOTSTRAP_LIMIT_MS),
      quickStart === null ? null : world.makeTablespaceDirectory(),
    )
    if (quickStart !== null) await setUpBackups(world)
    const result = await attack(world, options)
    keep = options.keep || result.verdict.violations.length > 0 || signal.aborted
    return { ...result, folder: keep ? world.cluster.folder : null }
  } finally {
    await world.close({ keep })
  }
}

async function attack(world: World, options: RunOptions): Promise<Omit<RunResult, 'folder'>> {
  const { seed, lengthMs, mode, kinds, say, signal } = options
  const rng = new Rng(seed)
  const clients = Clients.start(
    world.cluster.members,
    mode,
    rng.fork('clients'),
    options.quickStart === null ? 'light' : 'heavy',
  )
  const page = options.verdict ? new ClaimKeeper(world.cluster.members, () => clients.now()) : null
  const inquiry = page && new Inquiry(world, () => clients.now())
  say(`the clients begin at ${new Date().toISOString()}`)
  const tell = (text: string): void => say(`${(clients.now() / 1000).toFixed(1).padStart(7)} s  ${text}`)
  const nemesis = new Nemesis(world, clients, tell)
  const elections: FaultRecord[] = []
  const endWatch = watchElections(world.stores, ({ name }) => {
    tell(`${name} has become the leader of etcd`)
    elections.push(electionAt(clients.now(), name))
  })
  const unhealed: Violation[] = []
  const tally: Tally = { rounds: 0, neededPerson: [] }
  try {
    if (page && options.singleFaults > 0) {
      const named = kinds.filter((kind) => CAUSES[kind])
      for (const fault of planSingleFaults(rng.fork('faults'), options.singleFaults, named)) {
        if (signal.aborted) break
        await world.cluster.healthy(HEAL_LIMIT_MS)
        // Otherwise a problem that the dashboards still show from the last fault would count as their report of the next one.
        await until('no page names the next fault', HEAL_LIMIT_MS, () =>
          page.latest.every(({ problems }) => !problems.some(({ text }) => CAUSES[fault.kind]?.test(text))),
        )
        await nemesis.run([fault], signal)
      }
    } else if (options.quickStart !== null) {
      const plan = { rng: rng.fork('faults'), kinds, lengthMs, isOrdinary: options.isOrdinary }
      unhealed.push(...(await runRounds({ world, clients, nemesis, say: tell, signal, tally }, plan)))
    } else await nemesis.run(planFaults(rng.fork('faults'), lengthMs, kinds), signal)
  } catch (error) {
    // What the clients saw before this error is still checked.
    const reason = error instanceof Error ? error.message : String(error)
    unhealed.push({ rule: 'nemesis', text: `the faults could not be carried out to the end: ${reason}` })
    await world.network.restore()
  }
  const from = clients.now()
  let healedMs: number | null = null
  try {
    await world.healthy(unhealed.some(({ rule }) => rule === 'healing') ? 0 : HEAL_LIMIT_MS)
    healedMs = clients.now() - from
  } catch (error) {
    unhealed.push({ rule: 'healing', text: error instanceof Error ? error.message : String(error) })
  }
  await endWatch()
  await page?.stop()
  await inquiry?.stop()
  await clients.stop()
  const ranMs = clients.now()
  const heard = page && inquiry?.judge(page.claims, clients, nemesis.records, options.timing)
  const pages =
    page &&
    `the members said: ${claimCounts(page.claims)}\n${heard?.summary}\n${namingReport(namings(nemesis.records, page.claims))}`
  const wrong = page ? [...wrongClaims(page.claims, clients), ...(heard?.violations ?? [])] : []
  const records = [...nemesis.records, ...elections]
  try {
    const { backups, ...judged } = await judge(
      world,
      clients,
      { records, destructions: nemesis.destructions },
      options,
      unhealed,
    )
    const verdict = { ...judged, violations: [...judged.violations, ...nemesis.violations, ...wrong] }
    if (verdict.violations.length > 0) saveEvidence(world, clients, records, verdict)
    return {
      verdict,
      pages,
      faults: nemesis.records,
      lengthMs: ranMs,
      healedMs,
      unexpectedEnds: nemesis.unexpectedEnds,
      tally,
      interruptions: clients.interruptions,
      backups,
    }
  } catch (error) {
    saveEvidence(world, clients, records, null)
    throw error
  }
}

async function judge(
  world: World,
  history: History,
  { records, destructions }: Pick<Nemesis, 'records' | 'destructions'>,
  { mode, timing, quickStart, say }: RunOptions,
  unhealed: readonly Violation[],
): Promise<Verdict & Pick<RunResult, 'backups'>> {
  const final = await readFinalState(
    await world.cluster.writable(unhealed.length > 0 ? CATCH_UP_LIMIT_MS : HEAL_LIMIT_MS),
  )
  const isHealthy = !unhealed.some(({ rule }) => rule === 'healing')
  const backups = quickStart === null || isHealthy ? [] : ['the backups were not checked']
  const damage =
    quickStart !== null && isHealthy ? await checkBackups(world, history, final, (line) => backups.push(line)) : []
  const differences = isHealthy ? await checkIntegrity(world.cluster) : []
  say(`table hashes, pg_amcheck and pg_checksums: ${isHealthy ? `${differences.length} findings` : 'not run'}`)
  const verdict = check(history, final, records, expectationOf(world, { mode, timing }), destructions)
  return { ...verdict, backups, violations: [...verdict.violations, ...unhealed, ...damage, ...differences] }
}

export function expectationOf(world: World, { mode, timing }: Pick<RunOptions, 'mode' | 'timing'>): Expectation {
  return {
    mode,
    size: world.names.length,
    isStrict: world.isStrict,
    ttlMs: timing.ttl * 1000,
    loopWaitMs: timing.loopWait * 1000,
    retryTimeoutMs: timing.retryTimeout * 1000,
    maximumLag: MAXIMUM_LAG,
    accounts: ACCOUNTS,
    openingBalance: OPENING_BALANCE,
  }
}

/** @param verdict `null` if none was reached */
function saveEvidence(world: World, history: History, faults: readonly FaultRecord[], verdict: Verdict | null): void {
  const folder = join(world.cluster.folder, 'evidence')
  const { rows, transfers, appends, totals, streams, reads } = history
  asUser(serverUser(), () => {
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'history.json'), JSON.stringify({ rows, transfers, appends, totals, streams, reads }))
    writeFileSync(join(folder, 'faults.json'), JSON.stringify(faults, null, 1))
    if (!verdict) return
    const { violations, outages } = verdict
    writeFileSync(join(folder, 'verdict.json'), JSON.stringify({ violations, outages }, null, 1))
  })
}
