import { type ClusterView, memberNamed } from '../cluster/keys/view.ts'
import { adjustedTiming, type ClusterSettings, clusterSettings } from '../cluster/settings/settings.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { isObject, type JsonObject, parseJson } from '../cluster/text/json.ts'
import * as s from '../cluster/text/schema.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../cluster/time.ts'
import { WalHistory } from '../diagnostics/status/views/wal-history.ts'
import { peerTiming } from '../ha/fast-failover/timing.ts'
import type { LatentFault } from '../ports/checkup.ts'
import { withBudget } from '../ports/clock.ts'
import type { MemberFile, ObserverPorts } from '../ports/observer.ts'
import { Heartbeat, Recorder } from './record.ts'

const READ_EVERY_MS = 1000
const ROUND_TRIPS_EVERY_MS = 60_000
const READ_LIMIT_MS = 3000
/** Observers exchange heartbeats as often as agents would with a peer lease of one second: five times a second. */
const { intervalMs: HEARTBEAT_MS } = peerTiming(1000)
const HEARTBEAT_LIMIT_MS = 1000

/**
 * Adds `offset` to the port of a URL, because each observer listens at the same offset from its Patroni's port. A text that is no URL stays as
 * it is.
 */
export function withPortOffset(apiUrl: string, offset: number): string {
  if (!URL.canParse(apiUrl)) return apiUrl
  const url = new URL(apiUrl)
  url.port = String(Number(url.port || (url.protocol === 'https:' ? 443 : 80)) + offset)
  return url.href
}

function settingsOf(dynamic: JsonObject): ClusterSettings {
  return clusterSettings(dynamic, adjustedTiming(dynamic).timing)
}

/**
 * `matriarch observe` runs beside Patroni on each host, changes nothing, and shows how Matriarch would judge that cluster. This class is the state of
 * one such observer. It polls the DCS, the observer on the leader's host and the local PostgreSQL, and keeps their answers for the dashboard and the
 * report.
 */
export class Watch {
  readonly ports: ObserverPorts
  readonly recorder: Recorder
  readonly history = new WalHistory()
  /** Identifies this process in heartbeats, so that other observers notice a restart. */
  readonly #runId: string
  /** The last view, with the observers' addresses in place of Patroni's. It is `null` before the first read. */
  view: ClusterView | null = null
  viewAt: Instant
  dynamic: JsonObject = {}
  settings = settingsOf({})
  /** This member's settings: its configuration file, combined with the dynamic configuration. */
  file: MemberFile
  /**
   * What would break at the first start of an agent, or at a change of leader. It is `null` until the first check, which needs the dynamic
   * configuration and an answer of PostgreSQL.
   */
  latentFaults: readonly LatentFault[] | null = null
  /** The error of each. */
  readonly failingSources = new Map<string, string>([['DCS', 'it has not answered yet']])
  /** From this host to the other members. They are measured only if the cluster would get the default replication. */
  roundTrips: Readonly<Record<string, number>> = {}
  #measuredAt: Instant = LONG_AGO
  #serverDownAt: Instant | null = null
  #examinedAt: Instant = LONG_AGO
  #loginRefusedAt: Instant = LONG_AGO

  constructor(ports: ObserverPorts) {
    this.ports = ports
    this.viewAt = ports.clock.now()
    this.recorder = new Recorder(ports.name, this.viewAt)
    this.file = ports.configure({})
    this.#runId = String(ports.clock.wallMs())
  }

  /** Polls until the signal aborts. The polls run separately, so that a hung one delays no other. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([
      this.#repeat(READ_EVERY_MS, signal, () => this.#readDcs(signal)),
      this.#repeat(HEARTBEAT_MS, signal, () => this.#exchangeHeartbeat(signal)),
      this.#repeat(HEARTBEAT_MS, signal, () => this.#connect(signal)),
      this.#repeat(READ_EVERY_MS, signal, () => this.#examine(signal)),
      this.#repeat(READ_EVERY_MS, signal, () => this.#measureRoundTrips(signal)),
    ])
  }

  /** Answers another observer's request for a heartbeat. */
  heartbeat(): JsonObject {
    const { name, scope, clock } = this.ports
    const serverDownMs = this.#serverDownAt === null ? null : elapsedMs(this.#serverDownAt, clock.now())
    return { name, scope, run: this.#runId, serverDownMs }
  }

  async #repeat(everyMs: number, signal: AbortSignal, step: () => Promise<void>): Promise<void> {
    const { clock, log } = this.ports
    while (!signal.aborted) {
      const began = clock.now()
      await step().catch((error: unknown) => log.error(`A poll failed: ${errorText(error)}`))
      await clock.sleep(Math.max(0, everyMs - elapsedMs(began, clock.now())), signal)
    }
  }

