import { readFile } from 'node:fs/promises'
import { Socket } from 'node:net'
import { homedir, userInfo } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { later } from '../../cluster/time.ts'
import { createClient } from '../../pg-client/client.ts'
import type { Clock } from '../../ports/clock.ts'
import {
  clientOptions,
  connectionAttempts,
  type HostAttempts,
  mayTryNextWay,
} from '../../postgres/connection/connection-attempts.ts'
import { messageOf } from '../errors.ts'
import type { Keywords, SqlAnswer, SqlClient, SqlFailure, SqlSession } from './client.ts'
import { environmentKeywords, serviceKeywords } from './keywords.ts'

const CONNECT_MS = 5000

/** The SQL client of `matriarchctl`. It connects as libpq does, with its variables, service file, password file and `sslmode` fallbacks. */
export function pgClient(env: NodeJS.ProcessEnv, clock: Clock): SqlClient {
  return {
    connect: async (given) => {
      try {
        const keywords = { ...environmentKeywords(env, await serviceOf(env)), ...given }
        return await connect(keywords, clock)
      } catch (error) {
        return failure(error)
      }
    },
  }
}

/** Reads the connection parameters of the service that PGSERVICE names, if that variable is set. */
async function serviceOf(env: NodeJS.ProcessEnv): Promise<Keywords> {
  const name = env['PGSERVICE']
  if (!name) return {}
  const path = env['PGSERVICEFILE'] || join(homedir(), '.pg_service.conf')
  const found = serviceKeywords(await readFile(path, 'utf8').catch(() => ''), name)
  if (!found) throw new Error(`definition of service "${name}" not found in ${path}`)
  // The DCS provides the server's address, so the address in the connection service file is ignored.
  const { host: _host, hostaddr: _address, port: _port, ...rest } = found
  return rest
}

async function connect(keywords: Keywords, clock: Clock): ReturnType<SqlClient['connect']> {
  const attempts = await connectionAttempts(keywords, new Set())
  if (attempts.kind === 'impossible') return { kind: 'failed', sqlState: null, message: attempts.reason }
  const { signal, done } = clock.deadline(later(clock.now(), CONNECT_MS))
  try {
    let failed: SqlFailure = { kind: 'failed', sqlState: null, message: 'no address to connect to' }
    for (const host of attempts.hosts) {
      // A way is one try with or without TLS. `sslmode` decides which are made, and in which order.
      for (const way of host.ways) {
        const opened = await open(keywords, host, way, signal)
        if (opened.kind === 'connected') return opened
        failed = failure(opened.error)
        if (signal.aborted) return { ...failed, message: `${host.host}:${host.port}: timeout expired` }
        if (!mayTryNextWay(opened.error)) break
      }
    }
    return failed
  } finally {
    done()
  }
}

type Opened =
  | { readonly kind: 'connected'; readonly session: SqlSession }
  | { readonly kind: 'refused'; readonly error: unknown }

async function open(
  keywords: Keywords,
  { host, port }: HostAttempts,
  way: HostAttempts['ways'][number],
  signal: AbortSignal,
): Promise<Opened> {
  const user = keywords['user'] || userInfo().username
  const socket = new Socket()
  const client = createClient({
    ...clientOptions(keywords, { host, port, way }, { user, noPassword: 'fe_sendauth: no password supplied' }),
    stream: () => socket,
  })
  const cut = (): void => void socket.destroy(new Error('timeout expired'))
  signal.addEventListener('abort', cut, { once: true })
  try {
    await client.connect()
    return { kind: 'connected', session: sessionOn(client, socket) }
  } catch (error) {
    socket.destroy()
    return { kind: 'refused', error }
  } finally {
    signal.removeEventListener('abort', cut)
  }
}

/** Wraps an open connection. An answer with rows also carries the last warning that the server sent during that statement. */
function sessionOn(client: pg.Client, socket: Socket): SqlSession {
  // Statements are queued here, because the driver prints a warning when it has to queue them itself.
  let last: Promise<unknown> = Promise.resolve()
  let warning: string | null = null
  // A warning is recognized by its SQLSTATE, because the severity text may be translated. Only a mere notice has the SQLSTATE 00000.
  client.on('notice', ({ code, message }) => {
    if (code !== '00000') warning = message ?? ''
  })
  const withWarning = (answer: SqlAnswer): SqlAnswer =>
    answer.kind === 'rows' && warning !== null ? { ...answer, warning } : answer
  return {
    run: (text) => {
      const answer = last
        .then(() => {
          warning = null
          return client.query<(string | null)[]>({ text, rowMode: 'array', types: RAW })
        })
        .then((results) => withWarning(lastOf(results)), failure)
      last = answer
      return answer
    },
    close: () => {
      client.end().catch(() => {})
      // The driver waits for the server to close its side, which a lost host never does.
      socket.destroySoon()
    },
  }
}

/** Turns off the driver's type parsers, so that values stay in the server's text format. */
const RAW: pg.CustomTypesConfig = { getTypeParser: () => (text: unknown) => text }

/** The simple query protocol returns a result for each statement. Only the last one is shown. */
function lastOf(answer: pg.QueryArrayResult<(string | null)[]> | pg.QueryArrayResult<(string | null)[]>[]): SqlAnswer {
  const last = Array.isArray(answer) ? answer.at(-1) : answer
  if (!last || last.fields.length === 0) return { kind: 'nothing to fetch' }
  const columns = last.fields.map(({ name, dataTypeID }) => ({ name, typeOid: dataTypeID }))
  return { kind: 'rows', columns, rows: last.rows }
}

function failure(error: unknown): SqlFailure {
  const sqlState = error instanceof pg.DatabaseError ? (error.code ?? null) : null
  const { code } = error as NodeJS.ErrnoException
  return { kind: 'failed', sqlState, message: messageOf(error) || (code ?? 'connection failed') }
}
