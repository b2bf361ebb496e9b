// Runs one job in a temporary folder of its own, and removes what it leaves behind.
import { readdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { removeLeftOverDisks } from '../../test/harness/disk.ts'
import { type Counts, NONE, sum } from './counts.ts'
import type { Job } from './jobs.ts'
import { isPermitted } from './permitted-skips.ts'
import { endWhatWorksIn, INTERRUPTED, removeTree, run, TOO_LONG, temporaryFolder, type Variables } from './processes.ts'
import { type Case, MARK } from './reporter.ts'

const REPORTER = fileURLToPath(new URL('reporter.js', import.meta.url))
const SLOW_CASE_MS = 5000
const LINES_KEPT = 50
/** These suites build or install packages, and so may reach a registry. The others connect only to their own servers. */
const DOWNLOADING_SUITES = ['installation', 'nodes', 'operator', 'packages', 'release']

export interface Setting {
  readonly node: string
  readonly variables: Variables
  readonly limitMs: number
  /** Whether a skip that permitted-skips.ts does not list is a failure. */
  readonly isStrict: boolean
  /** Is called at once for each failure. */
  readonly onFailure: (text: string) => void
}

export interface Result {
  readonly counts: Counts
  readonly isFinished: boolean
  /** Skips, slow cases and other output. */
  readonly lines: readonly string[]
}

export async function runJob(job: Job, { node, variables, limitMs, isStrict, onFailure }: Setting): Promise<Result> {
  let counts = NONE
  let last = 'no case has ended'
  const lines: string[] = []
  const isTest = 'test' in job.work
  /** What a test file prints beside its cases is shown only if the file fails as a whole. */
  const output = isTest ? [] : lines
  const fail = (text: string): void => {
    counts = sum(counts, { ...NONE, failed: 1 })
    onFailure(text)
  }
  const record = ({ outcome, title, ms, why }: Case): void => {
    last = `the last case that ended: ${title}`
    if (outcome === 'failed') return fail(`${title}\n${why}`)
    if (outcome === 'skipped' && isStrict && !isPermitted(job, why))
      return fail(`${title}\nskipped (${why}), which scripts/check/permitted-skips.ts does not permit`)
    counts = sum(counts, { ...NONE, [outcome]: 1 })
    if (outcome === 'skipped') lines.push(`skipped: ${title}: ${why}`)
    else if (ms > SLOW_CASE_MS) lines.push(`${(ms / 1000).toFixed(1)} s  ${title}`)
  }
  const hear = (line: string): void => {
    const one = parseCase(line)
    if (one) record(one)
    else if (!isTest || line !== '') output.push(line)
  }

  // `--test` costs a second process for each file, so the default tier does without it. Server tests need it, because they may give up root before
  // the reporter is loaded. Without `--test` the reporter is imported before the test file, which may replace functions of node:fs.
  const runner = job.tier === 'default' ? [`--import=${REPORTER}`] : ['--test']
  const [program = '', ...args] =
    'test' in job.work
      ? ['node', '--enable-source-maps', ...runner, `--test-reporter=${REPORTER}`, job.work.test]
      : job.work.command
  const TMPDIR = temporaryFolder()
  // With NODE_EXTRA_CA_CERTS, each start of Node.js parses all CA certificates, which triples its CPU time.
  const authorities = !DOWNLOADING_SUITES.includes(job.suite) && { NODE_EXTRA_CA_CERTS: undefined }
  const env = { ...authorities, ...variables, TMPDIR, ...(!isTest && { NO_COLOR: '1' }) }
  const status = await run(program === 'node' ? node : program, args, env, limitMs, hear)
  const isFinished = status !== TOO_LONG && status !== INTERRUPTED
  const killed = await endWhatWorksIn(TMPDIR)
  // A test that was cut short may have left a frozen file system, and a process that writes to one cannot even be killed.
  if (!isFinished && job.lane) await removeLeftOverDisks().catch((error: unknown) => lines.push(String(error)))
  if (isFinished) lines.push(...killed.map((title) => `left running, killed: ${title}`))

  if (status === TOO_LONG) fail(`did not end within ${limitMs / 1000} s${isTest ? `; ${last}` : ''}`)
  else if (isFinished && status !== 0 && counts.failed === 0)
    fail([`exit code ${status}`, ...output.splice(0).slice(isTest ? -LINES_KEPT : 0)].join('\n'))
  else if (status === 0 && !isTest) counts = { ...NONE, passed: 1 }
  else if (status === 0 && counts === NONE) fail('it has run no test')

  // The temporary folder of a failed command, such as chaos, is kept, because the command's output refers to the logs in it.
  if (isTest || counts.failed === 0 || readdirSync(TMPDIR).length === 0) await removeTree(TMPDIR)
  return { counts, isFinished, lines }
}

/** Returns `undefined` for a line that is no record of the reporter, or only half of one because its process was killed. */
function parseCase(line: string): Case | undefined {
  try {
    return line.startsWith(MARK) ? (JSON.parse(line.slice(MARK.length)) as Case) : undefined
  } catch {
    return undefined
  }
}
