// Suites that start servers as processes of this machine.
import { join } from 'node:path'
import { findConsul } from '../consul.mjs'
import { findKubernetes } from '../kubernetes.mjs'
import { findPatroni, OLDER_PATRONIS } from '../patroni.mjs'
import { attempt, type Found, output } from '../provision/command.ts'
import { seaweedFs } from '../provision/conda.ts'
import { postgresBin } from '../provision/postgres.ts'
import { findZooKeeper } from '../zookeeper.mjs'
import { type Counts, NONE, sum } from './counts.ts'
import { say, type Variables } from './processes.ts'
import type { How, Run } from './run.ts'
import { findStack } from './stacks.ts'
import { named, tests, testsWith } from './test-files.ts'

/**
 * On the current versions. They come from a distribution that changes daily: where they cannot be had, the files run on
 * the machine's own, and are named as left out.
 */
export function onCurrent(run: Run, files: readonly string[], how: How): Promise<Counts> {
  const stack = findStack('current', run.options)
  if ('found' in stack) return run.tests(files, { ...how, ...stack.found, env: { ...stack.found.env, ...how.env } })
  say(`on the machine's own versions, since the current ones cannot be had: ${stack.missing}`)
  run.leaveOut('on current versions', files)
  return run.tests(files, how)
}

/** One of them needs an S3 server. */
export async function runPg(run: Run): Promise<Counts> {
  const weed = attempt(() => process.env['WEED'] ?? seaweedFs())
  const env = 'found' in weed ? { WEED: weed.found } : {}
  const lacking = 'missing' in weed ? run.missing('SeaweedFS', weed.missing, []) : NONE
  return sum(lacking, await onCurrent(run, testsWith('pg'), { minutes: 15, atOnce: 2, env }))
}

/** One file for each program whose version matters. */
const ON_OLDEST = named(
  'src/dcs/etcd3/contract.etcd',
  'src/backup/tools/pgbackrest.pg',
  'src/postgres/observation.pg',
  'src/router/pgbouncer/pooler.pg',
)

export async function runOldest(run: Run): Promise<Counts> {
  const life = named('test/acceptance/life')
  if (!run.isWhole('oldest')) run.leaveOut('./check --all runs it on the oldest versions', life)
  const files = run.isWhole('oldest') ? [...life, ...ON_OLDEST] : ON_OLDEST
  const stack = findStack('oldest', run.options)
  if ('missing' in stack) return run.missing('oldest versions', stack.missing, files)
  const { node, env } = stack.found
  return run.tests(files, { minutes: 8, atOnce: 2, node, env: { ...env, MATRIARCH_TEST_DCS: 'etcd3' } })
}

function asFound(variable: string, path: string | undefined, missing: string | undefined): Found<Variables> {
  return path === undefined ? { missing: missing ?? '' } : { found: { [variable]: path } }
}

/** The servers that have to be found first, by DCS. @returns how the tests learn where they are */
const FINDS: Readonly<Record<string, () => Found<Variables>>> = {
  consul() {
    const { program, missing } = findConsul()
    return asFound('CONSUL', program, missing)
  },
  kubernetes() {
    const { folder, missing } = findKubernetes()
    return asFound('KUBERNETES_BIN', folder, missing)
  },
  zookeeper() {
    const { folder, missing } = findZooKeeper()
    return asFound('ZOOKEEPER', folder, missing)
  },
}

async function withDcs(
  run: Run,
  dcs: string,
  files: readonly string[],
  work: (env: Variables) => Promise<Counts>,
): Promise<Counts> {
  const server = FINDS[dcs]?.() ?? { found: {} }
  return 'found' in server ? work(server.found) : run.missing(`${dcs} server`, server.missing, files)
}

/** These stay on the machine's versions: they are untried on the current ones. */
const ON_OWN = named(...['sites', 'watchdog', 'watched-store', 'why'].map((name) => `test/acceptance/${name}`))

