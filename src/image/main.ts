// The helper program of the container image. By default it turns the container's environment variables into the member's configuration files, before
// the agent starts. With `backups` it rewrites only the backup tool's files, after their keys have changed. With `cron` it runs the jobs of
// `CRONTAB`.

import { execFileSync, spawnSync } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import { setMaxListeners } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { availableParallelism, hostname } from 'node:os'
import { dirname } from 'node:path'
import { errorText } from '../cluster/text/error-text.ts'
import { systemClock } from '../system/clock.ts'
import { usableMemoryBytes } from '../system/memory.ts'
import { ownAddresses } from '../system/own-addresses.ts'
import { imageConfiguration } from './configuration.ts'
import type { ImageFacts } from './container.ts'
import { runJob, runSchedules } from './cron/runner.ts'
import { type CronJob, parseCrontab } from './cron/table.ts'
import { loginModuleErrors } from './login-modules.ts'
import { configurationWithPasswordFiles } from './password-files.ts'
import { withoutServiceLinks } from './service-links.ts'

/** The image's build writes its major versions into this file, with the one for new clusters first. */
const MAJORS_FILE = '/usr/lib/matriarch-image/majors'
const LIBRARY = /^([\w-]+)\.so$/

/** A file in this volume overrides the variable of the same name. Unlike a variable, it can change while the container runs. */
const BACKUP_KEYS = '/etc/backup-keys'

/** The program exits with this code if variables are invalid. */
const EXIT_BAD_CONFIG = 78

const logLine = (line: string): boolean => process.stderr.write(`matriarch image: ${line}\n`)

/** Writes the configuration files of the member; with the argument `backups`, only those of the backup tool. @returns the exit code */
async function configure(): Promise<number> {
  const isForBackups = process.argv[2] === 'backups'
  // New keys must reach the backup tool even if a password file has become unreadable.
  const generated = await (isForBackups ? imageConfiguration : configurationWithPasswordFiles)(
    { ...withoutServiceLinks(process.env), ...backupKeys() },
    await gatherFacts(process.env),
  )
  if (generated.kind === 'refused') {
    for (const problem of generated.problems) logLine(problem)
    return EXIT_BAD_CONFIG
  }
  if (isForBackups) {
    for (const { path, text } of generated.backupFiles) write(path, text)
    logLine('the backup tool has the new keys')
    return 0
  }
  for (const note of generated.notes) logLine(note)
  for (const { path, text } of generated.files) write(path, text)
  for (const { certificate, key } of generated.certificates)
    if (!existsSync(certificate)) makeCertificate(certificate, key)
  for (const folder of generated.folders) mkdirSync(folder, { recursive: true, mode: 0o700 })
  return 0
}

/**
 * Runs the jobs of `CRONTAB` until SIGTERM. The arguments are `cron FILE [reboot]`. With `reboot`, the `@reboot` jobs, which have no schedule, run at
 * once.
 * @returns the exit code
 */
async function runCron(path: string, isReboot: boolean): Promise<number> {
  const end = new AbortController()
  setMaxListeners(0, end.signal)
  process.once('SIGTERM', () => {
    end.abort()
    // A job that ignores the signal must not hold up the end of the container.
    process.exit(0)
  })
  const { jobs } = parseCrontab(readFileSync(path, 'utf8'))
  const start = (job: CronJob): void =>
    void runJob(job, process.env, end.signal).then((failure) => failure !== null && logLine(failure))
  for (const job of jobs) if (isReboot && job.schedule === null) start(job)
  await runSchedules(jobs, systemClock, start, end.signal)
  return 0
}

function backupKeys(): Readonly<Record<string, string>> {
  const names = existsSync(BACKUP_KEYS) ? readdirSync(BACKUP_KEYS).filter((name) => /^[A-Z][A-Z\d_]*$/.test(name)) : []
  const keys = names.map((name) => [name, readFileSync(`${BACKUP_KEYS}/${name}`, 'utf8')] as const)
  // Empty files are ignored, because an empty encryption key would mean backups in clear text.
  return Object.fromEntries(keys.filter(([, value]) => value !== ''))
}

async function gatherFacts(env: NodeJS.ProcessEnv): Promise<ImageFacts> {
  const majors = readFileSync(MAJORS_FILE, 'utf8').trim().split(/\s+/)
  const version = `${env['PGDATA']}/PG_VERSION`
  return {
    hostName: hostname(),
    address: env['POD_IP'] || (await ownAddress()),
    memoryMb: Math.floor(usableMemoryBytes() / 1024 / 1024),
    processors: availableParallelism(),
    majors,
    libraries: Object.fromEntries(majors.map((major) => [major, librariesOf(major)])),
    majorsRestrictingPlugins: majors.filter(hasOutputPluginSetting),
    hasWalG: existsSync('/usr/lib/matriarch-image/wal-g'),
    pgBackRestMinor: pgBackRestMinor(),
    ...loginModuleErrors(env, majors),
    nowMs: Date.now(),
    dataMajor: existsSync(version) ? readFileSync(version, 'utf8').trim() : null,
  }
}

/** The minor number of the installed pgBackRest 2.x, or 0 if it prints no version. */
function pgBackRestMinor(): number {
  // pgBackRest gets none of the container's variables, which it would read as options.
  const { stdout } = spawnSync('pgbackrest', ['version'], {
    encoding: 'utf8',
    env: { PATH: process.env['PATH'] },
    timeout: 10_000,
  })
  return Number(/ 2\.(\d+)/.exec(stdout ?? '')?.[1] ?? 0)
}

function librariesOf(major: string): readonly string[] {
  return readdirSync(`/usr/lib/postgresql/${major}/lib`).flatMap((name) => LIBRARY.exec(name)?.[1] ?? [])
}

/** Whether this major version's installed release has `output_plugin_libraries`, the parameter that restricts logical decoding plugins. */
function hasOutputPluginSetting(major: string): boolean {
  const sample = `/usr/share/postgresql/${major}/postgresql.conf.sample`
  return existsSync(sample) && readFileSync(sample, 'utf8').includes('output_plugin_libraries')
}

/** Takes the address of the host name, which container engines write into /etc/hosts, or else that of the first network interface. */
async function ownAddress(): Promise<string> {
  const found = await lookup(hostname()).catch(() => null)
  if (found && !/^(127\.|::1$)/.test(found.address)) return found.address
  return ownAddresses('without loopback')[0] ?? '127.0.0.1'
}

/** The files hold passwords, so only this user may read them. The rename keeps a reader from seeing half of one. */
function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  writeFileSync(`${path}.new`, text, { mode: 0o600 })
  renameSync(`${path}.new`, path)
}

function makeCertificate(certificate: string, key: string): void {
  mkdirSync(dirname(certificate), { recursive: true, mode: 0o700 })
  const kind = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '36500']
  const args = ['req', '-x509', ...kind, '-subj', `/CN=${hostname()}`, '-keyout', key, '-out', certificate]
  execFileSync('openssl', args, { stdio: ['ignore', 'ignore', 'pipe'] })
}

const [mode, crontabPath = '', occasion] = process.argv.slice(2)
const work = mode === 'cron' ? runCron(crontabPath, occasion === 'reboot') : configure()
work.then(
  (code) => {
    process.exitCode = code
  },
  (error: unknown) => {
    logLine(errorText(error))
    process.exitCode = 1
  },
)
