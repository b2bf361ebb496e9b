import { isObject, type Json, parseJson } from '../cluster/text/json.ts'
import type { HttpRequest } from '../http/client.ts'
import {
  type Gateway as HttpGateway,
  type Meaning,
  type Request as Sent,
  type StreamAttempt,
  usualMeaning,
} from '../http/gateway.ts'
import type { Budget } from '../ports/clock.ts'
import type { RetryPolicy } from '../ports/dcs.ts'

export interface Request {
  readonly method: HttpRequest['method']
  readonly path: string
  readonly query?: Readonly<Record<string, string>>
  readonly body?: Json
  /** Asks only for metadata, of single objects or of a list. */
  readonly metadata?: 'PartialObjectMetadata' | 'PartialObjectMetadataList'
}

export type Answer =
  | {
      readonly kind: 'answer'
      readonly status: number
      readonly document: Json | undefined
      readonly mayHaveApplied: boolean
    }
  | { readonly kind: 'unreachable'; readonly reason: string; readonly mayHaveApplied: boolean }

/** Adds the content types and JSON of the Kubernetes API to the retry loop that all HTTP-based DCS adapters share. */
export class Gateway {
  readonly #http: HttpGateway

  constructor(http: HttpGateway) {
    this.#http = http
  }

  async call(request: Request, budget: Budget, effort: RetryPolicy): Promise<Answer> {
    const answer = await this.#http.call(toHttpRequest(request), budget, effort)
    if (answer.kind === 'unreachable') return answer
    const { status, body, mayHaveApplied } = answer
    return { kind: 'answer', status, document: parseJson(body), mayHaveApplied }
  }

  stream(request: Request, signal: AbortSignal): Promise<StreamAttempt> {
    return this.#http.stream(toHttpRequest(request), signal)
  }
}

/**
 * Classifies an answer for the retry loop: `settled` is final, `not-now` was not carried out, and `unclear` may have been. A 401 is retried, because
 * the token may have been replaced a moment ago. So is any answer with a Retry-After header, whatever its status.
 */
export function classifyKubernetesAnswer(
  answer: Parameters<typeof usualMeaning>[0] & { readonly headers: Readonly<Record<string, string | undefined>> },
  retriable: readonly number[],
): Meaning {
  if (answer.status === 401) return 'not-now'
  const usual = usualMeaning(answer)
  if (usual !== 'settled') return usual
  return retriable.includes(answer.status) || answer.headers['retry-after'] !== undefined ? 'unclear' : 'settled'
}

/** Returns the human-readable message of an API error. */
export function messageOf(document: Json | undefined): string {
  const message = isObject(document) ? document['message'] : undefined
  return typeof message === 'string' ? message.slice(0, 300) : ''
}

function toHttpRequest({ method, path, query, body, metadata }: Request): Sent {
  const accept =
    metadata === undefined ? 'application/json' : `application/json;as=${metadata};g=meta.k8s.io;v=v1,application/json`
  const type = method === 'PATCH' ? 'application/strategic-merge-patch+json' : 'application/json'
  return {
    method,
    path,
    ...(query ? { query } : {}),
    headers: { accept, ...(body === undefined ? {} : { 'content-type': type }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  }
}
