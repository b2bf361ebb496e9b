/*
 * Writes a configuration file for the agent: a sample, or one that describes a PostgreSQL server which already runs on this host.
 */
import { lookup } from 'node:dns/promises'
import { chown, mkdir, stat } from 'node:fs/promises'
import { hostname, userInfo } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline/promises'
import { Writable } from 'node:stream'
import { SURVEY_OPTIONS } from '../cluster/connections/session-settings.ts'
import { tooOld } from '../cluster/supported-server.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { at, textAt } from '../config/document-path.ts'
import { readEnvironment } from '../config/environment.ts'
import {
  baseConfiguration,
  FIXME,
  type Host,
  printGenerated,
  type RunningServer,
  runningConfiguration,
  sampleConfiguration,
} from '../config/generated.ts'
import { isPrivateFolder } from '../files/own-folder.ts'
import { withBudget } from '../ports/clock.ts'
import { sqlConnector } from '../postgres/connection/connection.ts'
import { parseConninfo } from '../postgres/connection/conninfo.ts'
import { replaceFile } from '../postgres/files.ts'
import { majorName } from '../postgres/version.ts'
import { systemClock } from '../system/clock.ts'
import type { Arguments } from './arguments.ts'
import { findPostgres, supportedVersionOf } from './installed-postgres.ts'
import { binDirOf, RUNNING_SETTINGS_QUERY, readAccessRules, settingsIn } from './running-server.ts'

const QUERY_MS = 10_000
const LOGIN_KEYWORDS =
  'user password sslmode sslcert sslkey sslpassword sslrootcert sslcrl sslcrldir gssencmode channel_binding sslnegotiation'
/** The first PostgreSQL version that knows each of these connection parameters. */
const KEYWORD_MIN_VERSION: Readonly<Record<string, number>> = {
  channel_binding: 130000,
  sslpassword: 130000,
  sslcrldir: 140000,
  sslnegotiation: 170000,
}
/** These are libpq's defaults. They are used, and so written into the file, only if `--dsn` is given. */
const DSN_DEFAULTS: Readonly<Record<string, string>> = {
  sslmode: 'prefer',
  gssencmode: 'prefer',
  channel_binding: 'prefer',
  sslnegotiation: 'postgres',
}

/** Runs `--generate-sample-config` and `--generate-config` (spec configuration.md 10). Returns the exit code. */
export async function generateConfiguration(args: Arguments): Promise<number> {
  try {
    const environment = readEnvironment(process.env).document
    const base = baseConfiguration(await thisHost(), environment)
    const sample = args.mode === 'sample' ? withBinDir(base) : base
    const document =
      args.mode === 'sample'
        ? sampleConfiguration(sample, installedVersion(sample))
        : runningConfiguration(base, await readRunningServer(args.dsn, environment), environment)
    await write(args.configPath, printGenerated(document))
    return 0
  } catch (error) {
    process.stderr.write(`${errorText(error)}\n`)
    return 1
  }
}

async function write(path: string | null, text: string): Promise<void> {
  if (path === null) {
    process.stdout.write(text)
    return
  }
  await mkdir(dirname(path), { recursive: true })
  const before = await stat(path).catch(() => null)
  // The file may hold passwords, so only its owner may read it, whatever the old file's mode was.
  await replaceFile(path, text, 0o600)
  // If root replaces the file, its previous owner is restored, so that the agent can still read it. This is skipped in a directory that other users
  // can write to, where any of them could have created the old file.
  if (before && process.geteuid?.() === 0 && (await isPrivateFolder(dirname(path))))
    await chown(path, before.uid, before.gid)
}

async function thisHost(): Promise<Host> {
  const name = hostname()
  try {
    const found = await lookup(name, { all: true })
    const chosen = found.find(({ family }) => family === 4) ?? found[0]
    if (!chosen) throw new Error('no address')
    return { name, address: chosen.family === 6 ? `[${chosen.address}]` : chosen.address }
  } catch (error) {
    const reason = errorText(error)
    process.stderr.write(
      `warning: The host name ${name} does not resolve, so the file has ${FIXME} in its place: ${reason}\n`,
    )
    return { name: FIXME, address: FIXME }
  }
}

/** Adds `bin_dir` if neither the environment nor PATH leads to PostgreSQL's binaries. */
function withBinDir(base: JsonObject): JsonObject {
  const postgresql = sectionOf(base, 'postgresql')
  if ((postgresql['bin_dir'] ?? '') !== '' || postgresql['bin_name'] !== undefined) return base
  const found = findPostgres(process.env['PATH'] ?? '')
  if (found === null)
    throw new Error(
      'PostgreSQL was not found, neither in PATH nor where distributions put it: set PATRONI_POSTGRESQL_BIN_DIR to the directory of its binaries',
    )
  // An empty text means that PATH has the binaries.
  return found === '' ? base : { ...base, postgresql: { ...postgresql, bin_dir: found } }
}

