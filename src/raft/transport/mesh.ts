// The network layer of the embedded Raft: it listens for peers, keeps a connection to each, and routes Raft messages and requests over them.

import { createConnection, createServer, type Server, type Socket } from 'node:net'
import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Message } from '../core/types.ts'
import { addressOf } from '../replica/identity.ts'
import { Caller } from './caller.ts'
import { Gate, type Listing } from './gate.ts'
import type { Hello, Peer, Replacement } from './hello.ts'
import { Link } from './link.ts'
import { ThrottledProblemLog } from './problem-log.ts'
import { connectTls, TlsAcceptor } from './tls.ts'
import type { RaftCredentials } from './trust.ts'
import { UnauthenticatedSockets } from './unauthenticated.ts'
import { parsePacket, printPacket } from './wire.ts'

export interface MeshOptions extends RaftCredentials {
  readonly self: Peer
  /** Without a password or TLS, only these may connect. */
  readonly listing?: Listing
  readonly clock: Clock
  readonly log: Log
  /**
   * Returns the ID of this member's Raft group. It goes with every packet, not with the greeting: a connection outlasts the moment that a member gets
   * its ID.
   */
  readonly group?: () => string | null
  readonly onMessage: (message: Message, sendersGroup: string | null) => void
  readonly onRequest: (body: JsonObject, answer: (body: JsonObject) => void, sendersGroup: string | null) => void
  /** This is called when the outgoing connection to an address has ended, so that messages to it may be lost. */
  readonly onLost: (address: string) => void
  /** This is called when the outgoing connection to an address has opened. */
  readonly onConnected?: (address: string) => void
  /** This is called when a member of a group that `matriarchctl recover` has founded refuses this one. */
  readonly onRefusedBySuccessor?: (address: string, replacement: Replacement) => void
}

/** Why a call got no answer. With a `cause` the host is not lost: it does not admit the caller, or may only be busy. */
export interface NoAnswer {
  readonly reason: string
  readonly cause?: 'refused' | 'timeout'
}

export type CallOutcome =
  | { readonly kind: 'answer'; readonly body: JsonObject }
  /** The request has certainly not reached the peer. */
  | ({ readonly kind: 'not-sent' } & NoAnswer)
  | ({ readonly kind: 'unknown' } & NoAnswer)

/** An incoming connection has this long to authenticate. */
const GREETING_MS = 5000
/** A missing connection becomes a warning only after this time, because members that start one by one, or restart, are away for a while. */
const ABSENCE_MS = 10_000

/**
 * All connections of one member, or of one client. A `Link` is one connection, and a `Caller` keeps one outgoing link to an address open. They carry
 * Raft messages (`send`), which get no answer, and requests (`call`), which get one.
 */
export class Mesh {
  readonly #options: MeshOptions
  readonly #callers = new Map<string, Caller>()
  /** The requests under way. Their connections stay open even if `keepConnectionsTo` no longer lists the address. */
  readonly #calls = new Set<{ readonly caller: Caller }>()
  /** The connections that peers have opened, each with the time at which it was accepted. */
  readonly #incoming = new Map<Link, Instant>()
  /** The requests that wait for their answers, by their number. */
  readonly #waiting = new Map<number, { readonly link: Link; readonly done: (outcome: CallOutcome) => void }>()
  readonly #problemLog: ThrottledProblemLog
  readonly #unauthenticated = new UnauthenticatedSockets()
  readonly #greetings = new Map<string, Hello>()
  readonly #gate: Gate | null
  #nextCall = 1
  #server: Server | null = null
  readonly #tlsListener: TlsAcceptor | null
  #isClosed = false

  constructor(options: MeshOptions) {
    this.#options = options
    this.#problemLog = new ThrottledProblemLog(options.clock, options.log)
    const { tls, secret, listing } = options
    this.#gate = listing && !(secret ?? tls) ? new Gate(listing, (address) => this.#greetings.get(address)) : null
    this.#tlsListener =
      tls &&
      new TlsAcceptor({
        files: tls,
        handshakeMs: GREETING_MS,
        onSecure: (socket) => this.#accept(socket),
        onRefused: (from, reason) => this.#refused(from, reason),
      })
  }

