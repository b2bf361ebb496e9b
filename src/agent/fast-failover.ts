import { randomUUID } from 'node:crypto'
import { inOneLine } from '../cluster/values.ts'
import type { Config } from '../config/types.ts'
import type { PeerLeasePorts } from '../ha/fast-failover/context.ts'
import { hasGuard } from './guard.ts'
import type { AgentParts } from './parts.ts'

const TICKET = /^[\da-f-]{36}$/

/** The real adapters of fast failover. Its messages go over the REST API, with the credentials of every request between members. */
export function peerLeasePorts(
  parts: Pick<AgentParts, 'settings' | 'store' | 'peers' | 'peerGuard' | 'server'>,
): PeerLeasePorts {
  const { settings, peers } = parts
  const isGuarded = hasGuard(settings.config)
  return {
    lock: parts.store,
    guard: parts.peerGuard,
    newTicket: randomUUID,
    localObstacle: () => localObstacle(settings.config, isGuarded),
    onSessionLost: (listener) => parts.server.ports.sql.heartbeat.onLost(listener),
    async send(apiUrl, request, budget) {
      const body = JSON.stringify(request)
      const reply = await peers.ask(apiUrl, { method: 'POST', endpoint: 'peer-lease', body }, budget)
      if (reply.kind === 'silent') return { kind: 'refused', reason: reply.reason }
      // A proxy that answers 200 to everything has promised nothing.
      const isTicket = request.kind === 'enroll' ? TICKET.test(reply.body) : reply.body === request.ticket
      if (reply.status === 200 && isTicket) return { kind: 'granted', ticket: reply.body }
      return { kind: 'refused', reason: `HTTP ${reply.status} ${inOneLine(reply.body, 100)}` }
    },
  }
}

function localObstacle({ watchdog, citus }: Config, isGuarded: boolean): string | null {
  if (!isGuarded) return 'the primary has no lease guard (fence.mode is off, or the platform has none)'
  if (watchdog.mode === 'required') return 'watchdog.mode is required, and the watchdog is timed to ttl'
  return citus ? 'Citus formations are not supported' : null
}