function installedVersion(base: JsonObject): number {
  const name = textAt(base, ['postgresql', 'bin_name', 'postgres']) || 'postgres'
  const binDir = textAt(base, ['postgresql', 'bin_dir'])
  return supportedVersionOf(binDir === '' ? name : join(binDir, name))
}

/** A login parameter comes from `--dsn`, else from a `PG*` variable, else from `PATRONI_SUPERUSER_*`. */
async function loginKeywords(
  given: Readonly<Record<string, string>> | null,
  environment: JsonObject,
): Promise<Record<string, string>> {
  const { env } = process
  const keywords: Record<string, string> = {}
  for (const key of LOGIN_KEYWORDS.split(' ')) {
    // The variable is `PG` plus the keyword, such as PGSSLMODE. libpq has none for `sslpassword`.
    const variable = key === 'sslpassword' ? '' : (env[`PG${key.replaceAll('_', '').toUpperCase()}`] ?? '')
    const fallback = given ? (DSN_DEFAULTS[key] ?? '') : ''
    const configured = at(environment, ['postgresql', 'authentication', 'superuser', key === 'user' ? 'username' : key])
    const value = given?.[key] || variable || (typeof configured === 'string' ? configured : '') || fallback
    if (value !== '') keywords[key] = value
  }
  keywords['user'] ??= userInfo().username
  keywords['password'] ??= await askPassword(keywords['user'])
  return keywords
}

async function readRunningServer(dsn: string | null, environment: JsonObject): Promise<RunningServer> {
  const given = dsn === null ? {} : parseConninfo(dsn)
  if (!given) throw new Error('--dsn is not a valid connection string')
  const { env } = process
  const keywords = await loginKeywords(dsn === null ? null : given, environment)
  const where: Record<string, string> = {
    host: given['host'] ?? env['PGHOST'] ?? 'localhost',
    port: given['port'] ?? env['PGPORT'] ?? '5432',
    dbname: given['dbname'] ?? env['PGDATABASE'] ?? 'postgres',
  }
  const connection = sqlConnector(systemClock).connection({ options: SURVEY_OPTIONS, ...where, ...keywords })
  try {
    const rows = async (sql: string): Promise<readonly JsonObject[]> => {
      const outcome = await withBudget(systemClock, QUERY_MS, new AbortController().signal, (budget) =>
        connection.query(sql, [], budget),
      )
      if (outcome.kind === 'rows') return outcome.rows as unknown as readonly JsonObject[]
      const reason = outcome.kind === 'error' ? outcome.message : outcome.reason
      throw new Error(`PostgreSQL cannot be queried: ${reason}`)
    }
    const [about] = await rows(
      "SELECT current_setting('is_superuser') AS super, current_setting('server_version_num')::int AS version",
    )
    if (about?.['super'] !== 'on')
      throw new Error('Only a superuser can read all settings: name one in --dsn or PGUSER')
    const version = Number(about['version'])
    const refusal = tooOld('The server', majorName(version))
    if (refusal !== null) throw new Error(refusal)
    const settings = settingsIn(await rows(RUNNING_SETTINGS_QUERY))
    const { user = '', password = '', ...options } = keywords
    const known = Object.entries(options).filter(([key]) => version >= (KEYWORD_MIN_VERSION[key] ?? 0))
    const settingOf = (name: string): string => settings.find((one) => one.name === name)?.value ?? ''
    const dataDir = settingOf('data_directory')
    // The rules of an access file are copied only if the file is at its default place in the data directory.
    const records = async (kind: string): Promise<string[]> => {
      const path = settingOf(`${kind}_file`)
      return path === join(dataDir, `pg_${kind}.conf`) ? readAccessRules(path, version) : []
    }
    return {
      settings,
      superuser: { username: user, password, ...Object.fromEntries(known) },
      port: given['port'] ?? env['PGPORT'] ?? settingOf('port'),
      binDir: binDirOf(dataDir),
      pgHba: await records('hba'),
      pgIdent: await records('ident'),
      pgHosts: await records('hosts'),
    }
  } finally {
    connection.close()
  }
}

/** Reads the password without echoing it. */
async function askPassword(user: string): Promise<string> {
  if (!process.stdin.isTTY) return ''
  const silence = new Writable({ write: (_text, _encoding, done) => done() })
  const prompt = createInterface({ input: process.stdin, output: silence, terminal: true })
  process.stderr.write(`Please enter the user password for ${user}: `)
  try {
    return await new Promise((resolve, reject) => {
      prompt.once('SIGINT', () => reject(new Error('Aborted')))
      prompt.once('close', () => reject(new Error('Aborted')))
      prompt.question('').then(resolve, reject)
    })
  } finally {
    prompt.close()
    process.stderr.write('\n')
  }
}
