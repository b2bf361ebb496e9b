import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { postgresBin } from '../programs.ts'

export interface NewerPostgres {
  readonly binDir: string
  readonly major: string
}

/** The programs of a major version: those of this machine, else unpacked below `.build/` of the checkout in which this runs. */
export function postgresOf(major: string): NewerPostgres {
  const told = execFileSync(process.execPath, ['scripts/postgres-folder.mjs', major], {
    encoding: 'utf8',
    stdio: 'pipe',
  })
  return { binDir: told.trim(), major }
}

/** One that is newer than the version with which the lab runs. */
export function newerPostgres(): NewerPostgres {
  const told = execFileSync(join(postgresBin(), 'postgres'), ['--version'], { encoding: 'utf8' })
  return postgresOf(String(Math.max(17, Number(/ (\d+)/.exec(told)?.[1]) + 1)))
}