  /** @returns the reason for a failure, or `null` once the port is open */
  listen(host: string | null, port: number): Promise<string | null> {
    const server = createServer((socket) => {
      this.#unauthenticated.admit(socket)
      if (this.#tlsListener) this.#tlsListener.admit(socket)
      else this.#accept(socket)
    })
    this.#server = server
    return new Promise((resolve) => {
      server.once('error', (error) => resolve(error.message))
      server.listen({ port, host: host ?? undefined }, () => {
        server.removeAllListeners('error')
        server.on('error', (error) => this.#options.log.error(`raft: ${error.message}`))
        resolve(null)
      })
    })
  }

  /**
   * Sends a Raft message, which may be lost or duplicated. Without a connection to the receiver, every connected member is asked to pass the message
   * on, so that one broken link cuts no member off.
   * @returns whether the direct connection to the receiver accepted the message
   */
  send(message: Message): boolean {
    const group = this.#group()
    const caller = this.#caller(addressOf(message.to))
    if (caller.isReady) return caller.send(printPacket({ kind: 'raft', message, group }))
    const text = printPacket({ kind: 'relay', message, group })
    for (const other of this.#callers.values()) other.send(text)
    return false
  }

  /** Opens connections to these addresses and keeps them open; all others are closed once no call uses them. */
  keepConnectionsTo(addresses: readonly string[]): void {
    for (const [address, caller] of this.#callers) {
      if (addresses.includes(address) || [...this.#calls].some((call) => call.caller === caller)) continue
      caller.close()
      this.#callers.delete(address)
    }
    for (const address of addresses) this.#caller(address)
  }

  /** Who has last answered at this address, if any member has. */
  peerAt(address: string): Extract<Peer, { kind: 'member' }> | null {
    const peer = this.#greetings.get(address)?.peer
    return peer?.kind === 'member' ? peer : null
  }

  isConnected(address: string): boolean {
    return this.#callers.get(address)?.isReady ?? false
  }

  /** Sends a request, and waits for the connection and the answer until the budget ends. */
  call(address: string, body: JsonObject, budget: Budget): Promise<CallOutcome> {
    const call = { caller: this.#caller(address) }
    this.#calls.add(call)
    return this.#ask(call.caller, address, body, budget).finally(() => this.#calls.delete(call))
  }

  async #ask(caller: Caller, address: string, body: JsonObject, budget: Budget): Promise<CallOutcome> {
    const link = await caller.whenReady(budget)
    if (!link)
      return {
        kind: 'not-sent',
        reason: `${address}: ${caller.lastError}`,
        ...(caller.wasRefused && { cause: 'refused' }),
      }
    const number = this.#nextCall
    this.#nextCall += 1
    if (!link.send(printPacket({ kind: 'request', number, body, group: this.#group() }))) {
      return { kind: 'not-sent', reason: `${address} does not read what it is sent` }
    }
    const { clock } = this.#options
    const time = clock.deadline(budget.deadline, budget.signal)
    return new Promise<CallOutcome>((resolve) => {
      const done = (outcome: CallOutcome): void => {
        this.#waiting.delete(number)
        time.done()
        resolve(outcome)
      }
      this.#waiting.set(number, { link, done })
      const expire = (): void =>
        done({ kind: 'unknown', reason: `${address} has not answered in time`, cause: 'timeout' })
      if (time.signal.aborted) expire()
      else time.signal.addEventListener('abort', expire, { once: true })
    })
  }

  /** Pings each peer, and closes connections that have fallen silent. The owner of the mesh must call this about every second. */
  checkConnections(): void {
    const now = this.#options.clock.now()
    for (const caller of this.#callers.values()) caller.checkLiveness(now)
    for (const [link, since] of this.#incoming) {
      if (!link.isReady && elapsedMs(since, now) > GREETING_MS) link.close('it did not introduce itself')
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const caller of this.#callers.values()) caller.close()
    for (const link of this.#incoming.keys()) link.close('closing')
    this.#tlsListener?.close()
    const server = this.#server
    if (server) await new Promise<void>((resolve) => server.close(() => resolve()))
  }

  #group(): string | undefined {
    return this.#options.group?.() ?? undefined
  }

  #caller(address: string): Caller {
    const known = this.#callers.get(address)
    if (known) return known
    const { clock, onLost, onConnected, self, secret, tls } = this.#options
    const caller = new Caller({
      address,
      clock,
      connect: (place, events) => {
        const socket = tls ? connectTls(place, tls) : createConnection(place)
        this.#gate?.learnFrom(socket, address)
        const onGreeting = (hello: Hello): void => {
          this.#greetings.set(address, hello)
          if (hello.replacement) this.#options.onRefusedBySuccessor?.(address, hello.replacement)
        }
        const callee = this.#gate?.memberAt(address)
        return new Link({ socket, side: 'initiator', self, secret, gate: this.#gate, callee, onGreeting, ...events })
      },
      onText: (link, text) => this.#onText(link, text),
      onLost: (link, reason) => {
        this.#failCallsOn(link, reason)
        if (!this.#isClosed)
          this.#problemLog.report(address, `raft: no connection to ${address}: ${reason}`, ABSENCE_MS)
        onLost(address)
      },
      onReady: () => {
        this.#problemLog.resolve(address, `raft: connected to ${address}`)
        onConnected?.(address)
      },
    })
    this.#callers.set(address, caller)
    return caller
  }

  #accept(socket: Socket): void {
    const { self, secret, tls, clock } = this.#options
    if (this.#isClosed) {
      socket.destroy()
      return
    }
    const from = socket.remoteAddress ?? 'an unknown address'
    const link = new Link({
      socket,
      side: 'acceptor',
      self,
      secret,
      gate: this.#gate,
      onReady: ({ peer }) => {
        // Without a password or certificates no peer can authenticate, so every connection stays under the limits for unauthenticated ones.
        if (secret ?? tls) this.#unauthenticated.forget(socket)
        // That member is evidently up, so the outgoing connection to it need not wait for its backoff.
        if (peer.kind === 'member') this.#callers.get(addressOf(peer.id))?.retryNow()
      },
      onText: (accepted, text) => this.#onText(accepted, text),
      onClose: (accepted, reason) => {
        this.#incoming.delete(accepted)
        if (accepted.wasReady) return
        this.#refused(from, reason)
        if (accepted.peer.kind === 'member') this.#callBack(addressOf(accepted.peer.id))
      },
    })
    this.#incoming.set(link, clock.now())
  }

  /** A refused member may be a listed one that this member has not called lately. A call shows its host and token. */
  #callBack(address: string): void {
    if (this.#isClosed || this.#callers.has(address) || !this.#gate?.listed.includes(address)) return
    const never = new AbortController().signal
    void withBudget(this.#options.clock, GREETING_MS, never, (budget) => this.call(address, {}, budget))
  }

  #refused(from: string, reason: string): void {
    if (!this.#isClosed) this.#problemLog.report(`from ${from}`, `raft: refused ${from}: ${reason}`)
  }

  #onText(link: Link, text: string): void {
    const packet = parsePacket(text)
    if (packet === null) {
      link.close('it sent something that is no message')
      return
    }
    switch (packet.kind) {
      case 'raft': {
        const { from } = packet.message
        // A member may send Raft messages only under its own node ID.
        if (link.peer.kind !== 'member' || link.peer.id !== from) return
        this.#options.onMessage(packet.message, packet.group ?? null)
        return
      }
      case 'relay': {
        const { from, to } = packet.message
        const { self } = this.#options
        if (link.peer.kind !== 'member' || self.kind !== 'member') return
        if (to === self.id) this.#options.onMessage(packet.message, packet.group ?? null)
        // A message is relayed only if it comes directly from its author, so it is relayed at most once.
        else if (link.peer.id === from) this.#callers.get(addressOf(to))?.send(text)
        return
      }
      case 'request': {
        const answer = (body: JsonObject): void =>
          void link.send(printPacket({ kind: 'answer', number: packet.number, body }))
        this.#options.onRequest(packet.body, answer, packet.group ?? null)
        return
      }
      case 'answer': {
        const waiting = this.#waiting.get(packet.number)
        if (waiting?.link === link) waiting.done({ kind: 'answer', body: packet.body })
        for (const caller of this.#callers.values()) if (caller.has(link)) caller.recordAnswer()
        return
      }
    }
  }

  #failCallsOn(link: Link, reason: string): void {
    for (const { link: callLink, done } of this.#waiting.values()) {
      if (callLink === link) done({ kind: 'unknown', reason })
    }
  }
}