  #setError(source: string, error: string | null, signal: AbortSignal): void {
    const { log } = this.ports
    if (signal.aborted) return
    if (error === null) {
      if (this.failingSources.delete(source)) log.info(`${source}: available`)
      return
    }
    if (this.failingSources.get(source) !== error) log.warning(`${source}: ${error}`)
    this.failingSources.set(source, error)
  }

  async #readDcs(signal: AbortSignal): Promise<void> {
    const { clock, dcs, lostMembers, log, portOffset } = this.ports
    const at = clock.now()
    const read = await withBudget(clock, READ_LIMIT_MS, signal, (budget) => dcs.load(budget))
    this.#setError('DCS', read.kind === 'done' ? null : read.reason, signal)
    if (read.kind !== 'done') return
    const { config, members } = read.value
    if (config?.valid && config.version !== this.view?.config?.version) {
      this.dynamic = config.document
      this.settings = settingsOf(config.document)
      this.file = this.ports.configure(config.document)
    }
    this.view = {
      ...read.value,
      members: members.map((member) => {
        const { apiUrl } = member.data
        return { ...member, data: { ...member.data, apiUrl: apiUrl && withPortOffset(apiUrl, portOffset) } }
      }),
    }
    this.viewAt = at
    lostMembers.recordView(this.view, at)
    const before = this.recorder.leader
    this.recorder.recordView(this.view, this.settings, at, clock.wallMs())
    if (this.recorder.leader !== before) log.info(`The leader is ${this.recorder.leader}`)
  }

  /**
   * Fetches one heartbeat from the leader's observer. In the peer lease the leader sends its heartbeats, but here each replica's observer asks for
   * them, so that no incoming request changes the state of an observer.
   */
  async #exchangeHeartbeat(signal: AbortSignal): Promise<void> {
    const { clock, name, scope, lostMembers } = this.ports
    const { leader } = this.recorder
    if (leader === null || leader === name || !this.view) return this.#setError('Heartbeats', null, signal)
    // The observer of a leader whose key has expired is still asked.
    const apiUrl =
      memberNamed(this.view, leader)?.data.apiUrl ??
      lostMembers.list(clock.now(), this.settings).find((one) => one.name === leader)?.apiUrl
    if (!apiUrl) return this.#setError('Heartbeats', `${leader} has no REST address in the DCS`, signal)
    const reply = await withBudget(clock, HEARTBEAT_LIMIT_MS, signal, (budget) =>
      this.ports.get(apiUrl, { endpoint: 'heartbeat', needsCredentials: true }, budget),
    )
    const answer = reply.kind === 'answered' ? parseJson(reply.body) : null
    // The answer is a heartbeat only if it comes from the leader's observer in this cluster.
    const isLeaders = isObject(answer) && answer['name'] === leader && answer['scope'] === scope
    const heartbeat = isLeaders && s.read(Heartbeat, answer)
    if (heartbeat) {
      this.recorder.recordHeartbeat(leader, heartbeat, clock.now())
      return this.#setError('Heartbeats', null, signal)
    }
    const reason = reply.kind === 'silent' ? reply.reason : `HTTP ${reply.status}`
    // The leader's host has responded, so this is recorded as an absent observer and not as a silent network.
    if (reply.kind === 'answered' || reason.includes('ECONNREFUSED'))
      this.recorder.recordHeartbeat(leader, 'refused', clock.now())
    this.#setError('Heartbeats', `none from the observer of ${leader} (${reason})`, signal)
  }

  /**
   * Connects to PostgreSQL on this host. The connection is kept open, so the observer notices when the postmaster ends. The next attempt to connect
   * then shows whether a new postmaster listens.
   */
  async #connect(signal: AbortSignal): Promise<void> {
    const { clock, server } = this.ports
    if (elapsedMs(this.#loginRefusedAt, clock.now()) < this.settings.loopWaitMs) return
    const failure = await server.connect(signal)
    this.#serverDownAt = failure?.isDown ? (this.#serverDownAt ?? clock.now()) : null
    if (failure) this.#setError('PostgreSQL', failure.reason, signal)
    // Logins are retried only after `loop_wait`, because each refused one is a line in the server's log.
    if (failure && !failure.isDown) this.#loginRefusedAt = clock.now()
  }

  async #measureRoundTrips(signal: AbortSignal): Promise<void> {
    const { clock, name } = this.ports
    const others = this.view?.members.filter((member) => member.name !== name) ?? []
    const isFresh = elapsedMs(this.#measuredAt, clock.now()) < ROUND_TRIPS_EVERY_MS
    if (!this.file.awaitsConversion || others.length === 0 || isFresh) return
    this.#measuredAt = clock.now()
    this.roundTrips = await this.ports.roundTrips(others, signal)
  }

  /** Once per `loop_wait`, queries the local PostgreSQL and checks it and its host for faults. */
  async #examine(signal: AbortSignal): Promise<void> {
    const { clock, server, host, name } = this.ports
    const { loopWaitMs } = this.settings
    if (elapsedMs(this.#examinedAt, clock.now()) < loopWaitMs) return
    this.#examinedAt = clock.now()
    const outcome = await server.observeNow(signal)
    this.#setError('PostgreSQL', outcome.kind === 'observed' ? null : outcome.reason, signal)
    const seen = outcome.kind === 'observed' ? outcome.observation : null
    if (seen) {
      this.#loginRefusedAt = LONG_AGO
      this.history.addObservation(seen, { name, members: this.view?.members ?? [], loopWaitMs, wallMs: clock.wallMs() })
    }
    await host.examine(seen)
    if (seen && this.view) this.latentFaults = await server.latentFaults(this.settings, signal)
  }
}
