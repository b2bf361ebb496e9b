import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { RestServer } from '../api/server/rest-server.ts'
import { MemberProblems } from '../cluster/reports/member-problem.ts'
import type { Timing } from '../cluster/settings/settings.ts'
import { VERSION } from '../cluster/version.ts'
import { cachePath } from '../config/cache.ts'
import type { LocalConfiguration } from '../config/local.ts'
import { EARLY_LOG } from '../config/sections/section-log.ts'
import type { Config, Problem } from '../config/types.ts'
import { selectStore } from '../dcs/select.ts'
import type { Store } from '../dcs/tree/store.ts'
import { FenceLayers } from '../fence/layers.ts'
import { createLogging, type Logging } from '../log/logging.ts'
import { type Clock, inTime } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { passwordFileProblem } from '../postgres/connection/password-file.ts'
import { createPostgres } from '../postgres/postgres.ts'
import { systemClock } from '../system/clock.ts'
import { outranksChildren } from '../system/priority.ts'
import { systemRandom } from '../system/random.ts'
import { Agent } from './agent.ts'
import { clientIdentity, type KeyTree } from './dcs-client.ts'
import { guardFor, watchdogFor } from './guard.ts'
import { CycleJournal } from './journal.ts'
import { JournalFiles } from './journal-files.ts'
import { lockCode } from './locked-code.ts'
import { MemberPeers } from './member-peers.ts'
import type { AgentParts } from './parts.ts'
import { missingProtections } from './protections.ts'
import { AgentRaftHost } from './raft-host.ts'
import { type ConfigOrigin, SettingsSource } from './settings-source.ts'
import { withStarvation } from './starvation.ts'
import { serviceState } from './systemd.ts'

const WATCHDOG_UNSUPPORTED = 'The mode is required, but the agent cannot use a watchdog on this platform.'

/** The number of journal records that are kept in memory for `matriarchctl why`. */
const JOURNAL_CYCLES = 1000
/** A disk that hangs must not keep the agent from ending. */
const JOURNAL_GRACE_MS = 1000

export type Assembled =
  | { readonly kind: 'agent'; readonly agent: Agent; readonly log: Logging }
  | { readonly kind: 'problems'; readonly problems: readonly Problem[] }

/**
 * Builds the agent from its configuration, with the real adapters: the DCS client, the local PostgreSQL, the client for other members, and the fence
 * (watchdog and lease guard) that stops a primary whose lease has run out. Nothing connects to the DCS or to PostgreSQL yet.
 */
