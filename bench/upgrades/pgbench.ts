import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { query, type ServerAddress } from '../../test/harness/sql.ts'

const LIMIT_MS = 300_000
const SUMS = `SELECT (SELECT sum(abalance) FROM pgbench_accounts)::text AS accounts, (SELECT sum(tbalance) FROM pgbench_tellers)::text AS tellers,
  (SELECT sum(bbalance) FROM pgbench_branches)::text AS branches, (SELECT sum(delta) FROM pgbench_history)::text AS history,
  (SELECT count(*) FROM pgbench_history)::text AS transactions, (SELECT count(*) FROM counted)::text AS counted`

export interface PgbenchAccount {
  readonly transactions: number
  readonly errors: readonly string[]
}

function pgbench(binDir: string, { port, user, password }: ServerAddress, words: readonly string[]) {
  const env = { PGHOST: '127.0.0.1', PGPORT: String(port), PGUSER: user, PGPASSWORD: password, LC_ALL: 'C' }
  return promisify(execFile)(join(binDir, 'pgbench'), [...words, 'postgres'], { env })
}

/** @param scale pgbench's scale factor; each unit is 15 MB */
export async function fill(binDir: string, server: ServerAddress, scale: number): Promise<void> {
  await pgbench(binDir, server, ['-i', '-q', '-I', 'dtGvp', '-s', String(scale)])
  await query(server, 'ALTER TABLE pgbench_history REPLICA IDENTITY FULL')
}

/** Starts four clients with 100 transactions a second. @returns a function that stops them */
export function startPgbench(binDir: string, pooler: ServerAddress): () => Promise<PgbenchAccount> {
  const running = pgbench(binDir, pooler, ['-n', '-c', '4', '-R', '100', '-T', '86400'])
  const ended = running.catch((error: Error & { readonly stdout: string }) => ({
    stdout: error.stdout,
    stderr: error.message,
  }))
  return async () => {
    // SIGALRM tells pgbench that its time is over, so it ends its transactions and reports.
    running.child.kill('SIGALRM')
    const { stdout, stderr } = await ended
    return {
      transactions: Number(/actually processed: (\d+)/.exec(stdout)?.[1]),
      errors: stderr.split('\n').filter(Boolean),
    }
  }
}

/** Sums the amounts in pgbench's four tables. The sums must be equal, because each transaction adds the same amount to all four. */
export async function sumsOf(server: ServerAddress) {
  const [{ transactions, counted, ...sums } = {}] = await query(server, SUMS, [], LIMIT_MS)
  return { transactions: Number(transactions), counted: Number(counted), sums: Object.values(sums).map(String) }
}
