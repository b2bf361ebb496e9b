import { timingSafeEqual } from 'node:crypto'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import * as v from 'valibot'
import type { HoldOutcome } from '../../cluster/reports/routing.ts'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'

/** Receives the announcements that a Patroni member is about to stop, for one of the clusters that this router serves. */
export interface AnnouncementReceiver {
  readonly scope: string
  /** The Authorization header that a member must send. With `null`, no authentication is required. */
  readonly authorization: string | null
  /** @returns `null` if the router does not send clients to this member */
  readonly announce: (member: string, limitMs: number) => Promise<HoldOutcome | null>
}

const BODY_MAX = 4096
const REQUEST_MS = 5000
const CONNECTIONS_MAX = 64
/** An announcement may ask for a wait of at most a minute. */
const LIMIT_MAX_MS = 60_000

const Announcement = s.snakeCase({
  scope: s.text,
  member: s.text,
  limitMs: v.pipe(s.number, v.gtValue(0), v.maxValue(LIMIT_MAX_MS)),
})

interface Reply {
  readonly status: number
  readonly text: string
}

/**
 * Serves `POST /hold`. Patroni cannot tell routers that it stops, so its `before_stop` script does that with `matriarch router hold`. The server
 * answers once the router holds (pauses) the clients of its PgBouncer, so that they wait instead of getting errors.
 */
export function announcementServer(clusters: readonly AnnouncementReceiver[]): Server {
  const server = createServer({ requestTimeout: REQUEST_MS, headersTimeout: REQUEST_MS }, (request, response) => {
    reply(request, clusters).then(
      ({ status, text }) => response.writeHead(status, { 'content-type': 'text/plain' }).end(`${text}\n`),
      () => response.destroy(),
    )
  })
  server.maxConnections = CONNECTIONS_MAX
  return server
}

async function reply(request: IncomingMessage, clusters: readonly AnnouncementReceiver[]): Promise<Reply> {
  if (request.method !== 'POST' || request.url !== '/hold') return { status: 404, text: 'expected POST /hold' }
  const announcement = s.read(Announcement, parseJson(await bodyOf(request)))
  if (!announcement) return { status: 400, text: 'expected {"scope": "…", "member": "…", "limit_ms": 5000}' }
  const { scope, member, limitMs } = announcement
  const cluster = clusters.find((one) => one.scope === scope)
  if (cluster?.authorization && !isSame(request.headers.authorization ?? '', cluster.authorization))
    return { status: 401, text: 'not authenticated' }
  if (!cluster) return { status: 404, text: `no clients of ${scope} are led here` }
  const outcome = await cluster.announce(member, limitMs)
  return outcome === null
    ? { status: 200, text: `clients are not led to ${member}` }
    : { status: 200, text: HOLD_WORDS[outcome] }
}

const HOLD_WORDS: Readonly<Record<HoldOutcome, string>> = {
  held: 'clients wait',
  busy: 'clients wait, and some transactions have not ended',
  failed: 'clients do not wait',
}

async function bodyOf(request: IncomingMessage): Promise<string> {
  let text = ''
  for await (const chunk of request) {
    text += String(chunk)
    if (text.length > BODY_MAX) throw new Error('too long')
  }
  return text
}

function isSame(given: string, wanted: string): boolean {
  const [one, other] = [Buffer.from(given), Buffer.from(wanted)]
  return one.length === other.length && timingSafeEqual(one, other)
}
