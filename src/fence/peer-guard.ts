/**
 * With fast failover, the replicas may delete the leader key soon after the primary's heartbeats end. So the primary holds a short peer lease from
 * them, and must stop taking writes when that lease ends, even if its agent hangs. A separate guard process (fence/guard.c) enforces that. This file
 * is the agent's side: it writes the lease's deadline to a file that the guard watches, and the guard suspends PostgreSQL when that deadline passes.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { fstatSync, writeSync } from 'node:fs'
import { type FileHandle, rm } from 'node:fs/promises'
import { type LeaseTerms, leaseQuorums, parseLeaseTerms } from '../cluster/keys/peer-lease.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { parseJson, printJson } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'
import { openOwn } from '../files/own-file.ts'
import type { Echo, EchoTerms, PeerGuard } from '../ports/peer-lease.ts'
import { raiseAutogroup } from '../system/priority.ts'
import { type EchoClient, echoedUntil, startEcho } from './echoes.ts'
import { GuardClock } from './guard-clock.ts'
import { moveDeadline, type PeerRecord, parsePeerRecord, printPeerRecord, RECORD_BYTES, readAt } from './lease-file.ts'
import type { LeaseGuardDeps, LeaseGuardOptions } from './lease-guard.ts'

type Options = Pick<LeaseGuardOptions, 'program' | 'file'>
type Deps = Pick<LeaseGuardDeps, 'clock' | 'log' | 'postmaster'>

/** One server under one peer lease, with the file that the agent shares with the guard. */
interface Binding {
  readonly path: string
  readonly file: FileHandle
  /** The offset from the agent's clock to the guard's. It is never measured again, so that the lease stays expired after a sleep of the host. */
  readonly offsetMs: number
  /** What the file tells the guard. Its `deadlineMs` is a time, or `RESUME_NOW` or `KILL_NOW`. */
  record: PeerRecord
  /**
   * The bytes of `record` as last written, which `extend` updates in place. It is `null` if an earlier agent wrote the record, or if it orders the
   * guard to resume or kill the server. The lease is never extended then.
   */
  extendableRecord: DataView | null
  /** The guard process that watches the deadline. */
  watcher: ChildProcess | null
  /** For each voter, the last process that this agent has started to renew the lease by queries to that voter's PostgreSQL (echoes.ts). */
  readonly echoes: (Echo | null)[]
  /** The guard process that carries out the last order to resume or kill the server. It repeats a kill until it succeeds. */
  executor?: ChildProcess
}

/** These two deadlines are orders to the guard. */
const RESUME_NOW = 0
const KILL_NOW = 1

/** How long a guard process may take to report that it is ready, or to carry out an order. */
const START_MS = 2000
/** The offset and the size limit of the `LeaseTerms` in the file. They are stored as JSON, beyond the end of any release's binary records. */
const TERMS_AREA = { at: 512, maxBytes: 128 * 1024 }
/** How far the agent's reading of the guard's clock may be behind. */
const TICK_MS = 10
/** The exit codes of fence/guard.c for "nothing to guard any more" and "the server was killed". */
const GOOD_EXITS: readonly (number | null)[] = [0, 3]

/**
 * The same guard program also enforces the lease of the leader lock, as the *lease guard*. The peer lease has its own process, and a new file each
 * time that fast failover is armed. So the peer lease stays enforced when a pause disarms the lease guard.
 */
export class PeerLeaseGuard implements PeerGuard {
  readonly #options: Options
  readonly #deps: Deps
  readonly #guardClock: GuardClock
  #binding: Binding | null = null

  constructor(options: Options, deps: Deps) {
    this.#options = options
    this.#deps = deps
    this.#guardClock = new GuardClock(options.program)
  }

  /** Takes over a server that an earlier agent has left bound to its guard. It returns `null`, and removes any stale file, if there is none. */
  async inherit(): ReturnType<PeerGuard['inherit']> {
    const path = await this.#path().catch(() => null)
    const file = path === null ? null : await openOwn(path, 'update').catch(() => null)
    if (path === null || !file) return null
    const record = parsePeerRecord(await readAt(file, 0, RECORD_BYTES))
    if (record && record.deadlineMs !== RESUME_NOW && this.#isRunningPostmaster(record)) {
      // An inherited lease is never extended, so it needs no offset between the clocks.
      this.#binding = { path, file, offsetMs: 0, record, extendableRecord: null, watcher: null, echoes: [] }
      const terms = await readAt(file, TERMS_AREA.at, TERMS_AREA.maxBytes)
      return { terms: parseLeaseTerms(parseJson(terms.toString('utf8'))) }
    }
    await file.close()
    await rm(path, { force: true })
    return null
  }

