/*
 * The REST routes of the web dashboard. The page asks one member, which forwards the requests that concern another member.
 */
import { shownText } from '../access/shown.ts'
import { forCaller, type Handler, type ReadingCall, type ReadingHandler } from '../call.ts'
import { journal } from '../endpoints/journal-page.ts'
import { healthCheck } from '../endpoints/reading.ts'
import type { ApiRequest } from '../request.ts'
import { type ApiResponse, errorPage, jsonText, text, unsupportedMethod } from '../response.ts'
import { forwardRequest, memberUrls } from './forward.ts'
import { memberDocument } from './member.ts'

const JOURNAL_LIMIT_MS = 3_000
/** A restart is answered only when PostgreSQL is up again. */
const ACTION_LIMIT_MS = 60_000

/** Serves `GET /dashboard` and the requests of its page. Any other path below it is a health check, like every unknown path. */
export const dashboard: ReadingHandler = (request, call) => {
  switch (request.path) {
    case '/dashboard':
    case '/dashboard/':
      return page(call)
    case '/dashboard/state':
      // With `live=1` the answer is a stream of updates, and otherwise one document.
      return request.query.get('live') === '1' ? call.dashboard.viewers.answer(call) : clusterState(call)
    case '/dashboard/member':
      return memberDocument(call).then(async (document) =>
        jsonText(200, JSON.stringify(await forCaller(call, document))),
      )
    case '/dashboard/journal':
      return journalOf(request, call)
    case '/dashboard/history':
      return historyOf(request, call)
    default:
      return healthCheck(request, call)
  }
}

async function clusterState(call: ReadingCall): Promise<ApiResponse> {
  const document = await call.dashboard.document(call)
  return document === null ? text(503, 'this member has not read the DCS yet') : jsonText(200, document)
}

async function page(call: ReadingCall): Promise<ApiResponse> {
  const members = memberUrls(call).flatMap(({ apiUrl }) => (URL.canParse(apiUrl) ? [new URL(apiUrl).origin] : []))
  return pageAnswer(await call.page(), members)
}

/**
 * Serves the dashboard page. Its HTML has its own Content-Security-Policy, which allows only the page's inline script and style. The header adds the
 * addresses that the page may call, and forbids framing it.
 * @param body the page, compressed with gzip; `null`: it is not installed
 * @param members the origins that the page may call
 */
export function pageAnswer(body: Buffer | null, members: readonly string[]): ApiResponse {
  if (body === null) return text(503, 'the page is not installed')
  const policy = `connect-src 'self' ${[...new Set(members)].join(' ')}; frame-ancestors 'none'`
  return {
    status: 200,
    shape: 'dashboard',
    body,
    headers: [
      ['Content-Security-Policy', policy],
      ['Content-Encoding', 'gzip'],
      ['Cache-Control', 'no-store'],
      ['X-Content-Type-Options', 'nosniff'],
      ['Referrer-Policy', 'no-referrer'],
    ],
  }
}

/** Passes on one member's journal. The browser builds the incidents from it. */
async function journalOf(request: ApiRequest, call: ReadingCall): Promise<ApiResponse> {
  const member = request.query.get('member')
  if (member === undefined || member === call.status.name) return journal(request, call)
  const query = ['since', 'before', 'limit'].flatMap((key) => {
    const value = request.query.get(key)
    return value !== undefined && /^\d{1,16}$/.test(value) ? [`${key}=${value}`] : []
  })
  const asked = { method: 'GET', endpoint: `journal?${query.join('&')}`, needsCredentials: true } as const
  const answer = await forwardRequest(call, member, asked, JOURNAL_LIMIT_MS)
  return answer.status !== 200 || (await call.caller.mayWrite())
    ? answer
    : jsonText(200, shownText(String(answer.body)))
}

/** The WAL rate and the replication lag that one member has measured. */
async function historyOf({ query }: ApiRequest, call: ReadingCall): Promise<ApiResponse> {
  const [member = call.status.name, since = '0'] = [query.get('member'), query.get('since')]
  if (!/^\d{1,16}$/.test(since)) return text(400, 'since: expected milliseconds since 1970')
  if (member !== call.status.name)
    return forwardRequest(
      call,
      member,
      { method: 'GET', endpoint: `dashboard/history?since=${since}` },
      JOURNAL_LIMIT_MS,
    )
  return jsonText(200, JSON.stringify({ name: member, samples: call.control.insight.walHistory(Number(since)) }))
}

/** These are the only actions that one member forwards to another. */
const ACTIONS: Readonly<Record<string, { readonly method: 'POST' | 'DELETE'; readonly endpoint: string }>> = {
  restart: { method: 'POST', endpoint: 'restart' },
  'cancel-restart': { method: 'DELETE', endpoint: 'restart' },
  reinitialize: { method: 'POST', endpoint: 'reinitialize' },
  reload: { method: 'POST', endpoint: 'reload' },
}

/** `POST /dashboard?member=…&action=…` forwards an action, which the target receives like any request from a member. */
export const dashboardAction: Handler = async (request, call) => {
  const [member, action] = [request.query.get('member') ?? '', request.query.get('action') ?? '']
  const route = Object.hasOwn(ACTIONS, action) ? ACTIONS[action] : undefined
  if (request.path !== '/dashboard') return unsupportedMethod(request.method)
  if (!route) return errorPage(400)
  if (request.body.kind === 'too-large') return errorPage(413)
  const body = request.body.kind === 'bytes' ? { body: Buffer.from(request.body.bytes).toString('utf8') } : {}
  return forwardRequest(call, member, { ...route, ...body }, ACTION_LIMIT_MS)
}
