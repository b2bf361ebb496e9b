import { readFile } from 'node:fs/promises'
import type { Server, Socket } from 'node:net'
import { dirname, join } from 'node:path'
import type { RestapiConfig } from '../../config/types.ts'
import { NameCache } from '../../http/lookup.ts'
import { type Clock, inTime } from '../../ports/clock.ts'
import type { AgentControl, ReadingControl } from '../../ports/control.ts'
import type { Log } from '../../ports/log.ts'
import { Allowlist, type Names } from '../access/allowlist.ts'
import { Dashboard } from '../dashboard/survey.ts'
import { Observations } from '../monitoring/observations.ts'
import { StatusText } from '../monitoring/status-text.ts'
import type { ObserverRoutes } from '../routes.ts'
import { Connections } from './connections.ts'
import type { AnyService } from './exchange.ts'
import { headerSettings } from './headers.ts'
import { listen, parseListen } from './listen.ts'
import { createProtocol, type Protocol } from './protocol.ts'
import type { RestServerState, Service } from './service.ts'
import { loadTlsMaterial } from './tls-material.ts'
import { UnreadAnswers } from './unread.ts'
import type { WaitingAgent } from './waiting.ts'

export type StartOutcome =
  | { readonly kind: 'listening'; readonly address: string; readonly port: number }
  /** The reason is meant for the DBA. The previous configuration stays in service. */
  | { readonly kind: 'failed'; readonly reason: string }

export interface RestServerParts {
  /** What the server serves: a running agent, an agent that is still waiting to start, or `matriarch observe`, which offers only reading routes. */
  readonly control: AgentControl | WaitingAgent | ObserverRoutes
  readonly clock: Clock
  readonly log: Log
  /** `GET /openapi.yaml` serves this file, or none with `null`. The default is the one that is installed with the program. */
  readonly openApiFile?: string | null
  /** This resolves the host names in the allowlist. The default is the system's resolver. */
  readonly names?: Names
}

/** The REST server of one member (spec rest-api.md). It reads state, hands requests to the agent and decides nothing. */
export class RestServer {
  readonly #service: AnyService
  #protocol: Protocol | null = null
  #listener: Server | null = null
  /** The value of `restapi.listen` that is currently bound. */
  #boundAddress = ''

  constructor(parts: RestServerParts, config: RestapiConfig) {
    const { control, clock, log, openApiFile = installedOpenApiFile(process.argv[1]) } = parts
    const pageFile = installedPage(process.argv[1])
    // Of the three kinds of `control`, only `matriarch observe` has a `reader`, and only a running agent has `status`.
    const { version } = 'reader' in control ? control.reader.status() : 'status' in control ? control.status() : control
    const common: RestServerState = {
      version,
      clock,
      log,
      allowlist: new Allowlist(parts.names ?? new NameCache(clock), clock, log),
      openApi: readOnce(openApiFile),
      page: async () => (pageFile === null ? null : readFile(pageFile).catch(() => null)),
      connections: new Connections(),
      unread: new UnreadAnswers(clock),
      bodyBytes: 0,
      config,
      headers: headerSettings(config, version, log),
      isStopping: false,
      isStatusOnly: false,
      requestAborts: new Set(),
    }
    // An agent that waits to start gets only the `common` state. The others also report on a server, whose status query `Observations` shares.
    const serviceOf = <Control extends ReadingControl>(given: Control): Service<Control> => ({
      ...common,
      control: given,
      observations: new Observations(given, clock),
      statusText: new StatusText(),
      dashboard: new Dashboard(),
    })
    if ('reader' in control) this.#service = { ...serviceOf(control.reader), routes: control.routes }
    else this.#service = 'status' in control ? serviceOf(control) : { ...common, agent: control }
  }

  start(): Promise<StartOutcome> {
    return this.#apply(this.#service.config)
  }

  /**
   * An agent that is ending calls this in place of `start`. The server then answers `GET /patroni`, and closes the connection of any other
   * request.
   */
  startForStatusOnly(): Promise<StartOutcome> {
    this.#service.isStatusOnly = true
    return this.start()
  }

  /**
   * Applies a new configuration and changed certificate files without losing a connection. The new parts are built first and then swapped in,
   * so after a failure everything is as before.
   */
  reload(config: RestapiConfig): Promise<StartOutcome> {
    return this.#apply(config)
  }

