import { existsSync, mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type Counts, FAILED, NONE } from './counts.ts'
import type { Options } from './options.ts'
import { endWhatWorksIn, MINUTE, removeTree, run, say, temporaryFolder, type Variables } from './processes.ts'
import { sourceOf, tests } from './test-files.ts'

export interface How {
  readonly minutes: number
  readonly atOnce: number
  readonly env?: Variables
  /** Default: the one that runs this. */
  readonly node?: string
}

/** What scripts/reporter.mjs writes. */
interface Reported {
  readonly counts: Counts
  readonly failures: readonly string[]
}

/** One run of ./check: it runs test files, and keeps account of those that failed and those that it left out. */
export class Run {
  readonly options: Options
  /** Repeated at the end: the output is long, and many readers see only its last lines. */
  readonly failures: string[] = []
  /** One line for each test file that did not run; each counts as skipped. */
  readonly leftOut: string[] = []
  readonly #isCi: boolean

  constructor(options: Options, isCi: boolean) {
    this.options = options
    this.#isCi = isCi
  }

  isWhole(suite: string): boolean {
    return this.options.all || this.options.only.includes(suite)
  }

  /** The test files below test/SUITE that this run includes. */
  selected(suite: string, isShort: (file: string) => boolean): string[] {
    const files = tests(`test/${suite}`)
    if (this.isWhole(suite)) return files
    const long = files.filter((file) => !isShort(file))
    this.leaveOut('./check --all runs it', long)
    return files.filter(isShort)
  }

  leaveOut(why: string, files: readonly string[]): void {
    this.leftOut.push(...files.map((file) => `left out, ${why}: ${sourceOf(file)}`))
  }

  /** For test files whose server or package cannot be had. CI must not pass without them. */
  missing(what: string, reason: string, files: readonly string[]): Counts {
    say(`missing: no ${what} here: ${reason}`)
    this.leaveOut(`no ${what}`, files)
    return this.#isCi ? FAILED : NONE
  }

  /** Runs test files with node:test. Files that do not end in time count as one failure. */
  async tests(files: readonly string[], { minutes, atOnce, env = {}, node = process.execPath }: How): Promise<Counts> {
    if (files.length === 0) return NONE
    const directory = temporaryFolder()
    // Not in that one: the servers' user could put a link there, and we write as root.
    const own = mkdtempSync(join(tmpdir(), 'matriarch-counts-'))
    const counted = join(own, 'counts.json')
    const reporter = `--test-reporter=${resolve('scripts/reporter.mjs')}`
    const args = ['--enable-source-maps', '--test', `--test-concurrency=${atOnce}`, reporter, ...files]
    const variables = { ...env, MATRIARCH_TEST_COUNTS: counted, TMPDIR: directory }
    const status = await run(node, args, variables, minutes * MINUTE)
    endWhatWorksIn(directory)
    const { counts, failures }: Reported = existsSync(counted)
      ? (JSON.parse(readFileSync(counted, 'utf8')) as Reported)
      : { counts: NONE, failures: [] }
    this.failures.push(...failures)
    await removeTree(directory)
    await removeTree(own)
    return status !== 0 && counts.failed === 0 ? { ...counts, failed: 1 } : counts
  }
}
