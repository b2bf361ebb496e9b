import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { page } from './page.ts'
import { withFigures } from './readme.ts'
import type { Run } from './run.ts'

export const RESULTS = 'bench/results'

/** Appends, so that several commands may measure at the same time and an interrupted one keeps its runs. */
export function record(folder: string, run: Run): void {
  mkdirSync(folder, { recursive: true })
  appendFileSync(join(folder, 'failover.jsonl'), `${JSON.stringify(run)}\n`)
}

export function recordedRuns(folder: string): readonly Run[] {
  return readJsonLines(join(folder, 'failover.jsonl')) as readonly Run[]
}

export function readJsonLines(file: string): readonly unknown[] {
  const lines = readFileSync(file, 'utf8').split('\n')
  return lines.filter((line) => line !== '').map((line) => JSON.parse(line) as unknown)
}

/** Writes `failover.md` in the folder. The README is updated too, but only if the folder is `RESULTS`. */
export function writePages(folder: string): void {
  const runs = recordedRuns(folder)
  writeFileSync(join(folder, 'failover.md'), page(runs))
  if (resolve(folder) === resolve(RESULTS))
    writeFileSync('README.md', withFigures(readFileSync('README.md', 'utf8'), runs))
}
