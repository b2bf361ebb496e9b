import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { ConfigDocument, Member } from '../test/harness/member.ts'
import { postgresBin } from '../test/harness/programs.ts'
import { query, type Row } from '../test/harness/sql.ts'
import { sleep, until } from '../test/harness/wait.ts'
import type { Conditions, Load } from './conditions.ts'

const TPS = 1000
const LIMIT_MS = 1_800_000
const SCALES = { mixed: 1, busy: 50 }
const POSITION = `SELECT txid_current()::float8 AS xid, (pg_current_wal_lsn() - '0/0')::float8 AS lsn`

export function parametersFor(load: Load): ConfigDocument {
  // pg_rewind copies all of `pg_wal`, which would make each rejoin longer than the one before.
  if (load !== 'busy') return { fsync: 'on', wal_keep_size: '16MB', min_wal_size: '32MB', max_wal_size: '64MB' }
  // No checkpoint begins by itself during a run, so that all runs have the same WAL to replay.
  return { fsync: 'on', shared_buffers: '1GB', checkpoint_timeout: '1h', max_wal_size: '2GB' }
}

export function pgbench({ server }: Pick<Member, 'server'>, words: readonly string[], limitMs = LIMIT_MS) {
  const { host = '127.0.0.1', port, user, password } = server
  const env = { PGHOST: host, PGPORT: String(port), PGUSER: user, PGPASSWORD: password }
  return promisify(execFile)(join(postgresBin(), 'pgbench'), [...words, 'postgres'], { env, timeout: limitMs })
}

export async function fill(primary: Member, { load, scale }: Conditions): Promise<void> {
  if (load === 'idle') return
  await pgbench(primary, ['-i', '-q', '-I', 'dtGvp', '-s', String(scale ?? SCALES[load])])
  if (load === 'mixed') await primary.sql('CREATE TABLE contested (id int)')
}

export interface RunningLoad {
  /** The rate that the machine reached, and the WAL since the last checkpoint. */
  readonly figures: { readonly tps?: number; readonly walMb?: number }
  readonly stop: () => Promise<void>
}

/** Starts the transactions of a busy cluster. `ended` has the last words of pgbench. */
export function startWrites(primary: Member): { readonly ended: Promise<string>; readonly stop: () => Promise<void> } {
  const running = pgbench(primary, ['-n', '-M', 'prepared', '-c', '8', '-R', String(TPS), '-T', '86400'])
  const ended = running.then(
    ({ stderr }) => stderr,
    (error: Error) => error.message,
  )
  const stop = async (): Promise<void> => {
    running.child.kill('SIGKILL')
    await ended
  }
  return { ended, stop }
}

/** Returns when the event is due. pgbench goes on until it is stopped or loses its server. */
export async function startLoad(primary: Member, { load, busySeconds }: Conditions): Promise<RunningLoad> {
  if (load !== 'busy') return { figures: {}, stop: () => Promise.resolve() }
  const ask = async (sql: string): Promise<Row> => (await query(primary.server, sql, [], LIMIT_MS))[0] ?? {}
  await ask('CHECKPOINT')
  const atCheckpoint = await ask(POSITION)
  const behind = `SELECT count(*)::int AS n FROM pg_stat_replication WHERE pg_current_wal_lsn() - replay_lsn > 1e6`
  await until('the replicas have caught up', LIMIT_MS, async () => (await sleep(200), (await ask(behind))['n'] === 0))
  const before = await ask(POSITION)
  const since = performance.now()
  const { ended, stop } = startWrites(primary)
  try {
    const early = await Promise.race([ended, sleep(busySeconds * 1000, null)])
    if (early !== null) throw new Error(`pgbench ended before the event: ${early}`)
    const after = await ask(POSITION)
    const tps = ((Number(after['xid']) - Number(before['xid'])) * 1000) / (performance.now() - since)
    const walMb = (Number(after['lsn']) - Number(atCheckpoint['lsn'])) / 2 ** 20
    return { figures: { tps: Math.floor(tps), walMb: Math.floor(walMb) }, stop }
  } catch (error) {
    await stop()
    throw error
  }
}

/** A query that keeps one CPU busy by repeating `statement`. */
export function busyLoop(seconds: number, statement = 'NULL'): string {
  return `DO $$ BEGIN WHILE clock_timestamp() < now() + '${seconds} s' LOOP ${statement}; END LOOP; END $$`
}
