import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { securityVariables } from '../../cluster/libpq-security.ts'
import { inOneLine } from '../../cluster/values.ts'
import { withSocketFolder } from '../../pg-tools/copy.ts'
import { runTool, type ToolOutcome } from '../../pg-tools/tool.ts'
import type { SchemaTrial, TrialError } from '../core/facts.ts'
import { ICU_VERSION } from './inspect.ts'
import type { Installation } from './target.ts'

/** How programs of PostgreSQL reach the running cluster. */
export interface Login {
  readonly host: string
  readonly port: string
  readonly user: string
  /** `null`: libpq finds it by itself. */
  readonly password: string | null
  /** libpq's keywords for TLS and authentication. */
  readonly security?: Readonly<Record<string, string>>
}

const STEP_LIMIT_MS = 600_000
const ERRORS_MAX = 5
const MESSAGE_MAX = 200

/**
 * Gives the definitions of all databases, without any row, to an empty server of the new version. That finds what no list knows: functions
 * that are gone, options that the new release does not have yet. Needs no more disk than an empty server.
 */
export async function trySchema(
  source: Login,
  databases: readonly string[],
  { binDir }: Installation,
  signal: AbortSignal,
): Promise<SchemaTrial> {
  if (process.geteuid?.() === 0)
    return { kind: 'impossible', reason: 'PostgreSQL does not run as root. Run this as the user of the server' }
  return withSocketFolder(async (folder) => {
    const data = join(folder, 'data')
    const run = (program: string, ...args: readonly string[]): Promise<ToolOutcome> =>
      runTool([join(binDir, program), ...args], { limitMs: STEP_LIMIT_MS, signal, env: { LC_ALL: 'C' } })
    const made = await run('initdb', '-D', data, '-U', 'trial', '-A', 'trust', '--no-sync', '-E', 'UTF8', '--locale=C')
    if (made.kind === 'failed') return impossible(made.reason)
    const settings = `listen_addresses = ''\nunix_socket_directories = '${folder}'\nfsync = off\nshared_buffers = '32MB'\n`
    await writeFile(join(data, 'postgresql.auto.conf'), settings)
    const started = await run('pg_ctl', '-D', data, '-l', join(folder, 'log'), '-w', 'start')
    if (started.kind === 'failed') return impossible(started.reason)
    try {
      const errors: TrialError[] = []
      // Definitions name roles. What the roles themselves meet here says nothing about the upgrade.
      await handOver(['pg_dumpall', '--roles-only', '--no-role-passwords'], 'postgres')
      for (const database of databases) {
        const own = `trial_${databases.indexOf(database)}`
        await run('createdb', '-h', folder, '-U', 'trial', own)
        // Owners stay: expressions of indexes run with their rights.
        const kept = ['--no-privileges', '--no-tablespaces', '--no-publications', '--no-subscriptions']
        const dump = ['pg_dump', '--schema-only', '--lock-wait-timeout=5000', ...kept, '-d', connection(database)]
        const output = await handOver(dump, own)
        if (typeof output !== 'string') return impossible(`${database}: ${output.reason}`)
        for (const message of messagesIn(output)) errors.push({ database, message })
      }
      const icu = await run('psql', '-XAtw', '-h', folder, '-U', 'trial', '-d', 'postgres', '-c', ICU_VERSION)
      return { kind: 'tried', errors, icuVersion: (icu.kind === 'done' && icu.output.trim()) || null }
    } finally {
      const { signal: never } = new AbortController()
      await runTool([join(binDir, 'pg_ctl'), '-D', data, '-m', 'immediate', 'stop'], {
        limitMs: STEP_LIMIT_MS,
        signal: never,
      })
    }

    /** @returns what the new version said */
    async function handOver(
      [program = '', ...args]: readonly string[],
      into: string,
    ): Promise<string | { readonly reason: string }> {
      const file = join(folder, 'definitions.sql')
      const { host, port, user } = source
      const dump = [join(binDir, program), '-h', host, '-p', port, '-U', user, '-w', ...args, '-f', file]
      const dumped = await runTool(dump, { limitMs: STEP_LIMIT_MS, signal, env: loginEnvironment(source) })
      if (dumped.kind === 'failed') return dumped
      const psql = [join(binDir, 'psql'), '-Xqw', '-h', folder, '-U', 'trial', '-d', into, '-f', file]
      // What does not fit is told as it goes on, and by the one stream that is kept.
      const told = await runTool(['sh', '-c', 'exec "$0" "$@" 2>&1', ...psql], { limitMs: STEP_LIMIT_MS, signal })
      await rm(file, { force: true })
      return told.kind === 'done' ? told.output : told
    }
  })
}

/** A name of a database may look like a connection string. */
function connection(database: string): string {
  return `dbname='${database.replaceAll(/[\\']/g, (character) => `\\${character}`)}'`
}

export function loginEnvironment({ password, security }: Login): Readonly<Record<string, string>> {
  return { LC_ALL: 'C', ...securityVariables(security), ...(password === null ? {} : { PGPASSWORD: password }) }
}

function impossible(reason: string): SchemaTrial {
  return { kind: 'impossible', reason }
}

/** One error often brings others after it. */
function messagesIn(output: string): readonly string[] {
  const messages = output.split('\n').flatMap((line) => /\bERROR: {2}(.*)/.exec(line)?.[1] ?? [])
  return [...new Set(messages)].slice(0, ERRORS_MAX).map((message) => inOneLine(message, MESSAGE_MAX))
}
