// What ./check runs once it has compiled everything. Prints `N passed, N failed` over all suites as its last line.
import { spawnSync } from 'node:child_process'
import { delimiter, dirname } from 'node:path'
import { attempt } from '../provision/command.ts'
import { otherNode } from '../provision/node.ts'
import { postgresBin } from '../provision/postgres.ts'
import { type Counts, describe, FAILED, NONE, PASSED, sum } from './counts.ts'
import { parseOptions } from './options.ts'
import { INTERRUPTED, MINUTE, run as runCommand } from './processes.ts'
import { Run } from './run.ts'
import { SUITES, type Suite } from './suites.ts'
import { pureTests } from './test-files.ts'

const BUILD: Suite = {
  name: 'build',
  title: 'build',
  run: async () => ((await runCommand('npm', ['run', '--silent', 'build'], {}, 10 * MINUTE)) === 0 ? PASSED : FAILED),
}

/** What one wants to know after each change, all at once. */
const FAST: Suite = {
  name: 'fast',
  title: 'types, lint, format, and the tests that touch nothing',
  async run(run) {
    const tool = async (name: string, ...args: readonly string[]): Promise<Counts> =>
      (await runCommand(`node_modules/.bin/${name}`, args, {}, 5 * MINUTE)) === 0 ? PASSED : FAILED
    const all = await Promise.all([
      tool('tsc', '-p', '.', '--noEmit'),
      tool('oxlint', '--type-aware', '--deny-warnings', '--quiet'),
      tool('biome', 'check', '--diagnostic-level=error'),
      run.tests(pureTests(), { minutes: 5, atOnce: 2 }),
    ])
    return sum(...all)
  },
}

async function runSuites(run: Run): Promise<number> {
  const { fast, quick, only } = run.options
  const chosen = SUITES.filter((suite) => (only.length > 0 ? only.includes(suite.name) : !quick || suite.quick))
  let total = NONE
  for (const { title, run: runSuite } of fast ? [FAST] : [BUILD, ...chosen]) {
    print(`\n${title}`)
    const startedAt = performance.now()
    const counts = await runSuite(run)
    if (counts.failed > 0) run.failures.push(`FAILED  ${title}`)
    const took = ((performance.now() - startedAt) / 1000).toFixed(1)
    print(`${counts.failed > 0 ? 'FAILED' : 'ok'}  ${title}: ${describe(counts)} (${took} s)`)
    total = sum(total, counts)
    if (process.exitCode === INTERRUPTED) return INTERRUPTED
  }
  for (const line of run.leftOut) print(line)
  if (run.failures.length > 0) print(`\n${run.failures.join('\n')}`)
  print(`\n${describe(sum(total, { ...NONE, skipped: run.leftOut.length }))}`)
  return total.failed > 0 ? 1 : 0
}

async function main(): Promise<number> {
  const names = SUITES.map(({ name }) => name)
  const start = attempt(() => {
    const options = parseOptions(process.argv.slice(2), names)
    const postgres = options.pg ? postgresBin(options.pg) : undefined
    return { options, postgres, node: options.node ? otherNode(options.node) : process.execPath }
  })
  if ('missing' in start) {
    process.stderr.write(`./check: ${start.missing}\n`)
    return 2
  }
  const { options, postgres, node } = start.found
  if (node !== process.execPath && !process.env['MATRIARCH_CHECK_NODE']) {
    const env = { ...process.env, MATRIARCH_CHECK_NODE: node, PATH: dirname(node) + delimiter + process.env['PATH'] }
    return spawnSync(node, process.argv.slice(1), { stdio: 'inherit', env }).status ?? 1
  }
  print(`Node.js ${process.versions.node}`)
  if (postgres) Object.assign(process.env, { PGBIN: postgres, PG_BIN: postgres })
  return runSuites(new Run(options, process.env['CI'] === 'true'))
}

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

// After the end of the terminal nothing can be written.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined)
process.exitCode = await main()
