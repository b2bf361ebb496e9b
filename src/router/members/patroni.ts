// Lets the router work with members that still run Patroni, which has no `GET /routing`. This file parses Patroni's `GET /patroni` and `GET
// /cluster`, and builds from them the routing document (`RoutingState`) that a Matriarch member would send.

import { isNoloadbalance } from '../../cluster/keys/tags.ts'
import { readStatusDocument } from '../../cluster/reports/member-status.ts'
import {
  type Handover,
  parseRoutingState,
  printRoutingState,
  type RoutingState,
  type ServerSeen,
} from '../../cluster/reports/routing.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'

/** What a Patroni says about itself: `GET /patroni`, which is also its answer to requests that it does not know. */
export interface PatroniStatus {
  readonly scope: string
  readonly member: string
  readonly systemIdentifier: string | null
  readonly server: ServerSeen
  readonly timeline: number | null
  /** The server may serve read-only clients. */
  readonly reads: boolean
  /** The postmaster's start time, which reveals a restart. */
  readonly startedAt: string | null
}

/** A member that reports this major version or a later one runs Matriarch. It serves `/patroni` too, but the router uses its `/routing` instead. */
const FIRST_MATRIARCH = 5

/** @returns `null` if the body is not the status of a Patroni */
export function parsePatroniStatus(body: string): PatroniStatus | null {
  const status = readStatusDocument(parseJson(body))
  if (!status) return null
  const { version, scope, name } = status.patroni
  if (!version || !scope || !name || Number.parseInt(version, 10) >= FIRST_MATRIARCH) return null
  const answers = status.state === 'running' && status.xlog !== undefined
  const isPrimary = status.role === 'primary'
  return {
    scope,
    member: name,
    systemIdentifier: status.database_system_identifier ?? null,
    server: answers ? (isPrimary ? 'writable' : 'standby') : 'away',
    timeline: answers && isPrimary ? (status.timeline ?? null) : null,
    reads: answers && !isPrimary && status.replication_state === 'streaming' && !isNoloadbalance(status.tags),
    startedAt: status.postmaster_start_time ?? null,
  }
}

export interface Address {
  readonly host: string
  readonly port: number
}

/** What `GET /cluster` says of all members. */
export interface PatroniCluster {
  readonly addresses: Readonly<Record<string, Address>>
  /** The REST URL of each member. */
  readonly members: Readonly<Record<string, string>>
  /** The primary's name. `null` if there is no leader, or only a standby leader. */
  readonly leader: string | null
}

const ClusterDocument = s.lazy(() =>
  s.object({
    members: s.goodItems(
      s.snakeCase({ name: s.text, host: s.text, port: s.number, apiUrl: s.text, role: s.orNull(s.text) }),
    ),
  }),
)

export function parsePatroniCluster(body: string): PatroniCluster | null {
  const members = s.read(ClusterDocument, parseJson(body))?.members
  if (!members) return null
  return {
    addresses: Object.fromEntries(members.map(({ name, host, port }) => [name, { host, port }])),
    members: Object.fromEntries(members.map(({ name, apiUrl }) => [name, apiUrl])),
    leader: members.find(({ role }) => role === 'leader')?.name ?? null,
  }
}

/** Whether the server is a primary while another member has the lock. What clients write there will be discarded. */
export function isPrimaryWithoutLock({ server, member }: PatroniStatus, leader: string | null): boolean {
  return server === 'writable' && leader !== null && leader !== member
}

/** A primary without the lock is presented as a standby, so that the router sends no writers to it. */
const NOT_FOR_WRITERS = { server: 'standby', timeline: null } as const

/** Converts Patroni's answers to the document that a Matriarch member would send for `GET /routing`. */
export function routingDocumentOf(
  status: PatroniStatus,
  { addresses, members, leader }: PatroniCluster,
  handover: Handover | null,
): RoutingState | null {
  const address = addresses[status.member]
  if (!address) return null
  const { scope, member, systemIdentifier, server, timeline, reads } = status
  // Patroni has no counterpart of `seq`, the document's revision, or of `epoch`, which counts the steps of a major upgrade.
  const own = { seq: '', scope, member, systemIdentifier, epoch: 0, server, timeline, reads }
  const state = {
    ...own,
    ...(isPrimaryWithoutLock(status, leader) ? NOT_FOR_WRITERS : {}),
    ...address,
    members,
    handover,
  }
  // The addresses end up in a pooler's configuration, so they pass the same validation as those from Matriarch.
  return parseRoutingState(printRoutingState(state))
}
