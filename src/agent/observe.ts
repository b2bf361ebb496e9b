/**
 * The command `matriarch observe`, which watches a cluster that Patroni runs and must change nothing. This file reads the options and Patroni's
 * configuration, and starts the observer's loop and REST server, or prints its report. `src/observe/` gets only the reading ports built here.
 */

import { parseArgs } from 'node:util'
import { parseListen } from '../api/server/listen.ts'
import { RestServer } from '../api/server/rest-server.ts'
import { errorText } from '../cluster/text/error-text.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { VERSION } from '../cluster/version.ts'
import { loadConfiguration } from '../config/configuration.ts'
import { effectiveConfig } from '../config/effective.ts'
import { type LocalConfiguration, printProblem } from '../config/local.ts'
import { awaitsConversion } from '../config/replication-choice.ts'
import { EARLY_LOG } from '../config/sections/section-log.ts'
import type { Config } from '../config/types.ts'
import { selectReader } from '../dcs/reader.ts'
import { measureRoundTrips } from '../http/round-trips.ts'
import { createLogging } from '../log/logging.ts'
import { observerRoutes } from '../observe/routes.ts'
import { Watch, withPortOffset } from '../observe/watch.ts'
import { withBudget } from '../ports/clock.ts'
import type { MemberFile, ObserverPorts } from '../ports/observer.ts'
import { serverReader } from '../postgres/monitoring/reader.ts'
import { systemClock as clock } from '../system/clock.ts'
import { systemRandom as random } from '../system/random.ts'
import { hasGuard } from './guard.ts'
import { whyDataVersionIsTooOld } from './installed-postgres.ts'
import { connectPeers } from './member-peers.ts'
import { observedHost } from './observed-host.ts'
import { hostFacts, localOnlyConfig } from './settings-source.ts'
import { LostMembers } from './tasks/lost-members.ts'

const PORT_OFFSET = 1000
const REPORT_MS = 10_000
const NEVER_ABORTED = new AbortController().signal

const USAGE = `usage: matriarch observe [--port PORT] [--report [--json]] configfile

Watches a cluster that Patroni runs, and changes nothing. Start it on each host, with Patroni's file.

options:
  --port PORT   where it listens; default: the port of restapi.listen plus ${PORT_OFFSET}
  --report      print the report of the observer that runs on this host, and exit
  --json        with --report: print a JSON document

PATRONI_* variables override the file, for example with read-only credentials: see docs/migration-from-patroni.md#try-it-beside-patroni.
`

const RAFT_REFUSAL = `Patroni's own Raft cannot be observed: Matriarch does not speak its protocol, and so cannot read the cluster's keys.
For a migration, see "From Patroni's Raft" in docs/migration-from-patroni.md.`

/** @returns the exit code */
export async function observe(argv: readonly string[]): Promise<number> {
  const options = readObserveOptions(argv)
  if (typeof options === 'string') return refuse(`${options}\n${USAGE.split('\n')[0]}`, 2)
  if (options.help) {
    process.stdout.write(USAGE)
    return 0
  }
  const loaded = await loadConfiguration({ path: options.path, env: process.env })
  if (loaded.kind === 'broken') return refuse(loaded.problems.map(printProblem).join('\n'))
  const initial = localOnlyConfig(loaded.local)
  if (initial.kind === 'broken') return refuse(initial.problems.map(printProblem).join('\n'))
  const { config } = initial
  // Patroni's Raft has another protocol than ours, so the cluster's keys cannot be read.
  if (config.store.kind === 'raft') return refuse(RAFT_REFUSAL)
  const patroniPort = parseListen(config.restapi.listen)?.port ?? 0
  const port = options.port ?? patroniPort + PORT_OFFSET
  if (port > 65535) return refuse(`there is no port ${port}: choose one with --port`)
  // While Patroni or PostgreSQL is down its port is free, and an observer on that port would keep it from starting again.
  if (port === patroniPort || config.postgresql.listen.replace(/^[^:]*$/, ':5432').endsWith(`:${port}`))
    return refuse(`port ${port} belongs to Patroni or PostgreSQL: choose another with --port`)
  // The section `log` is not applied, because the files that it names are Patroni's.
  const logging = createLogging(
    { ...EARLY_LOG, level: 'INFO' },
    { wallMs: () => clock.wallMs(), pid: process.pid, fileMode: 0o600 },
  )
  const log = logging.log('observer')
  const peers = connectPeers(config, { clock, log })
  const get: ObserverPorts['get'] = (apiUrl, request, budget) =>
    peers.ask(apiUrl, { ...request, method: 'GET' }, budget)
  const shared = { log, get, portOffset: port - patroniPort }
  const exit = await (options.report ? printReport(config, shared, options.json) : serve(config, loaded.local, shared))
  peers.close()
  await logging.flush()
  return exit
}

type SharedPorts = Pick<ObserverPorts, 'log' | 'get' | 'portOffset'>

