// Reports the progress of pg_upgrade. That program prints no amounts, and ends the line of a step only when the step is done. So the running step is
// inferred from the last finished one, and its progress from comparing the new data directory with the old one.
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Amount, ReportProgress } from '../../cluster/reports/work-progress.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { directorySize } from '../../pg-tools/directory-size.ts'

const STEP_MAX = 60
/** Files with lower numbers are system catalogs. */
const FIRST_USER_FILE = 16_384

interface MeasuredStep {
  /** Matches pg_upgrade's output line for the step that comes before the measured step. */
  readonly after: RegExp
  readonly name: string
  readonly unit?: 'files'
  readonly measure: (base: string, signal: AbortSignal) => Promise<number>
}

const MEASURED: readonly MeasuredStep[] = [
  { after: /^Restoring global objects/, name: 'pg_upgrade restores the schema', unit: 'files', measure: relationFiles },
  {
    after: /^Adding "\.old" suffix/,
    name: 'pg_upgrade links the data files',
    measure: (base, signal) => directorySize([base], signal),
  },
]

/** Counts one file for each table, index and sequence, however large it is. */
async function relationFiles(base: string, signal: AbortSignal): Promise<number> {
  let count = 0
  for (const database of (await readdir(base)).filter((name) => /^\d+$/.test(name))) {
    signal.throwIfAborted()
    // pg_upgrade drops and recreates some databases.
    const names = await readdir(join(base, database)).catch(() => [])
    count += names.filter((name) => /^\d+$/.test(name) && Number(name) >= FIRST_USER_FILE).length
  }
  return count
}

/** Follows one run of pg_upgrade. */
export class PgUpgradeProgress {
  readonly #bases: { readonly old: string; readonly new: string }
  readonly #report: ReportProgress
  #step: MeasuredStep | undefined
  readonly #totals = new Map<MeasuredStep, number>()

  constructor(dataDirs: { readonly old: string; readonly new: string }, report: ReportProgress) {
    this.#bases = { old: join(dataDirs.old, 'base'), new: join(dataDirs.new, 'base') }
    this.#report = report
  }

  onLine(line: string): void {
    const done = /^([A-Z].*?) +ok$/.exec(line)?.[1]
    if (done === undefined) return
    this.#step = MEASURED.find(({ after }) => after.test(done))
    this.#report(this.#step?.name ?? `pg_upgrade after "${inOneLine(done, STEP_MAX)}"`)
  }

  async measure(signal: AbortSignal): Promise<void> {
    const step = this.#step
    if (!step) return
    const totalBytes = this.#totals.get(step) ?? (await step.measure(this.#bases.old, signal))
    this.#totals.set(step, totalBytes)
    const amount: Amount = { doneBytes: await step.measure(this.#bases.new, signal), totalBytes }
    if (step === this.#step && !signal.aborted)
      this.#report(step.name, step.unit ? { ...amount, unit: step.unit } : amount)
  }
}
