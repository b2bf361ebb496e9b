import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { chart } from './chart.ts'
import { page } from './page.ts'
import { outageRows } from './rows.ts'
import type { Run } from './run.ts'

/** Appends, so that several commands may measure at the same time and an interrupted one keeps its runs. */
export function record(folder: string, run: Run): void {
  mkdirSync(folder, { recursive: true })
  appendFileSync(join(folder, 'failover.jsonl'), `${JSON.stringify(run)}\n`)
}

export function writePage(folder: string): void {
  const lines = readFileSync(join(folder, 'failover.jsonl'), 'utf8').split('\n')
  const runs = lines.filter((line) => line !== '').map((line) => JSON.parse(line) as Run)
  writeFileSync(join(folder, 'failover.md'), page(runs))
  writeFileSync(join(folder, 'failover.svg'), chart(outageRows(runs)))
}
