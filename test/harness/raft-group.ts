import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { later } from '../../src/cluster/time.ts'
import type { Budget } from '../../src/ports/clock.ts'
import { RaftClient } from '../../src/raft/client/client.ts'
import { Session } from '../../src/raft/client/session.ts'
import { TlsFiles, type TlsPaths } from '../../src/raft/transport/tls-files.ts'
import { systemClock } from '../../src/system/clock.ts'
import { systemRandom } from '../../src/system/random.ts'
import type { ConfigDocument } from './member.ts'
import { freePorts } from './ports.ts'
import { type Program, startProgram } from './processes.ts'
import { removeTree } from './remove-tree.ts'
import { asUser, giveTo, type ServerUser } from './server-user.ts'
import type { Store } from './store.ts'
import { until } from './wait.ts'
import { Wire } from './wire.ts'

export interface RaftGroupOptions {
  /** An existing folder that belongs to `user`. */
  readonly folder: string
  readonly user: ServerUser | null
  /** The agent program, which also runs the witnesses. */
  readonly program: string
  readonly env: Readonly<Record<string, string>>
  /** The number of members that the group begins with. */
  readonly members: number
  /** The number of additional voters without PostgreSQL. */
  readonly witnesses: number
  /** Routes all messages through relays, so that `stop` and `freeze` are possible. */
  readonly interruptible: boolean
  /** The certificates by which voters and clients authenticate each other. Without them, only the password is used. */
  readonly tls: TlsPaths | null
  /** The addresses of the voters' hosts, in ascending order. By default all are on 127.0.0.1. */
  readonly addresses?: readonly string[]
}

/** The ports of one voter. */
interface Seat {
  /** The port that the others connect to. */
  readonly port: number
  /** The port that the voter listens on. */
  readonly bindPort: number
}

/** The `raft` section of a member that did not get it from `sectionFor`. */
type ForeignSection = TlsPaths & { readonly partner_addrs: readonly string[]; readonly password: string }

const MEMORY = '/dev/shm'
const PASSWORD = randomBytes(12).toString('hex')
const CALL_MS = 5000
const START_MS = 20_000
const QUIET = { isDebug: false, debug() {}, info() {}, warning() {}, error() {}, critical() {} }
const never = new AbortController().signal

/** The members' built-in Raft group as the DCS of a test, with a client that reads and writes its keys. No separate DCS server runs. */
export class RaftGroup implements Store {
  readonly kind = 'raft'
  readonly #options: RaftGroupOptions
  readonly #seats: Seat[] = []
  readonly #wires: Wire[] = []
  /** The folder in which the voters keep their Raft data. */
  readonly #data: string
  readonly #witnesses: Program[] = []
  readonly #sections = new Map<string, ConfigDocument>()
  /** How many of `#seats` have been given to voters. The witnesses get the first ones. */
  #taken: number
  #client: Promise<RaftClient> | null = null
  #isRunning = false
  #foreign: ForeignSection | null = null

