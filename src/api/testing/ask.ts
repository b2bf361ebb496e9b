import type { JsonObject } from '../../cluster/text/json.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { Call } from '../call.ts'
import { Dashboard } from '../dashboard/survey.ts'
import { Observations } from '../monitoring/observations.ts'
import { StatusText } from '../monitoring/status-text.ts'
import { NO_BODY, parseTarget } from '../request.ts'
import { type ApiResponse, unsupportedMethod } from '../response.ts'
import { findRoute } from '../routes.ts'
import { ManualClock } from './clocks.ts'
import { type FakeAgent, fakeAgent, keptLog } from './fake-agent.ts'

export interface Asking {
  readonly agent?: FakeAgent
  readonly clock?: ManualClock
  readonly status?: MemberStatus
  readonly log?: ReturnType<typeof keptLog>
  readonly signal?: AbortSignal
  readonly openApi?: string
  readonly page?: string
  readonly access?: Call['access']
  readonly caller?: Partial<Call['caller']>
  readonly dashboard?: Dashboard
}

export const TRUSTED: Call['caller'] = {
  address: '192.0.2.9',
  mayWrite: async () => true,
  isStranger: async () => false,
  mayRunPrograms: async () => true,
}

export type TextAnswer = ApiResponse & { readonly body: string }

/** Sends a request through the table of routes to its handler, with no socket and no access control between. */
export async function ask(line: string, body?: JsonObject | string, asking: Asking = {}): Promise<TextAnswer> {
  const [method = '', url = ''] = line.split(' ')
  const target = parseTarget(url)
  const route = findRoute(method, target.segment)
  if (!route) return asText(unsupportedMethod(method))
  const agent = asking.agent ?? fakeAgent(asking.status)
  const clock = asking.clock ?? new ManualClock()
  const call: Call = {
    control: agent,
    caller: { ...TRUSTED, ...asking.caller },
    clock,
    log: asking.log ?? keptLog(),
    observations: new Observations(agent, clock),
    statusText: new StatusText(),
    status: agent.status(),
    signal: asking.signal ?? new AbortController().signal,
    dashboard: asking.dashboard ?? new Dashboard(),
    access: asking.access ?? 'open',
    page: async () => (asking.page === undefined ? null : Buffer.from(asking.page)),
    openApi: async () => (asking.openApi === undefined ? null : Buffer.from(asking.openApi)),
  }
  const bytes = body === undefined ? null : Buffer.from(typeof body === 'string' ? body : JSON.stringify(body))
  return asText(await route.handler({ method, ...target, body: bytes ? { kind: 'bytes', bytes } : NO_BODY }, call))
}

function asText(answer: ApiResponse): TextAnswer {
  return { ...answer, body: String(answer.body) }
}

/** Prints an answer as its status code followed by its body, such as `200 restarted successfully`. */
export function shown({ status, body }: TextAnswer): string {
  return body === '' ? String(status) : `${status} ${body}`
}
