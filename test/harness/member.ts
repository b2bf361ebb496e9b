import { randomBytes } from 'node:crypto'
import {
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  readSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { stringify } from 'yaml'
import type { Host } from './host.ts'
import { type Answer, ask } from './http.ts'
import { type Layout, makeDebianFiles, useDebianLayout } from './layout.ts'
import { type Exit, type Program, processTree, signalAll, startProgram, worksIn } from './processes.ts'
import { asUser, type ServerUser } from './server-user.ts'
import { query, type Row, type ServerAddress } from './sql.ts'

/** Each run has its own passwords, because every user of this machine can reach the servers, and a superuser can run programs. */
const newPassword = (): string => randomBytes(12).toString('hex')
export const SUPERUSER = { user: 'postgres', password: newPassword() } as const
export const REPLICATION = { username: 'replicator', password: newPassword() } as const
const REWIND = { username: 'rewind_user', password: newPassword() } as const

export interface Timing {
  readonly ttl: number
  readonly loopWait: number
  readonly retryTimeout: number
}

export interface MemberPlace {
  readonly name: string
  readonly scope: string
  /** The member's own folder, which is created if it is missing. */
  readonly folder: string
  /** Default: `data` in the member's folder. */
  readonly dataDir?: string
  readonly layout?: Layout
  readonly host: Host
  readonly pgPort: number
  readonly apiPort: number
  readonly user: ServerUser | null
  /** How to start an agent; `{cfg}` stands for the configuration file. */
  readonly agentCommand: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

export type ConfigDocument = Record<string, unknown>

/** The part of a member's configuration by which the lab itself logs in. */
interface PostgresqlSection {
  readonly authentication: { readonly superuser: { readonly username: string; readonly password: string } }
}

/** The fields of `GET /patroni` that tests use. */
export interface MemberReport {
  readonly state?: string
  readonly role?: string
  readonly timeline?: number
  readonly replication_state?: string
  readonly postmaster_start_time?: string
  /** The version of the agent. */
  readonly patroni?: { readonly version?: string }
}

/** One member of a cluster: its configuration, its agent, its PostgreSQL, and what can happen to them. */
export class Member {
  readonly name: string
  readonly folder: string
  readonly dataDir: string
  /** Where postgresql.conf and pg_hba.conf are. */
  readonly configDir: string
  readonly configFile: string
  readonly logFile: string
  readonly pgPort: number
  readonly apiPort: number
  /** The content of the configuration file. Change it before `start`, or before `writeConfig` and a reload. */
  readonly config: ConfigDocument
  /** See `ProgramOptions.launcher`. Change it before `start`. */
  launcher: readonly string[] = []
  #place: MemberPlace
  #agentCommand: readonly string[]
  #program: Program | null = null

  constructor(place: MemberPlace, config: ConfigDocument) {
    this.#place = place
    this.#agentCommand = place.agentCommand
    this.name = place.name
    this.folder = place.folder
    this.pgPort = place.pgPort
    this.apiPort = place.apiPort
    this.config = config
    this.dataDir = dataDirOf(place)
    this.configDir = place.layout === 'debian' ? join(place.folder, 'etc-postgresql') : this.dataDir
    if (place.layout === 'debian') useDebianLayout(config, this)
    this.configFile = join(place.folder, 'patroni.yml')
    this.logFile = join(place.folder, 'agent.log')
  }

  get apiUrl(): string {
    return `http://${this.#place.host.address}:${this.apiPort}`
  }

  /** The address of the server, with the superuser that the configuration names. */
  get server(): ServerAddress {
    const { superuser } = (this.config['postgresql'] as PostgresqlSection).authentication
    return { host: this.#place.host.address, port: this.pgPort, user: superuser.username, password: superuser.password }
  }

  writeConfig(): void {
    asUser(this.#place.user, () => {
      mkdirSync(this.folder, { recursive: true })
      if (this.#place.layout === 'debian') makeDebianFiles(this)
      writeFileSync(this.configFile, stringify(this.config, { version: '1.1', lineWidth: 0 }), { mode: 0o600 })
      chmodSync(this.folder, 0o755)
    })
  }

  /** From its next start on another agent runs the member. @param command `{cfg}` stands for the configuration file */
  useAgent(command: readonly string[]): void {
    this.#agentCommand = command
  }

  /** Adds variables for the agent and its server, from the next start on. */
  addEnvironment(env: Readonly<Record<string, string>>): void {
    this.#place = { ...this.#place, env: { ...this.#place.env, ...env } }
  }

  /** Starts the agent; returns as soon as its process exists. */
  async start(): Promise<void> {
    this.writeConfig()
    const argv = this.#agentCommand.map((word) => word.replaceAll('{cfg}', this.configFile))
    const { user, env, host } = this.#place
    const isNetAdmin = 'virtual_ip' in this.config
    const options = {
      logFile: this.logFile,
      cwd: this.folder,
      user,
      namespace: host.namespace,
      volume: host.volume,
      isNetAdmin,
      launcher: this.launcher,
    }
    this.#program = await startProgram(argv, env ? { ...options, env } : options)
  }

  /** The agent has been started and has not ended. */
  get isRunning(): boolean {
    return this.#program !== null && this.#program.exit() === null
  }

  get agentPid(): number | null {
    return this.isRunning ? (this.#program?.pid ?? null) : null
  }

  /** Waits for the exit of the agent that was started last. */
  async agentEnd(): Promise<Exit> {
    if (!this.#program) throw new Error(`${this.name}: no agent was started`)
    return this.#program.ended
  }

  /** Returns the PID of the running postmaster, or `null` if postmaster.pid is missing or stale. */
  postmasterPid(): number | null {
    try {
      const pid = Number(readFileSync(join(this.dataDir, 'postmaster.pid'), 'utf8').split('\n')[0])
      return pid > 0 && worksIn(pid, this.dataDir) ? pid : null
    } catch {
      return null
    }
  }

  /** Kills the agent, the postmaster and all their processes at once, like a power loss. */
  async killHost(): Promise<void> {
    this.#signalHost('SIGKILL')
    await this.#program?.ended
    this.#program = null
  }

  /** Stops all processes of the member, so that connections are neither refused nor answered. Only `killHost` ends that. */
  freezeHost(): void {
    this.#signalHost('SIGSTOP')
  }

  #signalHost(signal: NodeJS.Signals): void {
    const roots = [this.agentPid, this.postmasterPid()].filter((pid) => pid !== null)
    signalAll([...new Set(roots.flatMap(processTree))], signal)
  }

  /** Kills only the postmaster. Its backends notice that and exit. */
  killPostmaster(): void {
    const pid = this.postmasterPid()
    if (pid === null) throw new Error(`${this.name}: no postmaster to kill`)
    signalAll([pid], 'SIGKILL')
  }

  signalAgent(signal: NodeJS.Signals): void {
    this.#program?.signal(signal)
  }

  /** Sends SIGTERM, and kills the member after `limitMs`. @returns how the agent ended, or `null` if it had to be killed */
  async stop(limitMs: number): Promise<Exit | null> {
    const program = this.#program
    if (!program) return null
    program.signal('SIGCONT')
    program.signal('SIGTERM')
    const timer = new AbortController()
    const timeout = new Promise<null>((resolve) => {
      const handle = setTimeout(resolve, limitMs, null)
      timer.signal.addEventListener('abort', () => clearTimeout(handle))
    })
    const exit = await Promise.race([program.ended, timeout])
    timer.abort()
    if (exit === null) await this.killHost()
    return exit
  }

  /** Kills all processes of this member at once. */
  async destroy(): Promise<void> {
    this.#program?.signal('SIGCONT')
    await this.killHost()
  }

  rest(method: string, path: string, body?: unknown, limitMs?: number): Promise<Answer | null> {
    return ask(method, `${this.apiUrl}${path}`, {
      ...(body === undefined ? {} : { body }),
      ...(limitMs === undefined ? {} : { limitMs }),
    })
  }

  async report(): Promise<MemberReport | null> {
    return ((await this.rest('GET', '/patroni'))?.json as MemberReport | null) ?? null
  }

  sql(text: string, values: readonly unknown[] = [], limitMs?: number): Promise<readonly Row[]> {
    return query(this.server, text, values, limitMs)
  }

  /** What the agent has written since `from` (a value of `logSize`). */
  logSince(from = 0): string {
    if (!existsSync(this.logFile)) return ''
    const size = Math.max(0, statSync(this.logFile).size - from)
    const buffer = Buffer.alloc(size)
    const file = openSync(this.logFile, 'r')
    try {
      return buffer.toString('utf8', 0, readSync(file, buffer, 0, size, from))
    } finally {
      closeSync(file)
    }
  }

  logSize(): number {
    return existsSync(this.logFile) ? statSync(this.logFile).size : 0
  }
}

export interface ConfigOptions {
  readonly timing: Timing
  /** The DCS section of the configuration. */
  readonly store: ConfigDocument
  readonly postgresBin: string
  /** Overrides keys of `bootstrap.dcs`. Replication is asynchronous unless this names a mode, or has `DEFAULT_REPLICATION`. */
  readonly dcs?: ConfigDocument
  readonly parameters?: ConfigDocument
}

/** Leaves `synchronous_mode` out of the file. */
export const DEFAULT_REPLICATION = { synchronous_mode: undefined }

function dataDirOf(place: MemberPlace): string {
  return place.dataDir ?? join(place.folder, 'data')
}

/** A typical patroni.yml, tuned to be small and quick. fsync is off, because no machine really loses power here. */
export function memberConfig(place: MemberPlace, options: ConfigOptions): ConfigDocument {
  const { timing, store } = options
  const { address } = place.host
  const clients = place.host.namespace === null ? `${address}/32` : 'samenet'
  const noSync = options.parameters?.['fsync'] === undefined ? ['no-sync'] : []
  return {
    scope: place.scope,
    name: place.name,
    restapi: {
      listen: `${address}:${place.apiPort}`,
      connect_address: `${address}:${place.apiPort}`,
      // The test calls a member in a network namespace from a host that is no member.
      ...(place.host.namespace === null ? {} : { allowlist: ['0.0.0.0/0'] }),
    },
    ...store,
    bootstrap: {
      dcs: {
        ttl: timing.ttl,
        loop_wait: timing.loopWait,
        retry_timeout: timing.retryTimeout,
        maximum_lag_on_failover: 104857600,
        synchronous_mode: false,
        postgresql: { use_pg_rewind: true, parameters: { wal_log_hints: 'on', shared_buffers: '16MB' } },
        ...options.dcs,
      },
      initdb: [{ encoding: 'UTF8' }, 'data-checksums', ...noSync],
    },
    postgresql: {
      listen: `${address}:${place.pgPort}`,
      connect_address: `${address}:${place.pgPort}`,
      data_dir: dataDirOf(place),
      bin_dir: options.postgresBin,
      pgpass: join(place.folder, 'pgpass'),
      basebackup: [{ checkpoint: 'fast' }],
      pg_hba: [
        'local all all trust',
        `host replication ${REPLICATION.username} ${clients} md5`,
        `host all all ${clients} md5`,
      ],
      authentication: {
        superuser: { username: SUPERUSER.user, password: SUPERUSER.password },
        replication: REPLICATION,
        rewind: REWIND,
      },
      parameters: {
        unix_socket_directories: place.folder,
        // Only the socket's owner may connect, because the socket asks for no password and every user may enter its folder.
        unix_socket_permissions: '0700',
        fsync: 'off',
        ...options.parameters,
      },
    },
  }
}
