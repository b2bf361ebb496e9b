import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { CACHE } from '../../scripts/provision/cache.ts'
import { later } from '../../src/cluster/time.ts'
import { Connection } from '../../src/dcs/zookeeper/wire/connection.ts'
import type { JuteReader } from '../../src/dcs/zookeeper/wire/jute.ts'
import {
  ANY_VERSION,
  type Hello,
  multi,
  NO_PASSWORD,
  pathAndWatch,
  REQUEST,
  readStat,
  ZK_ERROR,
} from '../../src/dcs/zookeeper/wire/protocol.ts'
import { systemClock } from '../../src/system/clock.ts'
import { freePorts } from './ports.ts'
import { type Program, startProgram } from './processes.ts'
import { until } from './wait.ts'

export interface ZooKeeperServerOptions {
  /** The folder with the JAR files of ZooKeeper. */
  readonly jars: string
  /** An existing folder. */
  readonly folder: string
  /** ZooKeeper's `tickTime`. A session lasts at least two ticks. */
  readonly tickMs?: number
  /** More lines of its configuration, such as `maxSessionTimeout=10000`. */
  readonly settings?: readonly string[]
  /** Options for the JVM. */
  readonly properties?: readonly string[]
}

/** Returns the folder that `scripts/zookeeper.mjs` has found, or `null` if there is none. Tests that need ZooKeeper then report that it is missing. */
export function zooKeeperJars(): string | null {
  const places = [process.env['ZOOKEEPER'], '/usr/share/java', join(CACHE, 'zookeeper/usr/share/java')]
  const found = places.find((place) => place !== undefined && existsSync(join(place, 'zookeeper.jar')))
  return found === undefined ? null : resolve(found)
}

const JARS = ['zookeeper', 'zookeeper-jute', 'slf4j-api', 'slf4j-simple', 'snappy-java', 'metrics-core']
const NETTY = ['buffer', 'codec', 'common', 'handler', 'resolver', 'transport', 'transport-native-epoll']
const START_MS = 60_000

interface Ports {
  readonly client: number
  readonly secure: number
  readonly peer: number
  readonly election: number
}

/** One ZooKeeper server, with the few calls by which tests look into it. */
export class ZooKeeperServer {
  readonly id: number
  readonly #options: ZooKeeperServerOptions
  readonly #ports: readonly Ports[]
  #program: Program | null = null

  private constructor(options: ZooKeeperServerOptions, id: number, ports: readonly Ports[]) {
    this.#options = options
    this.id = id
    this.#ports = ports
  }

  /** The servers of one ensemble. */
  static async create(options: ZooKeeperServerOptions, size = 1): Promise<readonly ZooKeeperServer[]> {
    const ports: Ports[] = []
    for (let i = 0; i < size; i += 1) {
      const [client = 0, secure = 0, peer = 0, election = 0] = await freePorts(4)
      ports.push({ client, secure, peer, election })
    }
    return ports.map((_, i) => new ZooKeeperServer(options, i + 1, ports))
  }

  get port(): number {
    return this.#own.client
  }

  /** The port for TLS clients. The server listens on it if the settings name a key store. */
  get securePort(): number {
    return this.#own.secure
  }