  private constructor(options: RaftGroupOptions) {
    this.#options = options
    // The data are in memory if possible: no machine really loses power here, and a busy disk takes many seconds to sync.
    this.#data = mkdtempSync(join(existsSync(MEMORY) ? MEMORY : options.folder, 'matriarch-raft-'))
    giveTo(options.user, this.#data)
    this.#taken = options.witnesses
  }

  static async create(options: RaftGroupOptions): Promise<RaftGroup> {
    const group = new RaftGroup(options)
    for (let i = 0; i < options.members + options.witnesses; i += 1) await group.#addSeat()
    // The voter with the lowest address founds the group, so it must be among the first to start.
    group.#seats.sort((a, b) => a.port - b.port)
    return group
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  get membersNeeded(): number {
    const { members, witnesses } = this.#options
    return Math.max(1, Math.floor((members + witnesses) / 2) + 1 - witnesses)
  }

  async start(): Promise<void> {
    for (const wire of this.#wires) await wire.open()
    this.#isRunning = true
    for (let i = this.#witnesses.length; i < this.#options.witnesses; i += 1) await this.#startWitness(i)
  }

  /** Every member is cut off from every other, and clients from all of them. */
  async stop(): Promise<void> {
    this.#mustBeInterruptible()
    this.#isRunning = false
    for (const wire of this.#wires) await wire.cut()
  }

  freeze(): void {
    this.#mustBeInterruptible()
    for (const wire of this.#wires) wire.silent = true
  }

  thaw(): void {
    for (const wire of this.#wires) wire.silent = false
  }

  async get(key: string): Promise<string | null> {
    const read = await (await this.#open()).read(key, budget())
    if (read.kind === 'unknown') throw new Error(read.reason)
    return read.keys.find((one) => one.key === key)?.value ?? null
  }

  async delete(key: string): Promise<void> {
    const session = new Session(await this.#open())
    const branch = { conditions: [], changes: [{ kind: 'delete', key } as const] }
    const outcome = await session.transact({ branches: [branch] }, budget())
    if (outcome.kind === 'unknown') throw new Error(outcome.reason)
  }

  async sectionFor(folder: string): Promise<ConfigDocument> {
    const known = this.#sections.get(folder)
    if (known) return { raft: known }
    if (this.#taken === this.#seats.length) await this.#addSeat()
    const section = this.#section(this.#taken)
    this.#taken += 1
    this.#sections.set(folder, section)
    return { raft: section }
  }

  /** Points the client at the group of a member that brings its own configuration, as those of `matriarch init` do. */
  connectTo(config: ConfigDocument): void {
    this.#foreign = config['raft'] as ForeignSection
  }

  forget(config: ConfigDocument): Promise<void> {
    return this.#change('remove', addressIn(config), (seat) => seat === undefined)
  }

  leadFrom(config: ConfigDocument): Promise<void> {
    return this.#change('transfer', addressIn(config), (seat) => seat?.leader === true)
  }

  /** Repeats the removal of a voter, or a transfer of leadership, until it has taken effect. The group refuses during another change, or without a leader. */
  async #change(
    what: 'remove' | 'transfer',
    address: string,
    isSo: (member: { readonly leader: boolean } | undefined) => boolean,
  ): Promise<void> {
    const client = await this.#open()
    await until(`${what} ${address}`, START_MS, async () => {
      const asked = await client.ask({ do: 'status' }, budget())
      if (asked.kind !== 'answer') return false
      const members = asked.body['members'] as readonly { readonly address: string; readonly leader: boolean }[]
      if (isSo(members.find((member) => member.address === address))) return true
      await client.ask({ do: what, address, hops: 1 }, budget())
      return false
    })
  }

  requestsServed(): Promise<null> {
    return Promise.resolve(null)
  }

  async close(): Promise<void> {
    for (const witness of this.#witnesses) witness.signal('SIGKILL')
    for (const wire of this.#wires) await wire.cut()
    await (await this.#client)?.close()
    await removeTree(this.#data)
  }

  async #addSeat(): Promise<void> {
    const { interruptible } = this.#options
    const [port = 0, bindPort = port] = await freePorts(interruptible ? 2 : 1)
    this.#seats.push({ port, bindPort })
    if (!interruptible) return
    const wire = new Wire(port, bindPort)
    this.#wires.push(wire)
    if (this.#isRunning) await wire.open()
  }

  #section(index: number): ConfigDocument {
    const own = this.#seats[index]
    if (!own) throw new Error('a voter without a seat')
    const partners = this.#seats.filter((seat) => seat !== own)
    return {
      self_addr: `${this.#hostOf(own)}:${own.port}`,
      bind_addr: `${this.#hostOf(own)}:${own.bindPort}`,
      partner_addrs: partners.map((seat) => `${this.#hostOf(seat)}:${seat.port}`),
      data_dir: this.#data,
      password: PASSWORD,
      ...this.#options.tls,
    }
  }

  #hostOf(seat: Seat): string {
    return this.#options.addresses?.[this.#seats.indexOf(seat)] ?? '127.0.0.1'
  }

  async #startWitness(index: number): Promise<void> {
    const { folder: parent, user, program, env } = this.#options
    const folder = join(parent, `witness${index + 1}`)
    const configFile = join(folder, 'witness.yml')
    asUser(user, () => {
      mkdirSync(folder)
      writeFileSync(configFile, stringify({ raft: this.#section(index) }), { mode: 0o600 })
    })
    const logFile = join(folder, 'witness.log')
    const argv = [program, 'raft-controller', configFile]
    this.#witnesses.push(await startProgram(argv, { logFile, cwd: folder, user, env }))
  }

  #open(): Promise<RaftClient> {
    const addresses = this.#foreign?.partner_addrs ?? this.#seats.map((seat) => `${this.#hostOf(seat)}:${seat.port}`)
    const deps = { clock: systemClock, random: systemRandom, log: QUIET }
    const paths = this.#foreign ?? this.#options.tls
    const tls = paths && TlsFiles.open(paths, () => {})
    if (typeof tls === 'string') throw new Error(tls)
    this.#client ??= RaftClient.create({ addresses, password: this.#foreign?.password ?? PASSWORD, tls }, deps)
    return this.#client
  }

  #mustBeInterruptible(): void {
    if (!this.#options.interruptible) throw new Error('this Raft group was not made to be interrupted')
  }
}

/** Returns the Raft address of the member with this configuration. */
function addressIn(config: ConfigDocument): string {
  return String((config['raft'] as ConfigDocument)['self_addr'])
}

function budget(): Budget {
  return { deadline: later(systemClock.now(), CALL_MS), signal: never }
}