/** Returns the options, or an error message for bad arguments. */
export function readObserveOptions(argv: readonly string[]) {
  try {
    const flag = { type: 'boolean', default: false } as const
    const { values, positionals } = parseArgs({
      args: [...argv],
      allowPositionals: true,
      options: { help: { ...flag, short: 'h' }, port: { type: 'string' }, report: flag, json: flag },
    })
    if (positionals.length > 1) return `unrecognized arguments: ${positionals.slice(1).join(' ')}`
    if (values.json && !values.report) return '--json needs --report'
    if (values.port !== undefined && !/^[1-9]\d{0,4}$/.test(values.port)) return `--port: ${values.port} is no port`
    return { ...values, port: values.port === undefined ? null : Number(values.port), path: positionals[0] ?? null }
  } catch (error) {
    return errorText(error)
  }
}

function refuse(reason: string, exitCode = 1): number {
  process.stderr.write(`matriarch observe: ${reason}\n`)
  return exitCode
}

/** The URL of this host's observer: Patroni's REST address with the offset added to its port, and with 127.0.0.1 in place of a wildcard. */
function ownUrl({ restapi }: Config, portOffset: number): string {
  const address = restapi.connectAddress.replace(/^(\*|0\.0\.0\.0|\[?::\]?)?(?=:\d+$)/, '127.0.0.1')
  return withPortOffset(`${restapi.certfile === null ? 'http' : 'https'}://${address}`, portOffset)
}

async function printReport(config: Config, { get, portOffset }: SharedPorts, asJson: boolean): Promise<number> {
  const url = ownUrl(config, portOffset)
  const endpoint = `report${asJson ? '?format=json' : ''}`
  const reply = await withBudget(clock, REPORT_MS, NEVER_ABORTED, (budget) => get(url, { endpoint }, budget))
  if (reply.kind === 'silent' || reply.status !== 200) {
    const reason = reply.kind === 'silent' ? reply.reason : `HTTP ${reply.status}`
    return refuse(`no observer answers at ${url} (${reason}). Start it first, with the same --port.`)
  }
  process.stdout.write(asJson ? `${reply.body}\n` : reply.body)
  return 0
}

/** Runs the observer until SIGTERM or SIGINT. `initial` is the configuration without the dynamic settings, which `configure` adds later. */
async function serve(initial: Config, local: LocalConfiguration, shared: SharedPorts): Promise<number> {
  const { log, portOffset } = shared
  const { name, scope, storePrefix: prefix, citus } = initial
  const timing = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 3000 }
  const selected = selectReader(
    initial.store,
    { name, scope, prefix, group: citus?.group ?? null, timing },
    { clock, random, log, userAgent: `Matriarch/${VERSION} observer` },
  )
  if (selected.kind === 'problems') return refuse(selected.problems.map(printProblem).join('\n'))
  const { reader } = selected
  const end = new AbortController()
  let config = initial
  // An agent would refuse data of too old a version. The observer only reads, so it logs that refusal and goes on.
  const refusal = whyDataVersionIsTooOld(initial.postgresql.dataDir)
  if (refusal !== null) log.warning(refusal)
  const server = serverReader(() => config, clock)
  const watch = new Watch({
    ...shared,
    name,
    scope,
    clock,
    server,
    dcs: { load: reader.load },
    host: observedHost(() => config, server, log),
    lostMembers: new LostMembers(),
    roundTrips: (members, signal) => measureRoundTrips(members, clock, signal),
    configure(dynamic: JsonObject) {
      const outcome = effectiveConfig({ local, dynamic, previous: null, place: hostFacts() })
      if (outcome.kind === 'ok') config = outcome.config
      const found = (outcome.kind === 'ok' ? outcome.warnings : outcome.problems).map(printProblem)
      return configFactsOf(config, refusal === null ? found : [refusal, ...found])
    },
  })
  const listen = initial.restapi.listen.replace(/\d+$/, (port) => String(Number(port) + portOffset))
  const restapi = { ...initial.restapi, listen }
  const rest = new RestServer({ control: observerRoutes(watch), clock, log }, restapi)
  const listening = await rest.start()
  if (listening.kind === 'failed') return refuse(listening.reason)
  log.info(`Observing ${scope} without changing it: ${ownUrl(initial, portOffset)}dashboard`)
  for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => end.abort())
  // SIGHUP loads renewed certificates, because a restart would discard the measurements.
  process.on('SIGHUP', () => void rest.reload(restapi).then((one) => one.kind === 'failed' && log.error(one.reason)))
  const started = await reader.start(end.signal)
  if (started.kind === 'ready') await watch.run(end.signal)
  await rest.stop(0)
  server.close()
  await reader.close()
  return started.kind === 'fatal' ? refuse(started.text) : 0
}

function configFactsOf(config: Config, warnings: readonly string[]): MemberFile {
  const { watchdog, journal, divergedWal, postgresql, citus } = config
  return {
    hasGuard: hasGuard(config),
    requiresWatchdog: watchdog.mode === 'required',
    isCitus: citus !== null,
    awaitsConversion: awaitsConversion(config.local, config.dynamic),
    hasRestoreCommand: Boolean(postgresql.recoveryConf['restore_command'] ?? postgresql.parameters['restore_command']),
    journalDir: journal.size > 0 ? journal.dir : null,
    divergedWalDir: divergedWal.maxBytes > 0 ? divergedWal.dir : null,
    warnings,
  }
}
