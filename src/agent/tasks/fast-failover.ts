import { randomUUID } from 'node:crypto'
import {
  type PeerLeaseAnswer,
  type PeerLeaseRequest,
  watchingAnswer,
  witnessAddress,
} from '../../cluster/keys/peer-lease.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import type { Config } from '../../config/types.ts'
import type { PeerLeasePorts } from '../../ha/fast-failover/context.ts'
import type { MemberReply } from '../../ports/insight.ts'
import type { PeerGuard } from '../../ports/peer-lease.ts'
import { hasGuard } from '../guard.ts'
import type { AgentParts } from '../parts.ts'
import type { VirtualAddress } from '../routing/virtual-address.ts'

/** A ticket is the random ID that a voter returns when the primary enrolls it. The voter repeats it in its later answers. */
const TICKET = /^[\da-f-]{36}$/

/**
 * The real adapters of fast failover, in which the primary holds a short peer lease that the other members (the voters) renew by answering its
 * heartbeats. Its messages go over the REST API, with the credentials of every request between members.
 */
export function peerLeasePorts(
  parts: Pick<AgentParts, 'settings' | 'store' | 'peers' | 'guard' | 'server'>,
  virtualIp: VirtualAddress | null,
): PeerLeasePorts {
  const { settings, peers, store } = parts
  const { peerGuard, timeGuard } = parts.guard
  const { guardSessions } = parts.server
  const isGuarded = hasGuard(settings.config)
  return {
    lock: store,
    guard: virtualIp ? withVirtualIp(peerGuard, virtualIp) : peerGuard,
    // While the agent is away, the lease guard can renew the peer lease for a grace period by statements (echoes) on the voters' PostgreSQL.
    echoes: {
      // With a virtual IP no echo is opened, and the reason is returned. That IP expires while the agent is away, so
      // its clients would have no server for the whole grace period, whereas a failover gives them one.
      open: async (member, terms) =>
        virtualIp
          ? 'the virtual IP expires while the agent is away'
          : peerGuard.addEcho(terms, () => guardSessions.logIn(member)),
      inspect: (session, signal) => guardSessions.readActivity(session, signal),
      terminate: (session, signal) => guardSessions.terminate(session, signal),
    },
    measureGuardMs: timeGuard,
    newTicket: randomUUID,
    localObstacle: () => localObstacle(settings.config, isGuarded),
    // Only an external DCS can be restored from a backup while the agents keep running. The built-in Raft runs inside the agents, so a restore
    // restarts them, and a restarted agent has forgotten its votes.
    isDcsRestorable: settings.config.store.kind !== 'raft',
    onSessionLost: (listener) => parts.server.ports.sql.heartbeat.onLost(listener),
    transferRaftLeadership: async () => store.transferRaftLeadership?.(),
    raftGroup: () => store.raftGroup?.() ?? null,
    async send(apiUrl, request, budget) {
      const witness = witnessAddress(apiUrl)
      if (witness !== null)
        return store.sendToWitness?.(witness, request, budget) ?? { kind: 'refused', reason: 'the DCS has no witness' }
      const body = JSON.stringify(request)
      // The primary sends its messages over the connection for heartbeats, which is already open. A replica uses the ordinary connection between
      // members, which is then already open for the election that follows.
      const reply = await (['enroll', 'heartbeat', 'release'].includes(request.kind)
        ? peers.heartbeat(apiUrl, body, budget)
        : peers.ask(apiUrl, { method: 'POST', endpoint: 'peer-lease', body }, budget))
      return answerIn(reply, request)
    },
  }
}

/** An answer counts only with the voter's ticket, because a proxy that answers 200 to everything has promised nothing. */
function answerIn(reply: MemberReply, request: PeerLeaseRequest): PeerLeaseAnswer {
  if (reply.kind === 'silent') return { kind: 'refused', reason: reply.reason, isSilent: true }
  if (request.kind === 'heartbeat' && reply.status === 200 && reply.body === watchingAnswer(request.ticket))
    return { kind: 'granted', ticket: request.ticket, watchesEcho: true }
  // An enrollment has no ticket yet, so any well-formed one counts.
  const isTicket = request.kind === 'enroll' ? TICKET.test(reply.body) : reply.body === request.ticket
  if (reply.status === 200 && isTicket) return { kind: 'granted', ticket: reply.body }
  return { kind: 'refused', reason: `HTTP ${reply.status} ${inOneLine(reply.body, 100)}` }
}

/** Wraps the guard of the peer lease, so that the virtual IP expires together with that lease. */
function withVirtualIp(guard: PeerGuard, virtualIp: VirtualAddress): PeerGuard {
  // The virtual IP gets no lifetime while the guard starts. If the start failed, `unbind` would never be called to remove that lifetime.
  let isStarting = false
  return {
    inherit: () => guard.inherit(),
    isWatching: (byPid) => guard.isWatching(byPid),
    hasExpired: () => guard.hasExpired(),
    expiredForMs: () => guard.expiredForMs(),
    kill: () => guard.kill(),
    saveTerms: (terms) => guard.saveTerms(terms),
    async bind(until, killAfterMs, terms) {
      isStarting = true
      const failure = await guard.bind(until, killAfterMs, terms)
      isStarting = false
      if (failure === null) virtualIp.expireAfterLease(until)
      return failure
    },
    extend(until) {
      guard.extend(until)
      if (!isStarting) virtualIp.expireAfterLease(until)
    },
    async unbind() {
      // The address is made permanent first, because a package upgrade kills the agent as soon as the guard is unbound.
      await virtualIp.makePermanent()
      await guard.unbind()
    },
  }
}

/** Why this member's own configuration rules out fast failover, or `null` if it does not. */
function localObstacle({ watchdog, citus }: Config, isGuarded: boolean): string | null {
  if (!isGuarded)
    return 'the primary has no lease guard (fence.mode is off, or the platform has none); set fence.mode to on, and restart its agent'
  if (watchdog.mode === 'required')
    return 'watchdog.mode is required, and the watchdog is timed to ttl; set it to automatic, or turn fast_failover off'
  return citus ? 'Citus formations are not supported' : null
}
