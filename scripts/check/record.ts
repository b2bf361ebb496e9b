// The record of `./check --all`: the last result of each test file, and the code on which it ran. Git ignores the record, because it does not know the
// versions of the servers: a fresh checkout, as in the nightly run, must run everything.
// Invariant: a file counts as passed only if it ran to its end without a failure or a skip, on the same product and with the same test code.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import type { Fingerprints } from './fingerprints.ts'
import type { Job } from './jobs.ts'
import { label } from './report.ts'
import type { Result } from './run.ts'

export const RECORD = '.build/check-all.tsv'
const COLUMNS = ['suite', 'tier', 'file', 'outcome', 'failures', 'seconds', 'commit', 'product', 'test'] as const

/** `failures` counts the failed runs on this product and this test code. */
type Row = Readonly<Record<(typeof COLUMNS)[number], string>>
type Entry = Pick<Job, 'suite' | 'tier' | 'name'>
type Code = Pick<Fingerprints, 'product' | 'commit' | 'ofTest'>

export class RunRecord {
  readonly #path: string
  readonly #code: Code
  readonly #rows = new Map<string, Row>()
  /** The fingerprint of each test that is recorded. They are taken before the run, because the files may be edited while it lasts. */
  readonly #tests: ReadonlyMap<string, string>

  /**
   * @param jobs every job that exists; the rows of other files are dropped
   * @throws for a line that is not a row
   */
  constructor(path: string, code: Code, jobs: readonly Entry[], variant: string) {
    this.#path = path
    this.#code = code
    // The suite `static` also checks the documents, and a command has no file to take a fingerprint of. So both always run.
    const files = jobs.filter(({ suite, name }) => suite !== 'static' && name.endsWith('.test.ts'))
    this.#tests = new Map(files.map((job) => [label(job), code.ofTest(job.name, variant)]))
    for (const row of existsSync(path) ? parseRows(path) : []) {
      const key = label({ suite: row.suite, name: row.file })
      if (this.#tests.has(key)) this.#rows.set(key, row)
    }
  }

  hasPassed(job: Entry): boolean {
    return this.#current(job)?.outcome === 'passed'
  }

  /** Saves the result at once. A file that was interrupted before it failed keeps its earlier row. */
  note(job: Entry, { counts, isFinished }: Pick<Result, 'counts' | 'isFinished'>, seconds: number): void {
    const test = this.#tests.get(label(job))
    if (test === undefined || (!isFinished && counts.failed === 0)) return
    const outcome = counts.failed > 0 ? 'failed' : counts.skipped > 0 ? 'skipped' : 'passed'
    const failures = Number(this.#current(job)?.failures ?? 0) + (outcome === 'failed' ? 1 : 0)
    const { product, commit } = this.#code
    const figures = { failures: String(failures), seconds: seconds.toFixed(0) }
    const { suite, tier, name: file } = job
    this.#rows.set(label(job), { suite, tier, file, outcome, ...figures, commit, product, test })
    const lines = [...this.#rows.values()].map((row) => COLUMNS.map((column) => row[column]).join('\t')).sort()
    writeFileSync(`${this.#path}.new`, `${[COLUMNS.join('\t'), ...lines].join('\n')}\n`)
    renameSync(`${this.#path}.new`, this.#path)
  }

  /** Whether the file has passed although it failed before on the same code. That is a finding, whose cause has to be found. */
  isUnsteady(job: Entry): boolean {
    return this.hasPassed(job) && this.#current(job)?.failures !== '0'
  }

  #current(job: Entry): Row | undefined {
    const row = this.#rows.get(label(job))
    return row?.product === this.#code.product && row.test === this.#tests.get(label(job)) ? row : undefined
  }
}

function parseRows(path: string): Row[] {
  const [, ...lines] = readFileSync(path, 'utf8').trimEnd().split(/\r?\n/)
  return lines.map((line, i) => {
    const cells = line.split('\t')
    if (cells.length !== COLUMNS.length)
      throw new Error(`${path}, line ${i + 2}: found "${line}", but expected the columns ${COLUMNS.join(', ')}`)
    return Object.fromEntries(COLUMNS.map((column, at) => [column, cells[at]])) as Row
  })
}
