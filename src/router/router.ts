import { isDeepStrictEqual } from 'node:util'
import type { Handover, HoldOutcome } from '../cluster/reports/routing.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { elapsedMs, later } from '../cluster/time.ts'
import { createHttpClient } from '../http/client.ts'
import { loadTls } from '../http/tls.ts'
import type { Clock } from '../ports/clock.ts'
import { pollUntil } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'
import { Notifier } from '../ports/news.ts'
import type { AnnouncementReceiver } from './announcements/service.ts'
import type { ClusterRoute } from './configuration.ts'
import { chooseReaders, NO_READERS, type Reader } from './core/readers.ts'
import type { Action, Facts, Route, Target } from './core/route.ts'
import { decideRoutingStep } from './core/step.ts'
import { Haproxy } from './haproxy/haproxy.ts'
import { discover, fallBackToHosts } from './members/discovery.ts'
import type { ListenerParts } from './members/listener.ts'
import { Members } from './members/members.ts'
import { isServerFrozen, refusesConnections } from './members/probe.ts'
import { hostsInIncludeFile } from './pgbouncer/include-file.ts'
import { type HoldResult, Pooler } from './pgbouncer/pooler.ts'
import { keepSecretsCopy } from './pgbouncer/secrets-copy.ts'
import { PoolerWatch } from './pgbouncer/watch.ts'
import { Relay, type SessionAddress } from './sessions/relay.ts'

export interface RouterParts {
  readonly clock: Clock
  readonly log: Log
  readonly name: string
}

/** The router decides at least this often, because a time limit can run out without any news. */
const DECIDE_EVERY_MS = 1000
/** The router answers this long before a stopping primary gives up waiting for it, so that the primary still learns of open transactions. */
const ANSWER_MARGIN_MS = 200
/** After news from a member, the router makes its next decision within this time. */
const REACTION_MS = 500
const CONNECT_MS = 4000
const PRIMARY_LOST = 'the primary is lost'
/** The result of a hold for a pooler that need not be paused, because none of its clients is on the primary. */
const NOTHING_TO_HOLD: HoldResult = { outcome: 'held', open: 0 }
const NEVER_ABORTED = new AbortController().signal

/** Routes the clients of one cluster: it polls the members, decides (core/step.ts), and controls PgBouncer, HAProxy and its own relays of sessions. */
export class Router {
  readonly #config: ClusterRoute
  readonly #parts: RouterParts
  readonly #members: Members
  readonly #poolers: readonly Pooler[]
  readonly #watches: readonly PoolerWatch[]
  #relays: readonly Relay[] = []
  /** What the members were last told: a PgBouncer is dead or out of control, or a relay cannot listen. */
  #isFailing = false
  readonly #haproxies: readonly Haproxy[]
  /** The listeners share this list, so a reload changes it in place. */
  readonly #authorizations: string[] = []
  #keyPassword: string | null = null
  #route: Route
  readonly #news: Notifier
  #hasNews = false
  #isLeaving = false
  #readers = NO_READERS
  /**
   * The unfinished commands to the proxies. The next decision does not wait for them, because a proxy may not answer.
   */
  #pendingCommands: Promise<void> = Promise.resolve()

