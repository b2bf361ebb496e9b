// The program `matriarch router`, which runs on an application's host and leads its sessions and its PgBouncer to the current primary.

import { stat } from 'node:fs/promises'
import { errorText } from '../cluster/text/error-text.ts'
import { EARLY_LOG } from '../config/sections/section-log.ts'
import { createLogging } from '../log/logging.ts'
import type { Log } from '../ports/log.ts'
import { systemClock } from '../system/clock.ts'
import { exitAfterOutput, exitOnClosedPipe } from '../system/exit.ts'
import { holdClients } from './announcements/hold.ts'
import { announcementServer } from './announcements/service.ts'
import { type ClusterRoute, loadRouterConfiguration, type RouterConfig } from './configuration.ts'
import { type Backend, findBackends, findServingBackends, guessedBackends } from './members/backends.ts'
import { type CheckFinding, checkPooler } from './pgbouncer/check.ts'
import { portOf } from './pgbouncer/console.ts'
import { COPY_SUFFIX, PGBOUNCER_INI, restartAfterCrash, setUpPooler } from './pgbouncer/setup.ts'
import { printHaproxy, printKeepalived, printPgbouncer } from './print.ts'
import { Router } from './router.ts'
import { addressText, isRelayAt, purposeText, type SessionAddress } from './sessions/relay.ts'

const USAGE = `usage: matriarch router CONFIG
       matriarch router setup CONFIG [PGBOUNCER_INI]
       matriarch router check CONFIG
       matriarch router print pgbouncer|haproxy|keepalived CONFIG
       matriarch router hold PATRONI_YML URL...

Leads sessions, and the clients of a PgBouncer, to the primary. New ones wait while it moves.
PgBouncer's clients see no error when that is planned.

commands:
  setup                 configure a PgBouncer that has no databases yet; default: /etc/pgbouncer/pgbouncer.ini
  check                 list the addresses, and say what would hurt their clients
  print                 write a configuration that fits the cluster as it is
  hold                  the "before_stop" of a Patroni: routers at these addresses let clients wait
`

const FLUSH_LIMIT_MS = 1000

const NO_MEMBER_ANSWERS: CheckFinding = {
  severity: 'error',
  text: 'no member answers, so the primary cannot be found: see "members" in the configuration',
}

const say = (line: string): void => void process.stderr.write(`${line}\n`)

/** @returns the exit code */
async function runCommand(args: readonly string[]): Promise<number> {
  const [word = '', second = '', third] = args
  if (args.length === 0 || word === '-h' || word === '--help') {
    process.stdout.write(USAGE)
    return args.length === 0 ? 2 : 0
  }
  if (word === 'hold' && third !== undefined) {
    await holdClients(second, args.slice(2), { clock: systemClock, say })
    // The `before_stop` script succeeds even if the hold has failed, because PostgreSQL has to stop.
    return 0
  }
  if (word === 'print' && third !== undefined) return withConfiguration(third, (config) => print(second, config))
  if (word === 'check' && second !== '') return withConfiguration(second, check)
  if (word === 'setup' && second !== '')
    return withConfiguration(second, (config) => setUp(config, second, third ?? PGBOUNCER_INI))
  return withConfiguration(word, (config) => run(config, word))
}

async function withConfiguration(path: string, command: (config: RouterConfig) => Promise<number>): Promise<number> {
  const loaded = await loadRouterConfiguration(path)
  if (loaded.kind === 'problems') {
    for (const problem of loaded.problems) process.stderr.write(`${path}: ${problem}\n`)
    return 1
  }
  for (const warning of loaded.warnings) process.stderr.write(`${path}: ${warning}\n`)
  return command(loaded.config)
}