  /** Takes no more connections, waits for requests under way up to `graceMs`, then ends them. */
  async stop(graceMs: number): Promise<void> {
    const { clock, requestAborts } = this.#service
    this.#service.isStopping = true
    const closed = closeServer(this.#listener)
    this.#protocol?.retire()
    for (const abort of requestAborts) abort.abort(new Error('the REST server stops'))
    await inTime(clock, graceMs, closed)
    this.#protocol?.destroy()
    // The HTTP server does not know the connections whose TLS handshake is unfinished, so they are closed here.
    this.#service.connections.destroy()
    await closed
  }

  async #apply(config: RestapiConfig): Promise<StartOutcome> {
    const { allowlist, version, log } = this.#service
    const tls = await loadTlsMaterial(config)
    if (tls.kind === 'failed') return { kind: 'failed', reason: tls.reason }
    // The allowlist is set before any client can connect, because an empty list admits all.
    await allowlist.configure(config.allowlist)
    const bound = await this.#bind(config)
    if (bound.kind === 'failed') {
      if (this.#listener) await allowlist.configure(this.#service.config.allowlist)
      return bound
    }
    this.#service.config = config
    this.#service.headers = headerSettings(config, version, log)
    const material = tls.kind === 'tls' ? tls.material : null
    // The protocol is the HTTP or HTTPS server that takes the accepted sockets. It is replaced only if the TLS material has changed.
    if (this.#protocol?.fingerprint !== (material?.fingerprint ?? 'plain')) {
      const old = this.#protocol
      this.#protocol = createProtocol(material, this.#service)
      old?.retire()
    }
    return bound
  }

  /** Binds what is configured now, if it is not bound yet. */
  async #bind(config: RestapiConfig): Promise<StartOutcome> {
    const old = this.#listener
    if (old?.listening && this.#boundAddress === config.listen) return addressOf(old)
    const options = { backlog: config.requestQueueSize, onConnection: (socket: Socket) => this.#accept(socket) }
    let outcome = await listen(config.listen, options)
    const oldAddress = old?.listening ? addressOf(old) : null
    const isSamePort = oldAddress?.kind === 'listening' && oldAddress.port === parseListen(config.listen)?.port
    if (outcome.kind === 'failed' && outcome.isInUse && old && isSamePort) {
      // This server's own old socket may have the address: `*:8008` and `192.0.2.1:8008` cannot be bound at the same time.
      old.close()
      outcome = await listen(config.listen, options)
      if (outcome.kind === 'failed') {
        const rebound = await listen(this.#boundAddress, options)
        if (rebound.kind === 'listening') this.#listener = rebound.server
      }
    }
    if (outcome.kind === 'failed') return { kind: 'failed', reason: outcome.reason }
    old?.close()
    this.#listener = outcome.server
    this.#boundAddress = config.listen
    return { kind: 'listening', address: outcome.address, port: outcome.port }
  }

  #accept(socket: Socket): void {
    if (!this.#protocol) {
      socket.destroy()
      return
    }
    const dropped = this.#service.connections.admit(socket)
    if (dropped !== null) this.#service.log.debug(`Too many connections: closed one of ${dropped}`)
    this.#protocol.take(socket)
  }
}

/** Returns a function that reads the file once and caches its content. After a failed read, the next call tries again. */
function readOnce(file: string | null): () => Promise<Buffer | null> {
  let content: Buffer | null = null
  return async () => {
    if (file !== null) content ??= await readFile(file).catch(() => null)
    return content
  }
}

/** Finds `docs/openapi.yaml` in the package of the running program, `dist/matriarch.cjs`. */
function installedOpenApiFile(program: string | undefined): string | null {
  return program === undefined ? null : join(dirname(program), '..', 'docs', 'openapi.yaml')
}

/** The page lies beside the running program. It is read for each request, so that it takes no memory in the agent. */
function installedPage(program: string | undefined): string | null {
  return program === undefined ? null : join(dirname(program), 'dashboard.html.gz')
}

function addressOf(server: Server): StartOutcome {
  const bound = server.address()
  return typeof bound === 'object' && bound
    ? { kind: 'listening', address: bound.address, port: bound.port }
    : { kind: 'failed', reason: 'the socket is not bound' }
}

/** Resolves when the last connection is gone. */
function closeServer(server: Server | null): Promise<void> {
  return new Promise((resolve) => {
    if (server) server.close(() => resolve())
    else resolve()
  })
}