  /** Starts a guard that suspends the running server at `until`, and kills it `killAfterMs` later. @returns the reason for a failure, or `null` */
  async bind(until: Instant, killAfterMs: number, terms: LeaseTerms): Promise<string | null> {
    const server = this.#deps.postmaster()
    if (!server) return 'PostgreSQL is not running'
    const cannotRun = this.#guardClock.problem()
    if (cannotRun !== null) return cannotRun
    try {
      const offsetMs = this.#guardClock.now() - this.#deps.clock.now()
      const path = await this.#path()
      await rm(path, { force: true })
      const record = { pid: server.pid, startTicks: server.startTicks, deadlineMs: until + offsetMs, killAfterMs }
      const binding: Binding = {
        path,
        file: await openOwn(path, 'create'),
        offsetMs,
        record,
        extendableRecord: null,
        watcher: null,
        echoes: terms.voters.map(() => null),
      }
      this.#binding = binding
      writeTerms(binding, terms)
      writeRecord(binding, {})
      binding.watcher = await this.#spawnGuard(binding, 'ready')
      return null
    } catch (error) {
      // The deadline is cleared, so that a guard that starts late finds nothing to do.
      await this.#orderAndUnbind({ deadlineMs: RESUME_NOW }, false).catch(() => this.#discard())
      return errorText(error)
    }
  }

  /**
   * Lets the guard renew the present lease by itself, with queries to one voter's PostgreSQL (echoes). `logIn` starts the client for those queries.
   * @returns the reason, if that fails
   */
  async addEcho(terms: EchoTerms, logIn: () => Promise<EchoClient | string>): Promise<Echo | string> {
    const binding = this.#binding
    const client = await logIn()
    if (typeof client === 'string') return client
    try {
      if (binding !== this.#binding || !binding?.extendableRecord) throw new Error('the peer lease has ended')
      const { file, offsetMs, echoes } = binding
      const needed = leaseQuorums(echoes.length).acknowledgements
      const echo = startEcho(this.#options.program, { fd: file.fd, offsetMs, needed }, client, terms)
      echoes[terms.voter] = echo
      return echo
    } catch (error) {
      client.kill()
      return errorText(error)
    }
  }

  /** Stores the voters and the other members in the file, for `inherit` in a later agent. */
  saveTerms(terms: LeaseTerms): void {
    try {
      if (this.#binding) writeTerms(this.#binding, terms)
    } catch (error) {
      this.#deps.log.error(`The members cannot be written to ${this.#binding?.path}: ${String(error)}`)
    }
  }

  /** Moves the deadline to `until`, but never back. */
  extend(until: Instant): void {
    const binding = this.#binding
    if (!binding?.extendableRecord) return
    const deadlineMs = until + binding.offsetMs
    if (deadlineMs <= binding.record.deadlineMs) return
    try {
      moveDeadline(binding.extendableRecord, deadlineMs)
      writeSync(binding.file.fd, binding.extendableRecord, 0, RECORD_BYTES, 0)
      binding.record = { ...binding.record, deadlineMs }
    } catch (error) {
      this.#deps.log.error(`The peer lease cannot be written to ${binding.path}: ${String(error)}`)
    }
  }

  /**
   * Whether the guard runs, and the running postmaster is the one that it guards.
   * @param byPid it is enough that a process with the postmaster's ID exists, which is cheaper to check
   */
  isWatching(byPid = false): boolean {
    const binding = this.#binding
    if (binding?.watcher?.exitCode !== null || binding.watcher.signalCode !== null) return false
    return (byPid && processExists(binding.record.pid)) || this.#isRunningPostmaster(binding.record)
  }

  hasExpired(): boolean {
    return this.#binding !== null && deadlineOf(this.#binding) <= this.#guardClock.now() + TICK_MS
  }

  expiredForMs(): number {
    return this.#binding ? this.#guardClock.now() - deadlineOf(this.#binding) : 0
  }

  /** Ends the guarding, and resumes the server if the lease has expired. */
  unbind(): Promise<void> {
    return this.#orderAndUnbind({ deadlineMs: RESUME_NOW }, this.hasExpired())
  }

  kill(): Promise<void> {
    return this.#orderAndUnbind({ deadlineMs: KILL_NOW, killAfterMs: 0 }, true)
  }

  /**
   * Writes an order to resume or kill the server, and then stops guarding it.
   * @param spawnsExecutor a new guard process carries out the order now, because the one that was watching may have died
   */
  async #orderAndUnbind(order: Partial<PeerRecord>, spawnsExecutor: boolean): Promise<void> {
    const binding = this.#binding
    if (!binding) return
    writeRecord(binding, order)
    // If the order fails, a late acknowledgement of a heartbeat must not extend the lease, which would resume a server that is to be killed.
    binding.extendableRecord = null
    if (spawnsExecutor) await this.#spawnGuard(binding, 'exit')
    await this.#discard()
  }

  async #discard(): Promise<void> {
    const binding = this.#binding
    if (!binding) return
    this.#binding = null
    for (const echo of binding.echoes) echo?.close()
    await binding.file.close()
    await rm(binding.path, { force: true })
  }

  /** The start time (`startTicks`) tells the postmaster from a later process with the same ID. */
  #isRunningPostmaster({ pid, startTicks }: PeerRecord): boolean {
    const server = this.#deps.postmaster()
    return server?.pid === pid && server.startTicks === startTicks
  }

