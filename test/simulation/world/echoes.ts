import { type Instant, LONG_AGO, later } from '../../../src/cluster/time.ts'
import type { Echo, EchoSessionState, EchoSessions, EchoTerms } from '../../../src/ports/peer-lease.ts'
import { callWorld } from '../engine/call.ts'
import { askServer, type Local, limit } from '../pg/context.ts'
import type { Postmaster } from '../pg/postmaster.ts'
import type { Host } from './host.ts'

/** TCP sends a lost packet again after this time. */
const RETRANSMIT_MS = 200

/** The sessions of lease guards on each running server, by name, with the number of statements that each has run. */
const SESSIONS = new WeakMap<Postmaster, Map<string, number>>()

export function echoSessionsOn(postmaster: Postmaster): Map<string, number> {
  const sessions = SESSIONS.get(postmaster) ?? new Map<string, number>()
  SESSIONS.set(postmaster, sessions)
  return sessions
}

export function simEchoes(local: Local, host: Host, newName: () => string): EchoSessions {
  const { process, clock, server, around } = local
  return {
    async open({ data }, terms) {
      const { binding } = host.peerGuard
      const other = around.servers.get(new URL(data.connUrl ?? '').hostname)
      const target = other?.postmaster
      if (!other || other.portBlocked || target?.phase !== 'ready') return 'connection refused'
      const isOpen = await callWorld<boolean>(
        process,
        clock,
        limit(local, new AbortController().signal),
        () => false,
        (finish) =>
          around.network.send(host.name, other.host, () =>
            target.accept(() => around.network.send(other.host, host.name, () => finish(true))),
          ),
      )
      return isOpen && host.peerGuard.binding === binding
        ? startEcho(host, target, newName(), terms)
        : 'timeout expired'
    },
    async inspect({ name }, signal) {
      if (!server.postmaster || !echoSessionsOn(server.postmaster).has(name)) return { kind: 'gone' }
      const look = await askServer<EchoSessionState>(local, limit(local, signal), 1, (postmaster) => {
        const statements = echoSessionsOn(postmaster).get(name)
        if (statements === undefined) return { kind: 'gone' }
        return server.hidesActivity ? { kind: 'unknown' } : { kind: 'seen', mark: String(statements) }
      })
      return look ?? { kind: 'unknown' }
    },
    async terminate({ name }, signal) {
      await askServer(local, limit(local, signal), 1, (postmaster) => echoSessionsOn(postmaster).delete(name))
    },
  }
}

/** A model of `guard --echo` and its psql. */
function startEcho(host: Host, target: Postmaster, name: string, terms: EchoTerms): Echo {
  const { peerGuard, clock } = host
  const { binding } = peerGuard
  const { process } = host.guard
  const { network, scheduler } = host.server.around
  const sessions = echoSessionsOn(target).set(name, 0)
  let [from, until, isClosed] = [LONG_AGO, LONG_AGO, false]
  const runs = (): boolean => !isClosed && peerGuard.binding === binding && peerGuard.isWatching()
  const grant = (leaseEnd: Instant): void => {
    until = Math.max(until, leaseEnd) as Instant
    peerGuard.noteVoterLease(terms.voter, until)
  }
  const deliver = (source: string, sink: string, arrive: () => void): void => {
    let hasArrived = false
    const attempt = (): void => {
      if (hasArrived || !runs()) return
      network.send(source, sink, () => {
        if (!hasArrived) arrive()
        hasArrived = true
      })
      scheduler.after(RETRANSMIT_MS, attempt)
    }
    attempt()
  }
  const round = (): void => {
    const sentAt = clock.now()
    if (!runs()) return host.isUp ? network.send(host.name, target.server.host, () => sessions.delete(name)) : undefined
    if (sentAt < from) return void process.after(clock.msUntil(from) + 1, round)
    if (sentAt >= until || sentAt > from + terms.graceMs) return void process.after(terms.intervalMs, round)
    const count = (): void => {
      if (runs() && clock.now() < until) grant(later(sentAt, terms.leaseMs))
      process.after(Math.max(1, clock.msUntil(later(sentAt, terms.intervalMs))), round)
    }
    const execute = (): void => {
      const statements = sessions.get(name)
      if (statements === undefined || target.phase !== 'ready') return
      sessions.set(name, statements + 1)
      deliver(target.server.host, host.name, () => process.deliver(count))
    }
    deliver(host.name, target.server.host, () => target.process.after(0.2, execute))
  }
  round()
  return {
    session: { pid: 1, name },
    permit(begin, leaseEnd) {
      from = begin
      if (runs()) grant(leaseEnd)
    },
    close() {
      isClosed = true
    },
  }
}