export async function assemble(
  config: Config,
  local: LocalConfiguration,
  origin: ConfigOrigin,
  minimumTiming: Timing,
): Promise<Assembled> {
  const random = systemRandom
  // The log begins with default settings, and takes the configured ones in the next step.
  const log = createLogging(EARLY_LOG, {
    wallMs: () => systemClock.wallMs(),
    pid: process.pid,
    fileMode: 0o666 & ~process.umask(),
  })
  const logging = await log.reconfigure(config.log)
  if (logging.kind === 'broken') return { kind: 'problems', problems: [problem('log', logging.reason)] }
  const clock = withStarvation(systemClock, log.log('agent'))
  const problems = new MemberProblems()
  const settings = new SettingsSource(config, local, origin, minimumTiming, { log: log.log('config'), problems })
  const storeDeps = { clock, random, log: log.log('dcs'), userAgent: `Patroni/${VERSION}` }
  const selected = selectStore(
    config.store,
    { ...clientIdentity(config), mode: 'member' },
    // The DCS adapter is created before `raftHost`, but calls `raftHost` only after the adapter has been started.
    {
      ...storeDeps,
      problems,
      host: {
        hasRunBefore: existsSync(cachePath(config.postgresql.dataDir)),
        describe: () => raftHost.describe(),
        stopIfGroupReplaced: (exclusion) => raftHost.stopIfGroupReplaced(exclusion),
      },
    },
  )
  if (selected.kind === 'problems') return selected
  const openClient = (clientLog: Log, tree?: KeyTree): Store => {
    const other = selectStore(config.store, clientIdentity(config, tree), { ...storeDeps, log: clientLog })
    // This cannot fail in practice, because the first call of `selectStore` has accepted the same DCS configuration.
    if (other.kind === 'problems') throw new Error(other.problems[0]?.message)
    // Credentials may have changed since the start.
    other.store.reload(settings.config.store.section)
    return other.store
  }
  const pgpassProblem = await passwordFileProblem(config.postgresql.pgpass)
  if (pgpassProblem !== null) return { kind: 'problems', problems: [problem('postgresql.pgpass', pgpassProblem)] }
  const whyCodeIsPageable = await lockCode()
  for (const { text, todo } of missingProtections({ outranksServer: outranksChildren(), whyCodeIsPageable }))
    log.log('agent').info(`Note: ${text}. ${todo}`)
  const peers = new MemberPeers(config, { clock, log: log.log('ha') })
  const systemd = serviceState(process.env, clock, log.log('agent'))
  // The server and the lease guard are built before the agent, and call back into it through this variable.
  let agent: Agent | null = null
  const server = createPostgres({
    config: () => settings.config,
    clock,
    log: log.log('postgresql'),
    problems,
    agent: () => agent?.serverHooks,
    // It is beside the bundle's directory `dist/`.
    extensionDir: join(import.meta.dirname, '..', 'extension'),
  })
  // The watchdog's last argument uses `guard`, which is created below, before that function is first called.
  const watchdog = watchdogFor(
    () => settings.config,
    log.log('watchdog'),
    () => guard.isArmed(),
  )
  if (config.watchdog.mode === 'required' && !watchdog.isSupported)
    return { kind: 'problems', problems: [problem('watchdog.mode', WATCHDOG_UNSUPPORTED)] }
  const guard = guardFor(config, {
    clock,
    log: log.log('fence'),
    problems,
    postmaster: () => server.ports.postgres.current(),
    kill: ({ pid, startTicks }) => server.ports.postgres.kill({ pid, startTicks, singleUser: false }),
    onDeath: () => agent?.guardEnded(),
  })
  const fence = new FenceLayers(watchdog, guard.fence)
  const raftHost: AgentRaftHost = new AgentRaftHost({
    config: () => settings.config,
    server: server.ports,
    fence,
    problems,
    clock,
    log: log.log('agent'),
  })
  agent = new Agent({
    settings,
    clock,
    random,
    log,
    store: selected.store,
    openGroup: (group) => openClient(storeDeps.log, { scope: config.scope, group }),
    openQuietClient: () => openClient(debugOnly(storeDeps.log)),
    server,
    problems,
    peers,
    fence,
    reconfigureFence: () => watchdog.reconfigured(),
    guard,
    whyCodeIsPageable,
    serve: (control) => new RestServer({ control, clock, log: log.log('api') }, settings.config.restapi),
    journal: await openJournal(config, clock, log),
    systemd,
  })
  return { kind: 'agent', agent, log }
}

/** Returns a log that writes every message at level DEBUG. */
function debugOnly(log: Log): Log {
  const debug = (text: string): void => log.debug(text)
  return { debug, info: debug, warning: debug, error: debug, critical: debug }
}

/** The journal is always kept in memory. Unless `journal.size` is 0, it is also written to files, and begins with the records in them. */
async function openJournal(config: Config, clock: Clock, log: Logging): Promise<AgentParts['journal']> {
  const files = config.journal.size > 0 ? new JournalFiles(config.journal, log.log('journal')) : null
  const cycles = new CycleJournal({
    max: JOURNAL_CYCLES,
    wallMs: () => clock.wallMs(),
    ...(files ? { keeper: files, earlier: await files.read() } : {}),
  })
  const close = async (): Promise<void> => {
    cycles.close()
    if (files) await inTime(clock, JOURNAL_GRACE_MS, files.flush())
  }
  return { cycles, close }
}

function problem(key: string, message: string): Problem {
  return { severity: 'error', key, message, file: null, line: null }
}