  get #own(): Ports {
    return this.#ports[this.id - 1] as Ports
  }

  /** Starts it, or starts it again on the same data. */
  async launch(): Promise<void> {
    const { jars, folder, settings = [], properties = [], tickMs = 500 } = this.#options
    const data = join(folder, `zookeeper${this.id}`)
    await mkdir(data, { recursive: true })
    const isAlone = this.#ports.length === 1
    const isSecure = settings.some((line) => line.startsWith('ssl.'))
    const lines = [
      `tickTime=${tickMs}`,
      'initLimit=40',
      'syncLimit=10',
      `dataDir=${data}`,
      `clientPort=${this.port}`,
      'clientPortAddress=127.0.0.1',
      ...(isSecure ? [`secureClientPort=${this.securePort}`, 'secureClientPortAddress=127.0.0.1'] : []),
      'admin.enableServer=false',
      'maxClientCnxns=0',
      ...(isAlone ? [] : this.#ports.map(({ peer, election }, i) => `server.${i + 1}=127.0.0.1:${peer}:${election}`)),
      ...settings,
    ]
    const file = join(folder, `zookeeper${this.id}.cfg`)
    await writeFile(file, `${lines.join('\n')}\n`)
    await writeFile(join(data, 'myid'), String(this.id))
    const archives = [...JARS, ...NETTY.map((name) => `netty-${name}`), 'netty-transport-native-unix-common']
    const command = [
      'java',
      '-Xmx96m',
      '-XX:+UseSerialGC',
      '-XX:TieredStopAtLevel=1',
      // Its data need not survive the machine.
      '-Dzookeeper.forceSync=no',
      ...properties,
      '-cp',
      archives.map((name) => join(jars, `${name}.jar`)).join(':'),
      'org.apache.zookeeper.server.quorum.QuorumPeerMain',
      file,
    ]
    const logFile = join(folder, `zookeeper${this.id}.log`)
    this.#program = await startProgram(command, { logFile, cwd: folder, user: null })
  }

  /** Returns when it serves clients, for which most of the servers have to run. */
  async start(): Promise<void> {
    await this.launch()
    await this.serves()
  }

  async serves(): Promise<void> {
    await until(`ZooKeeper ${this.id} serves clients`, START_MS, async () => {
      if (!this.isRunning) throw new Error(`ZooKeeper ${this.id} has ended`)
      return (await this.#ask(REQUEST.exists, pathAndWatch('/', false)).catch(() => null)) !== null
    })
  }

  get isRunning(): boolean {
    return this.#program !== null && this.#program.exit() === null
  }

  async stop(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    this.#program?.signal('SIGCONT')
    this.#program?.signal(signal)
    await this.#program?.ended
    this.#program = null
  }

  /** The server keeps its connections open and answers nothing. */
  freeze(): void {
    this.#program?.signal('SIGSTOP')
  }

  thaw(): void {
    this.#program?.signal('SIGCONT')
  }

  /** Returns the value of a node, or `null` if there is none. */
  async get(path: string): Promise<string | null> {
    const body = await this.#ask(REQUEST.getData, pathAndWatch(path, false))
    return body?.buffer().toString() ?? null
  }

  async delete(path: string): Promise<void> {
    await this.#ask(REQUEST.multi, multi([{ kind: 'delete', path, version: ANY_VERSION }]))
  }

  /** Ends the session that owns a node, as the server does when the session expires. */
  async endSession(path: string): Promise<void> {
    const body = await this.#ask(REQUEST.getData, pathAndWatch(path, false))
    if (!body) throw new Error(`there is no ${path}`)
    body.buffer()
    const { owner } = readStat(body)
    await this.#ask(REQUEST.exists, pathAndWatch('/', false), { sessionId: owner, password: passwordOf(owner) })
  }

  /**
   * Sends one request in a session that it closes afterwards.
   * @returns `null` if there is no such node
   * @throws when there is no answer
   */
  async #ask(
    type: number,
    body: Buffer,
    as: Pick<Hello, 'sessionId' | 'password'> = { sessionId: 0n, password: NO_PASSWORD },
  ): Promise<JuteReader | null> {
    const budget = { deadline: later(systemClock.now(), 3000), signal: AbortSignal.timeout(3000) }
    const place = { name: '127.0.0.1', address: '127.0.0.1', port: this.port }
    const greeting = { ...as, timeoutMs: 10_000, lastSeen: 0n }
    const opened = await Connection.open(place, null, greeting, { clock: systemClock, budget })
    if (opened.kind === 'failed') throw new Error(opened.reason)
    const reply = await opened.connection.call(type, body, budget)
    await opened.connection.leave(budget)
    if (reply.kind === 'lost') throw new Error(reply.reason)
    if (reply.fault !== 0 && reply.fault !== ZK_ERROR.noNode) throw new Error(`ZooKeeper answered ${reply.fault}`)
    return reply.fault === 0 ? reply.body : null
  }
}

/** Derives a session's password as ZooKeeper does: from java.util.Random, seeded with the session ID and a fixed constant. */
function passwordOf(sessionId: bigint): Buffer {
  const [factor, mask] = [0x5deece66dn, (1n << 48n) - 1n]
  let state = (sessionId ^ 0xb3415c00n ^ factor) & mask
  const password = Buffer.alloc(16)
  for (let at = 0; at < password.length; at += 4) {
    state = (state * factor + 0xbn) & mask
    password.writeUInt32LE(Number((state >> 16n) & 0xffffffffn), at)
  }
  return password
}
