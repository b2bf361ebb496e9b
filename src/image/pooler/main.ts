/*
 * The main process of a pooler pod. It runs PgBouncer, and beside it `matriarch router`, which points PgBouncer at the current primary. Both end with
 * this process.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rm } from 'node:fs/promises'
import { hostname } from 'node:os'
import { errorText } from '../../cluster/text/error-text.ts'
import { putFile } from '../../files/put-file.ts'
import { pollUntil } from '../../ports/clock.ts'
import { systemClock as clock } from '../../system/clock.ts'
import { exitAfterOutput } from '../../system/exit.ts'
import { FILES, FOLDER, PORT, poolerConfiguration } from './configuration.ts'

/** The program exits with this code if variables are invalid. */
const EXIT_BAD_CONFIG = 78
const POLL_MS = 200
const RESTART_MS = 1000
const CERTIFICATE_POLL_MS = 60_000
/** Kubernetes nodes go on sending new clients to a pod for a moment after it has left its Service. */
const LATE_CLIENTS_MS = 5000
const NEVER = new AbortController().signal

const say = (line: string): boolean => process.stderr.write(`matriarch pooler: ${line}\n`)

/** @returns the exit code */
async function runPod(): Promise<number> {
  const end = new AbortController()
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => end.abort())
  const pgBouncerMinor = Number(/ 1\.(\d+)/.exec(execFileSync('pgbouncer', ['--version'], { encoding: 'utf8' }))?.[1])
  const generated = poolerConfiguration(process.env, { hostName: hostname(), pgBouncerMinor })
  if (generated.kind === 'refused') {
    for (const problem of generated.problems) say(problem)
    return EXIT_BAD_CONFIG
  }
  // An earlier container of this pod may have left the address of an old primary.
  await rm(FOLDER, { recursive: true, force: true })
  await mkdir(FOLDER, { mode: 0o700 })
  for (const { path, text } of generated.files) await putFile(path, text, 0o600)
  return Promise.race([superviseRouter(end.signal), runPgBouncer(generated.tlsFiles, end.signal)])
}

/**
 * Restarts the router when it dies; clients keep their connections meanwhile. When Kubernetes ends the pod, SIGUSR2 makes the router deregister, so
 * that the members do not report it as missing.
 */
async function superviseRouter(end: AbortSignal): Promise<never> {
  let router: ChildProcess | undefined
  end.addEventListener('abort', () => router?.kill('SIGUSR2'))
  for (;;) {
    router = start('matriarch', ['router', FILES.router])
    await once(router, 'exit')
    say('the router has ended and is started again')
    await clock.sleep(RESTART_MS, NEVER)
  }
}

/** Starts PgBouncer once the router has written the primary's address. Returns 1 if PgBouncer exits by itself, and 0 when the pod ends in order. */
async function runPgBouncer(tlsFiles: readonly string[], end: AbortSignal): Promise<number> {
  say('PgBouncer starts when the router has found the primary')
  await pollUntil(clock, { everyMs: POLL_MS, signal: end }, () => existsSync(FILES.databases))
  if (end.aborted) return 0
  const pgbouncer = start('pgbouncer', [FILES.pgbouncer])
  const served = reloadOnNewCertificates(tlsFiles, pgbouncer, end).then(waitForClients)
  return Promise.race([once(pgbouncer, 'exit').then(() => 1), served.then(() => 0)])
}

/** Makes PgBouncer reload whenever its TLS files change. It returns when the pod is told to end. */
async function reloadOnNewCertificates(
  paths: readonly string[],
  pgbouncer: ChildProcess,
  end: AbortSignal,
): Promise<void> {
  const read = async (): Promise<string> => (await Promise.all(paths.map((path) => readFile(path, 'utf8')))).join()
  let known = await read()
  while (!end.aborted) {
    await clock.sleep(CERTIFICATE_POLL_MS, end)
    const now = await read().catch(() => known)
    if (now !== known) pgbouncer.kill('SIGHUP')
    known = now
  }
}

/**
 * Delays the end of the pod until its last client has left, because a connection cannot move to another pod. The pod's grace period is the deadline.
 */
async function waitForClients(): Promise<void> {
  say('this pod ends when its last client has left')
  await clock.sleep(LATE_CLIENTS_MS, NEVER)
  await pollUntil(clock, { everyMs: RESTART_MS, signal: NEVER }, async () => !(await hasClients()))
}

/** Matches a line of /proc/net/tcp with PgBouncer's port as the local one, in the state "established". */
const CLIENT = new RegExp(`^ *\\d+: \\w+:${PORT.toString(16)} \\S+ 01 `, 'im')

async function hasClients(): Promise<boolean> {
  const tables = ['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'utf8').catch(() => ''))
  return (await Promise.all(tables)).some((table) => CLIENT.test(table))
}

/** Starts a child without the environment variables that hold passwords. */
function start(program: string, args: readonly string[]): ChildProcess {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.includes('PASSWORD')))
  return spawn(program, args, { stdio: 'inherit', env })
}

runPod().then(
  (code) => exitAfterOutput(code, RESTART_MS),
  (error: unknown) => {
    say(errorText(error))
    exitAfterOutput(1, RESTART_MS)
  },
)
