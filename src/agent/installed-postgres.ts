/*
 * Finds the PostgreSQL binaries that are installed on this host, and checks that they and the data directory have a supported major version.
 */
import { spawnSync } from 'node:child_process'
import { accessSync, constants, readdirSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { OLDEST_MAJOR, tooOld } from '../cluster/supported-server.ts'
import type { Config } from '../config/types.ts'
import { dataDirectoryVersion, majorName, parseVersion, type ServerVersion } from '../postgres/version.ts'

const VERSION_LIMIT_MS = 10_000

/** The first place is that of Debian and its relatives, the second that of Red Hat and its relatives. Neither puts `postgres` into PATH. */
const PLACES = [
  { folder: '/usr/lib/postgresql', version: /^(\d+)$/ },
  { folder: '/usr', version: /^pgsql-(\d+)$/ },
] as const

/**
 * Finds PostgreSQL's binaries when the configuration does not name them. Returns '' if `path`, the value of PATH, has them. Otherwise it returns the
 * directory of the newest version, or `null` if none is installed.
 */
export function findPostgres(
  path: string,
  places: readonly { folder: string; version: RegExp }[] = PLACES,
): string | null {
  if (path.split(delimiter).some((folder) => folder !== '' && hasPostgres(folder))) return ''
  const found = places.flatMap(({ folder, version }) =>
    namesIn(folder).flatMap((name) => {
      const major = Number(version.exec(name)?.[1] ?? Number.NaN)
      const bin = join(folder, name, 'bin')
      return Number.isNaN(major) || !hasPostgres(bin) ? [] : [{ major, bin }]
    }),
  )
  return found.sort((one, other) => other.major - one.major)[0]?.bin ?? null
}

/** Throws if this `postgres` does not report its version, or is too old. */
export function supportedVersionOf(program: string): ServerVersion {
  const { version, answer } = askVersion(program)
  if (version === '') throw new Error(`${program}: expected PostgreSQL ${OLDEST_MAJOR} or later, got: ${answer}`)
  const refusal = tooOld(program, version)
  if (refusal !== null) throw new Error(refusal)
  return parseVersion(version)
}

/**
 * Returns why the server is too old for the agent, or `null`. It changes nothing. Missing data or binaries are no reason to refuse, because
 * they may arrive later.
 */
export function whyServerIsTooOld(server: Binaries & { readonly dataDir: string }): string | null {
  const program = postgresProgram(server)
  return whyDataVersionIsTooOld(server.dataDir) ?? tooOld(program, askVersion(program).version)
}

type Binaries = Pick<Config['postgresql'], 'binDir' | 'binName'>

function postgresProgram({ binDir, binName }: Binaries): string {
  const name = binName['postgres'] ?? 'postgres'
  return binDir === '' ? name : join(binDir, name)
}

/** Returns 0 if the binaries are missing, or do not tell their version. */
export function installedMajor(binaries: Binaries): number {
  return Number.parseInt(askVersion(postgresProgram(binaries)).version, 10) || 0
}

export function whyDataVersionIsTooOld(dataDir: string): string | null {
  return tooOld(`The data directory ${dataDir}`, majorName(dataDirectoryVersion(dataDir)))
}

/** Runs `postgres --version`. `version` is empty if the output contains none. */
function askVersion(program: string): { readonly version: string; readonly answer: string } {
  const { stdout, stderr, error } = spawnSync(program, ['--version'], {
    encoding: 'utf8',
    timeout: VERSION_LIMIT_MS,
    killSignal: 'SIGKILL',
  })
  const answer = error?.message ?? `${stdout}${stderr}`.trim()
  return { version: /\(PostgreSQL\) (\d\S*)/.exec(answer)?.[1] ?? '', answer }
}

function hasPostgres(folder: string): boolean {
  try {
    accessSync(join(folder, 'postgres'), constants.X_OK)
    return true
  } catch {
    return false
  }
}

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}