/** All files, on etcd or on the DCS of `--dcs`. */
export function runAllAcceptance(run: Run): Promise<Counts> {
  const dcs = run.options.dcs ?? 'etcd3'
  const files = run.selected('acceptance', (file) => !file.includes('/long/'))
  const [own, current] = [files.filter((file) => ON_OWN.includes(file)), files.filter((file) => !ON_OWN.includes(file))]
  return withDcs(run, dcs, files, async (env) => {
    const how = { minutes: 40, atOnce: 2, env: { ...env, MATRIARCH_TEST_DCS: dcs } }
    return sum(await onCurrent(run, current, how), await run.tests(own, how))
  })
}

export function runAcceptance(run: Run, dcs: string, files: readonly string[]): Promise<Counts> {
  return withDcs(run, dcs, files, (env) =>
    run.tests(files, { minutes: 40, atOnce: 2, env: { ...env, MATRIARCH_TEST_DCS: dcs } }),
  )
}

/** The adapter, and for the sake of time one file of the acceptance tests. */
export function runDcs(run: Run, dcs: 'consul' | 'kubernetes' | 'zookeeper'): Promise<Counts> {
  const [adapter, life] = [testsWith(dcs), named('test/acceptance/life')]
  const pods = dcs === 'kubernetes' ? tests('test/kubernetes') : []
  return withDcs(run, dcs, [...adapter, ...life, ...pods], async (env) => {
    // Both mostly wait for leases to expire, so they share the CPUs well.
    const both = await Promise.all([
      run.tests([...adapter, ...pods], { minutes: 20, atOnce: 1, env }),
      runAcceptance(run, dcs, life),
    ])
    return sum(...both)
  })
}

/** What the chart makes; asked for by name, the tests with clusters too. */
export function runOperator(run: Run): Promise<Counts> {
  const files = run.selected('operator', (file) => file.endsWith('/chart.test.js'))
  return withDcs(run, 'kubernetes', files, (env) => run.tests(files, { minutes: 100, atOnce: 1, env }))
}

/** The migration there and back; asked for by name, everything that members of both kinds do together. */
export async function runPatroni(run: Run): Promise<Counts> {
  const files = run.selected('patroni', (file) => file.endsWith('/migration.test.js'))
  const { folder, missing } = findPatroni()
  if (!folder) return run.missing('Patroni', String(missing), files)
  for (const version of run.isWhole('patroni') ? OLDER_PATRONIS : []) {
    const older = findPatroni(version)
    if (!older.folder) say(`no Patroni ${version} here: ${older.missing}`)
  }
  const dcs = run.options.dcs ?? 'etcd3'
  return withDcs(run, dcs, files, (env) => {
    const how = { minutes: 60, atOnce: 2, env: { ...env, MATRIARCH_TEST_DCS: dcs, PATRONI: folder } }
    // The older Patronis predate PostgreSQL 18.
    return run.isWhole('patroni') ? run.tests(files, how) : onCurrent(run, files, how)
  })
}

/** From the machine's major version to a later one; asked for by name, with all faults and traps. */
export async function runUpgrade(run: Run): Promise<Counts> {
  const files = run.selected('upgrade', (file) => !file.includes('/long/'))
  const newer = attempt(() => {
    const own = Number(/ (\d+)/.exec(output(join(process.env['PGBIN'] ?? '', 'postgres'), ['--version']))?.[1])
    const major = String(Math.max(17, own + 1))
    return { MATRIARCH_NEWER_PG: postgresBin(major), MATRIARCH_NEWER_MAJOR: major }
  })
  if ('missing' in newer) return run.missing('newer PostgreSQL', newer.missing, files)
  const how = { minutes: 30, atOnce: 1, env: { ...newer.found, MATRIARCH_TEST_DCS: 'etcd3' } }
  const backups = files.filter((file) => file.endsWith('/backups.test.js'))
  const others = files.filter((file) => !backups.includes(file))
  // The machine's pgBackRest may not know the newer PostgreSQL. The older one stays the machine's.
  const older = process.env['PGBIN'] ?? ''
  const withBackups = { ...how, env: { ...how.env, PGBIN: older, PG_BIN: older } }
  return sum(await run.tests(others, how), backups.length > 0 ? await onCurrent(run, backups, withBackups) : NONE)
}