/** @param path the router's configuration file. Its owner is the user of the router and PgBouncer. */
async function setUp(config: RouterConfig, path: string, iniPath: string): Promise<number> {
  const [first, ...others] = config.clusters.flatMap((cluster) =>
    cluster.poolers.map((pooler) => ({ cluster, pooler })),
  )
  if (!first || others.length > 0)
    throw new Error(`${path}: setup needs exactly one PgBouncer socket; for more, use print`)
  const owner = await stat(path)
  if (owner.uid === 0) throw new Error(`${path} belongs to root: expected the user of PgBouncer, such as postgres`)
  const backends = await findServingBackends(first.cluster, systemClock, say)
  const primary = backends?.find(({ isPrimary }) => isPrimary)
  if (!primary)
    throw new Error(`nothing was changed: ${backends ? 'the cluster has no primary' : NO_MEMBER_ANSWERS.text}`)
  const written = await setUpPooler({
    iniPath,
    text: printPgbouncer(config, { withLookup: false }),
    pooler: first.pooler,
    primary,
    owner,
  })
  // Only the first setup changes settings that need a restart of PgBouncer. It is recognized by the copy of the original file that it leaves. After a
  // later setup with `lookup`, by which PgBouncer gets passwords from the server, a restart of the router is enough.
  const isLookupOnly = first.pooler.lookup && !written.some((file) => file.endsWith(COPY_SUFFIX))
  const next = isLookupOnly ? 'Restart the router, which reloads PgBouncer' : 'Restart PgBouncer'
  const all = [...written, ...(await restartAfterCrash(iniPath))]
  const lines = [
    all.length > 0 ? `Wrote ${all.join(', ')}${written.length > 0 ? `. ${next}` : ''}` : `${iniPath} is set up already`,
    ...first.cluster.sessions.map(({ port, purpose }) => `  port ${port}: ${purposeText(purpose)}`),
    `  port ${portOf(first.pooler.socket)}: pooled transactions, which need the settings in docs/routing.md`,
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
  return 0
}

async function print(what: string, config: RouterConfig): Promise<number> {
  if (what === 'pgbouncer') {
    process.stdout.write(printPgbouncer(config))
    return 0
  }
  const printer = { haproxy: printHaproxy, keepalived: printKeepalived }[what]
  if (!printer) {
    process.stderr.write(`matriarch router print: "${what}" is unknown: expected pgbouncer, haproxy or keepalived\n`)
    return 2
  }
  const backends = new Map<ClusterRoute, readonly Backend[]>()
  for (const cluster of config.clusters) {
    const found = await findBackends(cluster, systemClock, say)
    if (!found)
      process.stderr.write(`${cluster.scope}: no member answers: check the names and the ports of PostgreSQL\n`)
    backends.set(cluster, found ?? guessedBackends(cluster))
  }
  process.stdout.write(printer(config, backends))
  return 0
}

async function check({ clusters }: RouterConfig): Promise<number> {
  let errors = 0
  for (const cluster of clusters) {
    const { scope, poolers, sessions } = cluster
    const backends = await findServingBackends(cluster, systemClock, say)
    const primary = backends?.find(({ isPrimary }) => isPrimary)
    const report = (subject: string, own: readonly CheckFinding[]): void => {
      const findings = [...(backends ? [] : [NO_MEMBER_ANSWERS]), ...own]
      errors += findings.filter(({ severity }) => severity === 'error').length
      const lines = findings.map(({ severity, text }) => `  ${severity}: ${text}\n`)
      process.stdout.write(`${scope} ${subject}\n${lines.join('') || '  ok\n'}`)
    }
    for (const address of sessions)
      report(`${addressText(address)}, ${purposeText(address.purpose)}`, await checkAddress(address, backends))
    for (const pooler of poolers)
      report(pooler.socket, await checkPooler(pooler, primary ? { ...primary, member: primary.name } : null))
  }
  return errors > 0 ? 1 : 0
}

async function checkAddress(address: SessionAddress, backends: readonly Backend[] | null): Promise<CheckFinding[]> {
  const { purpose, serverCa } = address
  const findings: CheckFinding[] = []
  if (!(await isRelayAt(address, systemClock)))
    findings.push({ severity: 'error', text: 'the router does not listen there: see journalctl -u matriarch-router' })
  if (purpose.kind === 'member' && backends?.every(({ name }) => name !== purpose.member))
    findings.push({ severity: 'warning', text: `the cluster lists no member ${purpose.member}` })
  if (serverCa === null) findings.push({ severity: 'warning', text: 'the servers are not verified: set server_ca' })
  return findings
}

/**
 * Runs one router for each cluster until SIGTERM or SIGINT. SIGHUP reads the credentials and `sessions` again, and SIGUSR2 announces that this router is removed.
 */
async function run({ name, log: logConfig, clusters, listen }: RouterConfig, path: string): Promise<number> {
  const logging = createLogging(EARLY_LOG, {
    wallMs: () => systemClock.wallMs(),
    pid: process.pid,
    fileMode: 0o666 & ~process.umask(),
  })
  const configured = await logging.reconfigure(logConfig)
  if (configured.kind === 'broken') {
    process.stderr.write(`matriarch router: log: ${configured.reason}\n`)
    return 1
  }
  const log = logging.log('router')
  const end = new AbortController()
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => end.abort())
  log.info(`Leading clients as ${name}`)
  const routers = clusters.map((cluster) => new Router(cluster, { clock: systemClock, log, name }))
  // Reloads run in turn, so that an earlier one cannot bring back an old password.
  let reloads = Promise.resolve()
  process.on('SIGHUP', () => {
    reloads = reloads.then(() => reload(path, routers, log))
  })
  process.on('SIGUSR2', () => {
    log.info('This router is being removed on purpose, and tells the members')
    for (const router of routers) router.signOff()
  })
  const server = listen && announcementServer(routers.map(({ announcing }) => announcing))
  // Members that run Patroni announce their stop to this HTTP server. If it fails, the router goes on, because routing does not depend on it.
  server?.on('error', (error) => log.error(`Patronis cannot say here that they stop: ${error.message}`))
  if (listen) server?.listen(listen)
  await Promise.all(routers.map((router) => router.run(end.signal)))
  server?.close()
  server?.closeAllConnections()
  await logging.flush()
  return 0
}

async function reload(path: string, routers: readonly Router[], log: Log): Promise<void> {
  const loaded = await loadRouterConfiguration(path)
  if (loaded.kind === 'problems') {
    for (const problem of loaded.problems) log.error(`${path}: ${problem}`)
    log.error(
      `${path} has errors, so the previous credentials and addresses stay in force. Correct it and reload again`,
    )
    return
  }
  for (const warning of loaded.warnings) log.warning(`${path}: ${warning}`)
  for (const router of routers) router.reload(loaded.config.clusters)
  log.info('The credentials and the addresses of sessions were read again. Any other change needs a restart')
}

const args = process.argv.slice(2)
if (args[0] === 'check' || args[0] === 'print') exitOnClosedPipe()
runCommand(args).then(
  (code) => exitAfterOutput(code, FLUSH_LIMIT_MS),
  (error: unknown) => {
    process.stderr.write(`matriarch router: ${errorText(error)}\n`)
    exitAfterOutput(1, FLUSH_LIMIT_MS)
  },
)
