// Prints the folder of the programs of a major version of PostgreSQL: installed, or unpacked below .build/ on first use.
import { existsSync } from 'node:fs'
import { isOpenToAll } from './newer-postgres.mjs'
import { otherPostgres } from './other-postgres.mjs'

const [major] = process.argv.slice(2)
const installed = [`/usr/lib/postgresql/${major}/bin`, `/usr/pgsql-${major}/bin`].find((bin) =>
  existsSync(`${bin}/postgres`),
)
try {
  if (!installed && process.getuid() === 0 && !isOpenToAll(process.cwd()))
    throw new Error(`${process.cwd()} is closed to the user that runs the servers`)
  process.stdout.write(`${installed ?? otherPostgres(major)}\n`)
} catch (error) {
  process.stderr.write(`PostgreSQL ${major} is not installed, and cannot be unpacked here: ${error.message}\n`)
  process.exitCode = 1
}
