// The suites behind ./check. Prints `N passed, N failed` over all of them as its last line.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { findConsul } from './consul.mjs'
import { DEBIAN_ARCHIVE, whyNoHosts } from './debian.mjs'
import { imageArchive, recipe } from './image.mjs'
import { findKubernetes } from './kubernetes.mjs'
import { runLint } from './lint.mjs'
import { findNewerPostgres } from './newer-postgres.mjs'
import { MAJORS, otherPostgres } from './other-postgres.mjs'
import { findPatroni, OLDER_PATRONIS } from './patroni.mjs'
import { pathWithPromtool } from './promtool.mjs'
import { globSources } from './sources.mjs'
import { grouped, isPure } from './test-groups.mjs'
import { findZooKeeper } from './zookeeper.mjs'

const BUILT = '.build/all'
const MINUTE = 60_000
/** On which acceptance tests can run; `undefined`: as each suite has it. */
const STORES = [undefined, 'etcd3', 'etcd', 'raft', 'consul', 'kubernetes', 'zookeeper']

const { values: options } = parseArgs({
  options: {
    all: { type: 'boolean', default: false },
    fast: { type: 'boolean', default: false },
    quick: { type: 'boolean', default: false },
    only: { type: 'string', multiple: true, default: [] },
    node: { type: 'string' },
    pg: { type: 'string' },
    dcs: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

/**
 * Needed by tests: `x.pg.test.ts` PostgreSQL, `x.etcd.test.ts` etcd, `x.consul.test.ts` Consul, `x.kubernetes.test.ts` an API
 * server of Kubernetes, `x.zookeeper.test.ts` ZooKeeper, everything else in src/ nothing.
 */
const isPg = (file) => file.endsWith('.pg.test.js')
const isStore = (file) => file.endsWith('.etcd.test.js')
const isConsul = (file) => file.endsWith('.consul.test.js')
const isKubernetes = (file) => file.endsWith('.kubernetes.test.js')
const isZooKeeper = (file) => file.endsWith('.zookeeper.test.js')
const needsNothing = (file) => ![isPg, isStore, isConsul, isKubernetes, isZooKeeper].some((needs) => needs(file))
/** Enough that the longest of them does not run alone at the end. */
const GROUPS = 6
const pureTests = () => grouped(tests('src').filter(needsNothing).filter(isPure), BUILT, GROUPS)
const unitTests = () => [
  ...pureTests(),
  ...['src', 'test/harness', 'bench', 'test/chaos', 'test/security', 'test/repository']
    .flatMap(tests)
    .filter((file) => needsNothing(file) && !(file.startsWith(`${BUILT}/src/`) && isPure(file))),
]

const SUITES = [
  { name: 'static', title: 'types, lint, format, rooms, dependencies', quick: true, run: async () => runLint() },
  {
    name: 'unit',
    title: 'unit tests',
    quick: true,
    run: runUnit,
  },
  {
    name: 'store',
    title: 'tests with etcd',
    run: () => runTests(tests('src').filter(isStore), { limit: 8 * MINUTE, atOnce: 2 }),
  },
  {
    name: 'pg',
    title: 'tests with PostgreSQL',
    run: () => runTests(tests('src').filter(isPg), { limit: 15 * MINUTE, atOnce: 2 }),
  },
  { name: 'sim', title: 'simulation', run: runSimulation },
  {
    name: 'acceptance',
    title: `acceptance tests (real PostgreSQL, ${options.dcs ?? 'etcd3'} and agents)`,
    run: () => runAcceptance(options.dcs ?? 'etcd3'),
  },
  {
    name: 'raft',
    title: 'acceptance tests on the embedded Raft, the essential ones',
    run: () => runAcceptance('raft', ESSENTIAL),
  },
  { name: 'consul', title: 'tests with Consul, and acceptance tests on it', run: runConsul },
  {
    name: 'kubernetes',
    title: 'tests with an API server of Kubernetes, and acceptance tests on it',
    run: runKubernetes,
  },
  { name: 'operator', title: 'the operator: Helm chart, backups, clones, standby clusters, plugin', run: runOperator },
  { name: 'zookeeper', title: 'tests with ZooKeeper, and acceptance tests on it', run: runZooKeeper },
  { name: 'patroni', title: 'members of Patroni beside ours', run: runPatroni },
  { name: 'release', title: 'installation by npm, and a rolling upgrade from the last release', run: runRelease },
  { name: 'packages', title: 'packages, unpacked', run: runPackages },
  { name: 'upgrade', title: 'a new major version of PostgreSQL, and back', run: runUpgrade },
  { name: 'installation', title: 'installation on fresh Debian hosts', run: runInstallation },
  { name: 'siege', title: 'siege (a hostile user of the host, a hostile client)', run: runSiege },
  { name: 'chaos', title: 'chaos (hosts of their own, faults, clients that keep account)', run: runChaos },
]

/** Which of the acceptance tests are repeated on the other store; with `--dcs raft` all of them run on it. */
const ESSENTIAL = ['life', 'outages']
/** On each of the others, for the sake of time; `--only acceptance --dcs NAME` runs all of them there. */
const LIFE = ['life']

const SKIPPED = { passed: 0, failed: 0, skipped: 1 }
/** A suite whose server or package cannot be had. CI must not pass without it. */
const MISSING = process.env.CI === 'true' ? { passed: 0, failed: 1, skipped: 0 } : SKIPPED

/** Test files that only `--all`, or `--only` with their suite, would have run. */
const leftOut = []

const runsWhole = (suite) => options.all || options.only.includes(suite)

/** The test files below test/SUITE that this run includes. */
function selected(suite, isShort) {
  const files = tests(`test/${suite}`)
  if (runsWhole(suite)) return files
  leftOut.push(...files.filter((file) => !isShort(file)))
  return files.filter(isShort)
}

function runRelease() {
  return runTests(tests('test/release'), { limit: 15 * MINUTE, atOnce: 2 })
}

function runUnit() {
  const env = options.quick ? {} : { PATH: pathWithPromtool() }
  // Some wait for sockets and processes: others use the processors meanwhile.
  return runTests(unitTests(), { limit: 15 * MINUTE, atOnce: 3, env })
}

/** On the real thing, which may have to be fetched. Where it cannot be had, one line says why. */
async function runConsul() {
  if (!hasConsul()) return MISSING
  const adapter = await runTests(tests('src').filter(isConsul), { limit: 8 * MINUTE, atOnce: 1 })
  const clusters = await runAcceptance('consul', LIFE)
  return Object.fromEntries(Object.keys(adapter).map((key) => [key, adapter[key] + clusters[key]]))
}

function hasConsul() {
  const { program, missing } = findConsul()
  if (program) process.env.CONSUL = program
  else process.stdout.write(`    missing: no Consul here: ${missing}\n`)
  return program !== undefined
}

/** On a real API server, which is installed once. Where it cannot be had, one line says why. */
async function runKubernetes() {
  if (!hasApiServer()) return MISSING
  const adapter = await runTests(tests('src').filter(isKubernetes), { limit: 8 * MINUTE, atOnce: 1 })
  const clusters = await runAcceptance('kubernetes', LIFE)
  const pods = await runTests(tests('test/kubernetes'), { limit: 15 * MINUTE, atOnce: 1 })
  return Object.fromEntries(Object.keys(adapter).map((key) => [key, adapter[key] + clusters[key] + pods[key]]))
}

/** What the chart makes; asked for by name, the stories with clusters too. */
function runOperator() {
  if (!hasApiServer()) return MISSING
  const files = selected('operator', (file) => file.endsWith('/chart.test.js'))
  return runTests(files, { limit: 60 * MINUTE, atOnce: 1 })
}

function hasApiServer() {
  const { folder, missing } = findKubernetes()
  if (folder) process.env.KUBERNETES_BIN = folder
  else process.stdout.write(`    missing: no control plane of Kubernetes here: ${missing}\n`)
  return folder !== undefined
}

async function runZooKeeper() {
  if (!hasZooKeeper()) return MISSING
  const adapter = await runTests(tests('src').filter(isZooKeeper), { limit: 8 * MINUTE, atOnce: 1 })
  const clusters = await runAcceptance('zookeeper', LIFE)
  return Object.fromEntries(Object.keys(adapter).map((key) => [key, adapter[key] + clusters[key]]))
}

function hasZooKeeper() {
  const { folder, missing } = findZooKeeper()
  if (folder) process.env.ZOOKEEPER = folder
  else process.stdout.write(`    missing: no ZooKeeper here: ${missing}\n`)
  return folder !== undefined
}

/** The migration there and back; asked for by name, everything that members of both kinds do together. */
function runPatroni() {
  const { folder, missing } = findPatroni()
  if (!folder) {
    process.stdout.write(`    missing: no Patroni here: ${missing}\n`)
    return MISSING
  }
  if (FINDS[options.dcs]?.() === false) return MISSING
  for (const version of runsWhole('patroni') ? OLDER_PATRONIS : []) {
    const older = findPatroni(version)
    if (!older.folder) process.stdout.write(`    no Patroni ${version} here: ${older.missing}\n`)
  }
  const files = selected('patroni', (file) => file.endsWith('/migration.test.js'))
  const env = { MATRIARCH_TEST_DCS: options.dcs ?? 'etcd3', PATRONI: folder }
  return runTests(files, { limit: 60 * MINUTE, atOnce: 2, env })
}

/** With two major versions; asked for by name, with all faults and traps. Where the newer one cannot be had, one line says why. */
function runUpgrade() {
  const { binDir, major, missing, notPermitted } = findNewerPostgres()
  if (!binDir) {
    process.stdout.write(`    missing: no newer PostgreSQL here: ${missing}\n`)
    return notPermitted ? SKIPPED : MISSING
  }
  const env = { MATRIARCH_TEST_DCS: 'etcd3', MATRIARCH_NEWER_PG: binDir, MATRIARCH_NEWER_MAJOR: major }
  const files = selected('upgrade', (file) => !file.includes('/long/'))
  return runTests(files, { limit: 30 * MINUTE, atOnce: 1, env })
}

/** What has to be found first, by store. */
const FINDS = { consul: hasConsul, kubernetes: hasApiServer, zookeeper: hasZooKeeper }

/** One package of each kind that the next suite does not install; the .rpm for the other kind of processors. */
async function runPackages() {
  const folder = temporaryFolder()
  try {
    const hasRpm = spawnSync('rpmbuild', ['--version']).status === 0
    if (!hasRpm) process.stdout.write('    no .rpm is made: rpmbuild is not installed\n')
    const other = process.arch === 'x64' ? 'arm64' : 'x64'
    const kinds = [['tar', process.arch], ['small', process.arch], ...(hasRpm ? [['rpm', other]] : [])]
    for (const [kind, architecture] of kinds) {
      const status = await makePackage(folder, ['--only', kind, '--arch', architecture], folder)
      if (status === UNREACHABLE) {
        process.stdout.write('    missing: the npm registry does not give what belongs into a package\n')
        return MISSING
      }
      if (status !== 0) return { passed: 0, failed: 1, skipped: 0 }
    }
    return await runTests(tests('packaging'), { limit: 5 * MINUTE, atOnce: 1, env: { MATRIARCH_PACKAGES: folder } })
  } finally {
    await removeTree(folder)
  }
}

/** Hardly compressed. @returns the exit status of packaging/build.mjs */
function makePackage(out, args, TMPDIR) {
  return runFor(5 * MINUTE, ['packaging/build.mjs', '--fast', '--out', out, ...args], { TMPDIR })
}

/** The packages as users get them, hardly compressed. Where they or the hosts cannot be had, one line says why. */
async function runInstallation() {
  const skipped = (reason) => {
    process.stdout.write(`    missing: no fresh Debian hosts here: ${reason}\n`)
    return MISSING
  }
  const obstacle = whyNoHosts()
  if (obstacle !== null) return skipped(obstacle)
  const folder = temporaryFolder()
  try {
    if (!existsSync(DEBIAN_ARCHIVE)) {
      process.stdout.write(`    fetching Debian into ${DEBIAN_ARCHIVE}, once: some minutes\n`)
      const status = await runFor(6 * MINUTE, ['scripts/debian.mjs'])
      if (status !== 0) return skipped(status === TOO_LONG ? 'it was not fetched in time' : 'it cannot be fetched')
    }
    const debs = []
    for (const version of [[], ['--version', '4.99.0']]) {
      const out = join(folder, String(debs.length))
      const status = await makePackage(out, ['--only', 'deb', '--arch', process.arch, ...version], folder)
      if (status === TOO_LONG) return skipped('a package was not made in time')
      if (status === UNREACHABLE) return skipped('the npm registry does not give what belongs into a package')
      if (status !== 0) return { passed: 0, failed: 1, skipped: 0 }
      debs.push(
        join(
          out,
          readdirSync(out).find((name) => name.endsWith('.deb')),
        ),
      )
    }
    const env = {
      MATRIARCH_DEBIAN: DEBIAN_ARCHIVE,
      MATRIARCH_DEB: debs[0],
      MATRIARCH_OLDER_DEB: debs[1],
      ...(await imageVariables(dirname(debs[0]))),
    }
    return await runTests(tests('test/installation'), { limit: 25 * MINUTE, atOnce: 1, env })
  } finally {
    await removeTree(folder)
  }
}

/** For the test of the container image. @param packages the folder with the package that goes into it */
async function imageVariables(packages) {
  const archive = imageArchive()
  if (!existsSync(archive)) {
    process.stdout.write(`    fetching the programs of the container image into ${archive}, once: some minutes\n`)
    if ((await runFor(8 * MINUTE, ['scripts/image.mjs'])) !== 0) return {}
  }
  const { fromHere, first } = recipe(packages)
  return { MATRIARCH_IMAGE: archive, MATRIARCH_IMAGE_PREPARE: fromHere, MATRIARCH_IMAGE_FIRST: first }
}

/** How packaging/build.mjs ends where the npm registry does not answer. */
const UNREACHABLE = 3
/** What `run` returns for a command that did not end in time. */
const TOO_LONG = 124

/** One of our scripts, ended with all that it started when its time is over: the network may hang. */
function runFor(limit, script, env = {}) {
  return run(process.execPath, script, env, limit, 'ended')
}

function runAcceptance(dcs, names) {
  if (FINDS[dcs]?.() === false) return MISSING
  const files = names
    ? tests('test/acceptance').filter((file) => names.some((name) => file.endsWith(`/${name}.test.js`)))
    : selected('acceptance', (file) => !file.includes('/long/'))
  return runTests(files, { limit: 40 * MINUTE, atOnce: 2, env: { MATRIARCH_TEST_DCS: dcs } })
}

function tests(folder) {
  return globSources(`${BUILT}/${folder}`, '.test.js')
}

/** Repeated at the end: the output is long, and many readers see only its last lines. */
const allFailures = []

/** Runs test files with node:test and counts. A suite that does not end in time counts as one failure more. */
async function runTests(files, { limit, atOnce, env = {} }) {
  if (files.length === 0) return { passed: 0, failed: 0, skipped: 0 }
  const directory = temporaryFolder()
  // Not in that one: the servers' user could put a link there, and we write as root.
  const own = mkdtempSync(join(tmpdir(), 'matriarch-counts-'))
  const counted = join(own, 'counts.json')
  const args = [
    '--enable-source-maps',
    '--test',
    `--test-concurrency=${atOnce}`,
    `--test-reporter=${resolve('scripts/reporter.mjs')}`,
    ...files,
  ]
  const status = await run(process.execPath, args, { ...env, MATRIARCH_TEST_COUNTS: counted, TMPDIR: directory }, limit)
  endWhatWorksIn(directory)
  const { counts, failures } = existsSync(counted)
    ? JSON.parse(readFileSync(counted, 'utf8'))
    : { counts: { passed: 0, failed: 0, skipped: 0 }, failures: [] }
  allFailures.push(...failures)
  await removeTree(directory)
  await removeTree(own)
  if (status !== 0 && counts.failed === 0) counts.failed = 1
  return counts
}

/** By `rm`: a folder that another user exchanges for a link meanwhile leads it nowhere else. */
async function removeTree(path) {
  for (let attempt = 0; attempt < 10; attempt += 1) {
    if (spawnSync('rm', ['-rf', '--', path], { stdio: 'ignore' }).status === 0) return
    await sleep(100)
  }
}

/** Servers run as other users: open to all, as /tmp is. */
function temporaryFolder() {
  const directory = mkdtempSync(join(tmpdir(), 'matriarch-check-'))
  chmodSync(directory, 0o1777)
  return directory
}

/**
 * Kills what a suite has left running: it was interrupted, or a test failed before it could end it. Servers have sessions of
 * their own, so they are known by the folder in which they work, and other programs by the temporary folder they were given.
 */
function endWhatWorksIn(directory) {
  // An agent may start its server anew while we look: once more, and then again.
  for (let pass = 0; pass < 20; pass += 1) {
    for (const { pid, title } of processesIn(directory)) {
      process.stdout.write(`    left running, killed: ${title}\n`)
      try {
        process.kill(pid, 'SIGKILL')
      } catch {
        // It has ended by itself.
      }
    }
  }
}

function processesIn(directory) {
  return readdirSync('/proc').flatMap((name) => {
    try {
      if (!/^\d+$/.test(name) || !belongsTo(name, directory)) return []
      return [
        { pid: Number(name), title: readFileSync(`/proc/${name}/cmdline`, 'utf8').replaceAll('\0', ' ').slice(0, 120) },
      ]
    } catch {
      // It has ended, or belongs to somebody else.
      return []
    }
  })
}

function belongsTo(pid, directory) {
  return (
    readlinkSync(`/proc/${pid}/cwd`).startsWith(`${directory}/`) ||
    readFileSync(`/proc/${pid}/environ`, 'latin1').split('\0').includes(`TMPDIR=${directory}`)
  )
}

async function runSimulation() {
  const counts = await runTests(tests('test/simulation'), { limit: 6 * MINUTE, atOnce: 2 })
  for (const [script, ...args] of [['sim'], ['sim-raft', '--seeds', '100']]) {
    const status = await run(process.execPath, [`.build/tools/${script}.mjs`, ...args], {}, 6 * MINUTE)
    counts[status === 0 ? 'passed' : 'failed'] += 1
  }
  return counts
}

/** Forty seconds, in which each server and one agent are restarted. */
async function runSiege() {
  return outcomeOf(
    await run(process.execPath, ['.build/tools/siege.cjs', '--minutes', '0.7', '--seed', '1'], {}, 6 * MINUTE),
  )
}

/** A minute with three members, three store servers and a few faults. */
async function runChaos() {
  const args = ['--minutes', '1', '--seed', '1091', '--mode', 'quorum', '--quiet']
  const status = await run(process.execPath, ['.build/tools/chaos.cjs', ...args], {}, 8 * MINUTE)
  return outcomeOf(status)
}

function outcomeOf(status) {
  const outcome = status === 0 ? 'passed' : status === NOT_PERMITTED ? 'skipped' : 'failed'
  return { passed: 0, failed: 0, skipped: 0, [outcome]: 1 }
}

/** How chaos and the siege end where this machine does not permit it; it has printed why. */
const NOT_PERMITTED = 3

/** Ctrl-C, `kill`, and the end of the terminal, to which nothing can be written from then on. */
const INTERRUPTIONS = ['SIGINT', 'SIGTERM', 'SIGHUP']
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)

/**
 * What it writes goes through a pipe, also where we have a terminal: tests see the same here as in CI. (In a terminal Node
 * tells them to write in colours.)
 * @returns the exit status; not 0 for a command that did not end within `limit` and was killed with all it started
 */
function run(command, args, env, limit, verdict = 'FAILED') {
  return new Promise((done) => {
    const child = spawn(command, args, {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, FORCE_COLOR: undefined, ...env },
      detached: true,
    })
    child.stdout.pipe(process.stdout, { end: false })
    child.stderr.pipe(process.stderr, { end: false })
    const kill = () => process.kill(-child.pid, 'SIGKILL')
    let isLate = false
    const timer = setTimeout(() => {
      process.stdout.write(`    ${verdict}: did not end within ${limit / MINUTE} minutes\n`)
      isLate = true
      kill()
    }, limit)
    // More than one may come: a terminal that closes tells its shell, and the shell tells us.
    const interrupted = () => {
      process.exitCode = 130
      try {
        process.kill(-child.pid, 'SIGTERM')
      } catch {
        // It has ended already.
      }
    }
    for (const signal of INTERRUPTIONS) process.on(signal, interrupted)
    child.once('error', (error) => {
      process.stdout.write(`    FAILED: ${error.message}\n`)
      done(1)
    })
    child.once('exit', async (code) => {
      clearTimeout(timer)
      for (const signal of INTERRUPTIONS) process.off(signal, interrupted)
      // All that it wrote, unless something that it left running holds the pipe open.
      await Promise.race([once(child, 'close'), sleep(1000)])
      for (const stream of [child.stdout, child.stderr]) stream.destroy()
      done(isLate ? TOO_LONG : (code ?? 1))
    })
  })
}

/** The binary of another Node.js version, from the package that npm has for it, in a folder of its own. */
function otherNode(version) {
  const folder = `.build/node-${version}`
  const name = `node-${process.platform}-${process.arch}`
  const binary = resolve(folder, 'node_modules', name, 'bin', 'node')
  if (!existsSync(binary)) {
    mkdirSync(folder, { recursive: true })
    const npm = [
      'install',
      '--prefix',
      folder,
      '--no-save',
      '--no-audit',
      '--no-fund',
      '--loglevel=error',
      `${name}@${version}`,
    ]
    if (spawnSync('npm', npm, { stdio: 'inherit' }).status !== 0)
      throw new Error(`no ${name}@${version} from the npm registry`)
  }
  return binary
}

function compile() {
  rmSync(BUILT, { recursive: true, force: true })
  const build = spawnSync('npm', ['run', '--silent', 'build'], { stdio: ['ignore', 'inherit', 'inherit'] })
  // The compiler emits also what has errors; the suite `static` tells them.
  spawnSync('node_modules/.bin/tsc', ['-p', '.', '--outDir', BUILT], { stdio: 'ignore' })
  return { passed: build.status === 0 ? 1 : 0, failed: build.status === 0 ? 0 : 1, skipped: 0 }
}

/** What one wants to know after each change: types, lint, format and the tests that touch nothing, all at once. */
async function runFast() {
  const tool = (name) => `node_modules/.bin/${name}`
  const limit = 5 * MINUTE
  const startedAt = performance.now()
  rmSync(BUILT, { recursive: true, force: true })
  const types = await run(tool('tsc'), ['-p', '.', '--outDir', BUILT], {}, limit)
  const [lint, format, counts] = await Promise.all([
    run(tool('oxlint'), ['--type-aware', '--deny-warnings', '--quiet'], {}, limit),
    run(tool('biome'), ['check', '--diagnostic-level=error'], {}, limit),
    runTests(pureTests(), { limit, atOnce: 2 }),
  ])
  for (const [name, status] of Object.entries({ types, lint, format })) {
    counts[status === 0 ? 'passed' : 'failed'] += 1
    if (status !== 0) process.stdout.write(`FAILED  ${name}\n`)
  }
  const took = ((performance.now() - startedAt) / 1000).toFixed(1)
  process.stdout.write(`\n${describe(counts)} (${took} s)\n`)
  return counts.failed > 0 ? 1 : 0
}

async function main() {
  const names = SUITES.map((suite) => suite.name)
  const unknown = options.only.filter((name) => !names.includes(name))
  const wrong =
    unknown.length > 0 || (options.pg !== undefined && !MAJORS.includes(options.pg)) || !STORES.includes(options.dcs)
  if (options.help || wrong) {
    const text = `usage: ./check [--all] [--fast] [--quick] [--only ${names.join('|')}] [--node 22|24] [--pg ${MAJORS.join('|')}] [--dcs ${STORES.slice(1).join('|')}]\n`
    ;(wrong ? process.stderr : process.stdout).write(text)
    return wrong ? 2 : 0
  }
  if (options.node) {
    const binary = otherNode(options.node)
    const args = process.argv.slice(2).filter((word, i, all) => !word.startsWith('--node') && all[i - 1] !== '--node')
    const path = `${dirname(binary)}${delimiter}${process.env.PATH}`
    return (
      spawnSync(binary, ['scripts/check.mjs', ...args], { stdio: 'inherit', env: { ...process.env, PATH: path } })
        .status ?? 1
    )
  }

  process.stdout.write(`Node.js ${process.versions.node}\n`)
  if (options.pg) {
    const bin = otherPostgres(options.pg)
    Object.assign(process.env, { PGBIN: bin, PG_BIN: bin })
    process.stdout.write(spawnSync(join(bin, 'postgres'), ['--version'], { encoding: 'utf8' }).stdout)
  }
  if (options.fast) return runFast()
  const total = { passed: 0, failed: 0, skipped: 0 }
  const add = (title, counts, startedAt) => {
    for (const key of Object.keys(total)) total[key] += counts[key]
    if (counts.failed > 0) allFailures.push(`FAILED  ${title}`)
    const took = ((performance.now() - startedAt) / 1000).toFixed(1)
    process.stdout.write(`${counts.failed > 0 ? 'FAILED' : 'ok'}  ${title}: ${describe(counts)} (${took} s)\n`)
  }
  let startedAt = performance.now()
  add('build', compile(), startedAt)
  for (const suite of SUITES) {
    if (options.only.length > 0 ? !options.only.includes(suite.name) : options.quick && !suite.quick) continue
    process.stdout.write(`\n${suite.title}\n`)
    startedAt = performance.now()
    add(suite.title, await suite.run(), startedAt)
    if (process.exitCode === 130) return 130
  }
  for (const file of leftOut)
    process.stdout.write(`left out, ./check --all runs it: ${file.slice(BUILT.length + 1).replace(/js$/, 'ts')}\n`)
  total.skipped += leftOut.length
  if (allFailures.length > 0) process.stdout.write(`\n${allFailures.join('\n')}\n`)
  process.stdout.write(`\n${describe(total)}\n`)
  return total.failed > 0 ? 1 : 0
}

function describe({ passed, failed, skipped }) {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`
}

process.exitCode = await main()
