import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { postgresBin as fetchedPostgres } from '../../../scripts/provision/postgres.ts'
import { postgresBin } from '../programs.ts'

export interface NewerPostgres {
  readonly binDir: string
  readonly major: string
}

/** Returns the programs of a major version. They are fetched if this machine does not have them. */
export function postgresOf(major: string): NewerPostgres {
  const places = [`/usr/lib/postgresql/${major}/bin`, `/usr/pgsql-${major}/bin`]
  return { binDir: places.find((bin) => existsSync(join(bin, 'postgres'))) ?? fetchedPostgres(major), major }
}

/** Returns a PostgreSQL that is newer than the version with which the lab runs. */
export function newerPostgres(): NewerPostgres {
  const told = execFileSync(join(postgresBin(), 'postgres'), ['--version'], { encoding: 'utf8' })
  return postgresOf(String(Math.max(17, Number(/ (\d+)/.exec(told)?.[1]) + 1)))
}
