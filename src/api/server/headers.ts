import { validateHeaderName, validateHeaderValue } from 'node:http'
import type { RestapiConfig } from '../../config/types.ts'
import type { Log } from '../../ports/log.ts'
import type { ApiResponse } from '../response.ts'

/** The configuration adds these headers to answers. */
export interface HeaderSettings {
  readonly server: string
  /** These are appended, and replace no standard header. */
  readonly extra: readonly string[]
}

/** @param version the version that this member reports; it follows "Patroni/", which load balancers and scanners know */
export function headerSettings(config: RestapiConfig, version: string, log: Log): HeaderSettings {
  const servers = { original: `node/${process.versions.node}`, minimal: `Patroni/${version}`, productonly: 'Patroni' }
  const extra = { ...config.httpExtraHeaders, ...(config.certfile ? config.httpsExtraHeaders : {}) }
  return {
    server: servers[config.serverTokens],
    extra: Object.entries(extra).flatMap(([name, value]) => (isHeader(name, value, log) ? [name, value] : [])),
  }
}

/** An invalid header is left out, so that it does not make every answer fail. */
function isHeader(name: string, value: string, log: Log): boolean {
  try {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    return true
  } catch {
    log.error(
      `Header "${name}" of the restapi section can not be sent: its name or value has a character that HTTP forbids`,
    )
    return false
  }
}

const CONTENT_TYPES = {
  text: 'text/html',
  json: 'application/json',
  metrics: 'text/plain',
  yaml: 'application/yaml',
  'error page': 'text/html;charset=utf-8',
  dashboard: 'text/html;charset=utf-8',
  lines: 'application/x-ndjson',
} as const

/** Returns names and values alternately, in the order of spec rest-api.md 2.4. */
export function headerList(response: ApiResponse, settings: HeaderSettings, date: string): string[] {
  if (response.shape === 'bare') return ['Content-Length', '0']
  const list = ['Server', settings.server, 'Date', date]
  const isErrorPage = response.shape === 'error page'
  if (isErrorPage) list.push('Connection', 'close')
  for (const [name, value] of response.headers ?? []) list.push(name, value)
  // Texts are sent as text/html for compatibility. One that contains markup may echo a client's input, so it goes as text/plain.
  if (response.shape === 'text' && response.body.includes('<'))
    list.push('Content-Type', 'text/plain', 'X-Content-Type-Options', 'nosniff')
  else list.push('Content-Type', CONTENT_TYPES[response.shape])
  if (!isErrorPage) list.push(...settings.extra)
  if (!response.stream) list.push('Content-Length', String(Buffer.byteLength(response.body)))
  return list
}

let dateText = ''
let dateSecond = -1

/** The Date header is cached for each second. */
export function dateHeader(wallMs: number): string {
  const second = Math.floor(wallMs / 1000)
  if (second !== dateSecond) {
    dateSecond = second
    dateText = new Date(wallMs).toUTCString()
  }
  return dateText
}