  constructor(config: ClusterRoute, parts: RouterParts) {
    const { tls, scope, members, poolers, haproxy } = config
    const { clock, log, name } = parts
    this.#config = config
    this.#parts = parts
    this.#news = new Notifier(clock)
    this.#route = { target: null, hold: null, isHoldExhausted: false, startedAt: clock.now() }
    this.#poolers = poolers.map((pooler) => new Pooler(pooler, { clock, log }))
    const hasTarget = (): boolean => this.#route.target !== null
    this.#watches = this.#poolers.map(
      (pooler) => new PoolerWatch(pooler, { clock, log, hasTarget, onReturn: () => this.#routeAgain(pooler) }),
    )
    this.#haproxies = haproxy ? [new Haproxy(haproxy, { clock, log })] : []
    this.#takeSecrets(config)
    // Only the chain is verified, because members are often reached by addresses that no certificate names. Without a CA nothing is verified.
    const verification = tls.cacert === null ? 'none' : 'chain'
    const http = createHttpClient(
      { userAgent: 'matriarch-router', tls: () => loadTls({ ...tls, keyPassword: this.#keyPassword }, verification) },
      clock,
    )
    const listening: ListenerParts = {
      clock,
      log,
      http,
      router: name,
      authorizations: this.#authorizations,
      scope,
      onNews: this.#onNews,
      hasReaders:
        poolers.some(({ readers }) => Object.keys(readers).length > 0) ||
        config.sessions.some(({ purpose }) => purpose.kind === 'readers'),
      isPoolerFailing: () => this.#isFailing,
      areClientsWaiting: () => this.#route.hold !== null,
      isLeaving: () => this.#isLeaving,
    }
    this.#members = new Members(members, listening, config.partner)
  }

  /** Takes the secrets and the addresses of sessions from a configuration. Open connections and a hold of the clients go on. */
  reload(clusters: readonly ClusterRoute[]): void {
    const own = clusters.find(({ scope }) => scope === this.#config.scope)
    if (!own) return
    this.#takeSecrets(own)
    this.#listenAt(own.sessions)
  }

  #listenAt(addresses: readonly SessionAddress[]): void {
    const kept = this.#relays.filter(({ address }) => addresses.some((one) => isDeepStrictEqual(one, address)))
    for (const relay of this.#relays) if (!kept.includes(relay)) relay.close()
    const facts = { members: this.#members.seen, route: this.#route }
    const added = addresses
      .filter((one) => !kept.some(({ address }) => isDeepStrictEqual(one, address)))
      .map((address) => new Relay(address, facts, { ...this.#parts, holdLimitMs: this.#config.holdLimitMs }))
    for (const relay of added) void relay.listen()
    this.#relays = [...kept, ...added]
  }

  #takeSecrets(own: ClusterRoute): void {
    const { username = '', passwords = [] } = own.credentials ?? {}
    const headers = passwords.map((password) => `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`)
    this.#authorizations.splice(0, this.#authorizations.length, ...headers)
    this.#keyPassword = own.tls.keyPassword
  }

  /** Tells the members that this router is being removed on purpose. It goes on routing clients until it exits. */
  signOff(): void {
    this.#isLeaving = true
    this.#members.reportNow()
  }

  /** Members that run Patroni announce their stops here, because Patroni cannot tell routers by itself. */
  get announcing(): AnnouncementReceiver {
    const authorizations = this.#authorizations
    return {
      scope: this.#config.scope,
      get authorization() {
        return authorizations[0] ?? null
      },
      announce: async (member, limitMs) => {
        if (this.#route.target?.member !== member) return null
        const answer = await this.#members.holdForPatroniStop(member, limitMs)
        return answer ? answer.outcome : this.#awaitHoldAfterLoss(limitMs)
      },
    }
  }

  /** Runs until the signal aborts, and then releases any clients that wait. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    signal.addEventListener('abort', this.#onNews, { once: true })
    this.#members.start()
    this.#listenAt(this.#config.sessions)
    for (const watch of this.#watches) void watch.run(signal)
    for (const { config } of this.#poolers) void keepSecretsCopy(config, this.#parts, signal)
    const { members, poolers } = this.#config
    const hosts = (await Promise.all(poolers.map(({ include }) => hostsInIncludeFile(include)))).flat()
    if (this.#config.discover === null)
      void fallBackToHosts({ configured: members, hosts }, this.#members, clock, signal)
    else void discover(this.#config.discover, this.#members, clock, signal)
    await this.#recordEarlierWait()
    while (!signal.aborted) {
      this.#hasNews = false
      this.#members.updateListeners()
      const facts = {
        members: this.#members.seen,
        route: this.#route,
        now: clock.now(),
        holdLimitMs: this.#config.holdLimitMs,
      }
      const { action, route } = decideRoutingStep(facts)
      const before = this.#route
      this.#route = route
      for (const relay of this.#relays) relay.update({ members: facts.members, route })
      this.#reportFailure()
      // The results are discarded, because otherwise each promise in this chain would keep all earlier results in memory.
      this.#pendingCommands = Promise.all([
        this.#pendingCommands,
        this.#perform(action, before),
        this.#routeReaders(facts),
      ]).then(() => {})
      if (action.kind === 'none' && !this.#hasNews) await this.#news.next(DECIDE_EVERY_MS, NEVER_ABORTED)
    }
    this.#members.stop()
    this.#listenAt([])
    await this.#pendingCommands
    if (this.#route.hold) await this.#routePoolers(this.#route.target)
    for (const proxy of [...this.#poolers, ...this.#haproxies]) proxy.close()
  }

  #reportFailure(): void {
    const isFailing = [...this.#watches, ...this.#relays].some((part) => part.isFailing)
    if (isFailing === this.#isFailing) return
    this.#isFailing = isFailing
    this.#members.reportNow()
  }

  /** Gives a PgBouncer that has started again the present route, or the present hold. */
  #routeAgain(pooler: Pooler): void {
    const { target, hold } = this.#route
    if (hold && this.#needsHold(pooler))
      void pooler.holdAgain({ because: PRIMARY_LOST, answerMs: null, limitMs: this.#config.holdLimitMs })
    else if (target) void pooler.routeTo(target, this.#readers.chosen)
  }

  /** A pooler whose clients are all on standbys is not paused, so that they do not wait, and the primary does not wait for their long queries. */
  #needsHold({ config }: Pooler): boolean {
    const readsPrimary = this.#readers.chosen.some(({ member }) => member === this.#route.target?.member)
    return readsPrimary || Object.keys(config.databases).length > 0
  }

  /**
   * Records for how long clients have already waited, because a previous router that was killed may have left the
   * poolers paused.
   */
  async #recordEarlierWait(): Promise<void> {
    const { clock } = this.#parts
    const waits = Promise.all(this.#poolers.map((pooler) => pooler.longestWaitMs()))
    const waitedMs = Math.max(
      0,
      ...(await Promise.race([waits, clock.sleep(REACTION_MS, NEVER_ABORTED).then(() => [])])),
    )
    if (waitedMs > 0) this.#route = { ...this.#route, foundWaitingSince: later(clock.now(), -waitedMs) }
  }

  async #perform(action: Action, before: Route): Promise<void> {
    const { log } = this.#parts
    const { scope } = this.#config
    switch (action.kind) {
      case 'none':
        return
      case 'hold':
        // This is not awaited, because the new primary may be ready before the last transaction has ended.
        void this.#hold(action.handover)
        this.#members.pollPatroniNow()
        return
      case 'redirect': {
        const { to, disconnectsOldServer } = action
        const didServeReaders = this.#readers.chosen.some(({ member }) => member === before.target?.member)
        const proxies = this.#haproxies.map((haproxy) => haproxy.routeTo(to))
        const areRouted = await this.#routePoolers(to)
        const where = `${to.member} (${to.host}:${to.port}, timeline ${to.timeline})`
        if (areRouted && (await Promise.all(proxies)).every(Boolean)) {
          log.info(`${scope}: clients go to ${where}${this.#holdTimeText(before)}`)
          // A logical upgrade has moved the clients to its other cluster.
          if (to.epoch > (before.target?.epoch ?? 0)) void this.#reportArrival(to)
        }
        // A router that has just started does not know the old primary. But a failover may have preceded its start, so it closes the connections
        // to each former server that gives no sign of life.
        if (disconnectsOldServer) this.#disconnectClients(didServeReaders ? 'all' : 'writers')
        else if (before.target === null && areRouted) this.#disconnectClients('on dead servers')
        return
      }
      case 'resume':
        await this.#routePoolers(before.target)
        log.info(
          `${scope}: clients go on at ${before.target?.member ?? 'the same server'}${this.#holdTimeText(before)}`,
        )
        return
      case 'give up':
        await this.#routePoolers(before.target)
        log.warning(`${scope}: no member can be written to${this.#holdTimeText(before)}: clients see errors`)
    }
  }

  #disconnectClients(whom: Parameters<Pooler['disconnectClients']>[0]): void {
    for (const pooler of this.#poolers)
      pooler.disconnectClients(whom).catch((error: unknown) => this.#parts.log.warning(errorText(error)))
  }

  /**
   * Tells the primary that clients now go to its cluster, which `matriarchctl upgrade` waits to hear. The router first tries to connect, because
   * the two clusters of an upgrade use different ports, and a firewall may block this one.
   */
  async #reportArrival(at: Target): Promise<void> {
    const { clock, log, name } = this.#parts
    if (await refusesConnections(at, clock, NEVER_ABORTED, CONNECT_MS))
      log.error(`${this.#config.scope}: this host cannot connect to ${at.host}:${at.port}`)
    else await this.#members.reportArrival(at.member, { router: name, epoch: at.epoch })
  }

  /** @param handover the primary's announcement of a planned stop, which is answered with the outcome. It is `null` if the primary was lost */
  async #hold(handover: Handover | null): Promise<void> {
    const { holdLimitMs } = this.#config
    const answerMs = handover && Math.max(handover.limitMs - ANSWER_MARGIN_MS, handover.limitMs / 2)
    const member = this.#route.target?.member
    const order = { because: handover?.because ?? PRIMARY_LOST, answerMs, limitMs: holdLimitMs }
    const held = await Promise.all(
      this.#poolers.map(async (pooler) => (this.#needsHold(pooler) ? pooler.hold(order) : NOTHING_TO_HOLD)),
    )
    if (!handover || member === undefined) return
    const { outcome, open } = this.#combined(held)
    await this.#members.reportHold(member, { router: this.#parts.name, handover: handover.id, outcome, open })
  }

  /**
   * Handles the stop announcement of a Patroni primary whose status already says `stopping`, which Patroni reports before it runs `before_stop`. The
   * router then already holds the clients as for a lost primary, or will in a moment. Their transactions may still be running, so this waits for
   * them.
   */
  async #awaitHoldAfterLoss(limitMs: number): Promise<HoldOutcome | null> {
    const polling = { everyMs: REACTION_MS / 10, limitMs: REACTION_MS, signal: NEVER_ABORTED }
    if (!this.#route.hold && !(await pollUntil(this.#parts.clock, polling, () => this.#route.hold))) return null
    const answerMs = Math.max(limitMs - REACTION_MS - ANSWER_MARGIN_MS, limitMs / 2)
    const order = { because: PRIMARY_LOST, answerMs, limitMs: this.#config.holdLimitMs }
    return this.#combined(await Promise.all(this.#poolers.map((pooler) => pooler.hold(order)))).outcome
  }

  /** @returns whether every pooler now sends its clients to `target`. Those that do not are still being retried. */
  async #routePoolers(target: Target | null): Promise<boolean> {
    if (!target) return false
    const { chosen } = this.#readers
    const done = await Promise.all(this.#poolers.map((pooler) => pooler.routeTo(target, chosen)))
    return done.every(Boolean)
  }

  /** Updates the servers for read-only clients, but not during a hold, because the update would end the hold. */
  async #routeReaders({ members, now }: Facts): Promise<void> {
    const { target, hold } = this.#route
    if (!target || hold) return
    const before = this.#readers
    this.#readers = chooseReaders(before, { members, target, now })
    const { chosen } = this.#readers
    const list = (readers: readonly Reader[]): string => readers.map(({ host, port }) => `${host}:${port}`).join(', ')
    if (list(chosen) === list(before.chosen)) return
    const concerned = this.#poolers.filter(({ config }) => Object.keys(config.readers).length > 0)
    if (concerned.length === 0) return
    this.#parts.log.info(`${this.#config.scope}: clients that only read go to ${list(chosen)}`)
    await Promise.all(concerned.map((pooler) => pooler.routeTo(target, chosen)))
    const dropped = before.chosen.filter(({ member }) => ![target, ...chosen].some((one) => one.member === member))
    for (const replica of dropped)
      this.#disconnectIfSilent(replica, concerned).catch((error: unknown) => this.#parts.log.warning(errorText(error)))
  }

  /** Disconnects a replica's clients only if its PostgreSQL is silent. Queries may finish on a replica that only lags, or has only lost its agent. */
  async #disconnectIfSilent(replica: Reader, poolers: readonly Pooler[]): Promise<void> {
    if (await isServerFrozen(replica, this.#parts.clock))
      await Promise.all(poolers.map((pooler) => pooler.disconnectReaders(replica)))
  }

  #holdTimeText({ hold }: Route): string {
    return hold ? ` after ${Math.round(elapsedMs(hold.since, this.#parts.clock.now()))} ms` : ''
  }

  readonly #onNews = (): void => {
    this.#hasNews = true
    this.#news.notifyAll()
  }

  /** Combines the outcomes of the poolers, of which the worst counts. Sessions are not waited for. With only HAProxy the hold fails, because it cannot hold clients. */
  #combined(held: readonly HoldResult[]): HoldResult {
    if (held.length === 0 && this.#haproxies.length > 0) return { outcome: 'failed', open: 0 }
    const open = held.reduce((sum, one) => sum + one.open, 0)
    const outcomes = held.map(({ outcome }) => outcome)
    const outcome = outcomes.includes('failed') ? 'failed' : outcomes.includes('busy') ? 'busy' : 'held'
    return { outcome, open }
  }
}