  async #path(): Promise<string> {
    return `${await this.#options.file()}.peer`
  }

  /**
   * Starts a guard process, and waits until it is ready or has exited. It gets the file as its standard input, because its name may have been
   * removed, as by systemd's RemoveIPC.
   */
  #spawnGuard(binding: Binding, until: 'ready' | 'exit'): Promise<ChildProcess> {
    const { program } = this.#options
    const { file } = binding
    const child = spawn(program, ['--peer'], { detached: true, stdio: [file.fd, 'pipe', 'inherit'], env: {}, cwd: '/' })
    child.unref()
    // This raises the CPU priority of the guard's session, so that it acts in time on a busy host.
    raiseAutogroup(child.pid)
    if (until === 'exit') {
      binding.executor?.kill('SIGKILL')
      binding.executor = child
    }
    let late: NodeJS.Timeout | undefined
    return new Promise<ChildProcess>((resolve, reject) => {
      late = setTimeout(() => reject(new Error(`${program} did not respond within ${START_MS} ms`)), START_MS)
      if (until === 'ready') child.stdout?.once('data', () => resolve(child))
      child.on('error', reject)
      child.on('exit', (code, signal) => {
        if (until === 'exit' && GOOD_EXITS.includes(code)) resolve(child)
        else reject(new Error(`${program} --peer exited with ${signal ?? code}`))
      })
    }).finally(() => {
      clearTimeout(late)
      child.stdout?.destroy()
    })
  }
}

/** The deadline that the guard acts on. Echoes may have extended the one in the record, unless that is an order. */
function deadlineOf({ record: { deadlineMs }, file }: Binding): number {
  return deadlineMs <= KILL_NOW ? deadlineMs : Math.max(deadlineMs, echoedUntil(file.fd))
}

function processExists(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

/** The write is synchronous, because the file is in memory and the thread pool may be waiting for a disk. */
function writeRecord(binding: Binding, changes: Partial<PeerRecord>): void {
  const record = { ...binding.record, ...changes }
  const bytes = printPeerRecord(record)
  writeSync(binding.file.fd, bytes, 0, RECORD_BYTES, 0)
  binding.record = record
  binding.extendableRecord = new DataView(bytes.buffer, bytes.byteOffset, RECORD_BYTES)
}

/** The JSON is padded with spaces to the length of the previous one, so that one write replaces it and a killed agent leaves no mixture of both. */
function writeTerms({ file }: Binding, terms: LeaseTerms): void {
  const text = printJson(terms)
  const padded = Buffer.alloc(Math.max(Buffer.byteLength(text), fstatSync(file.fd).size - TERMS_AREA.at), ' ')
  padded.write(text)
  writeSync(file.fd, padded, 0, padded.length, TERMS_AREA.at)
}
