import { isObject, type JsonObject, parseJson } from '../cluster/text/json.ts'
import type { Call, Handler } from './call.ts'
import type { RequestBody } from './request.ts'
import { type ApiResponse, errorPage } from './response.ts'

export type BodyMode = 'required' | 'optional'

export type ParsedBody =
  | { readonly kind: 'object'; readonly object: JsonObject }
  /** The client gets an error page with this status. */
  | { readonly kind: 'bad'; readonly status: 400 | 411 | 413; readonly because: string }

/** A handler that gets the body as a JSON object. Any other body is logged, and answered with an error page. */
export function withBody(
  mode: BodyMode,
  handler: (body: JsonObject, call: Call) => ApiResponse | Promise<ApiResponse>,
): Handler {
  return (request, call) => {
    const body = parseBody(request.body, mode)
    if (body.kind === 'object') return handler(body.object, call)
    call.log.info(`Bad request: ${body.because}`)
    return errorPage(body.status)
  }
}

/** Parses a body into a JSON object, by the rules of spec rest-api.md 2.5. A missing optional body counts as an empty object. */
export function parseBody(body: RequestBody, mode: BodyMode): ParsedBody {
  switch (body.kind) {
    case 'none':
      return mode === 'optional' ? EMPTY : bad(411, 'no Content-Length')
    case 'too-large':
      return bad(413, 'the body is too large')
    case 'bytes':
      return parseBytes(body.bytes, mode)
  }
}

const EMPTY: ParsedBody = { kind: 'object', object: {} }

function parseBytes(bytes: Uint8Array, mode: BodyMode): ParsedBody {
  if (bytes.length === 0) return mode === 'optional' ? EMPTY : bad(400, 'the body is empty')
  const text = decodeUtf8(bytes)
  if (text === undefined) return bad(400, 'the body is not UTF-8')
  const parsed = parseJson(text)
  if (parsed === undefined) return bad(400, 'the body is not JSON, or nested too deep')
  if (!isObject(parsed)) return bad(400, 'the body is not a JSON object')
  if (mode === 'required' && Object.keys(parsed).length === 0) return bad(400, 'the object in the body is empty')
  return { kind: 'object', object: parsed }
}

/** A byte-order mark is not stripped, so a body that begins with one is refused as invalid JSON. */
const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

function decodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return UTF8.decode(bytes)
  } catch {
    return undefined
  }
}

function bad(status: 400 | 411 | 413, because: string): ParsedBody {
  return { kind: 'bad', status, because }
}
