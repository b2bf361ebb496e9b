import { STATUS_CODES } from 'node:http'
import type { ApiResponse } from '../response.ts'
import { type HeaderSettings, headerList } from './headers.ts'

/** Serializes an answer as HTTP/1.1 text, for a caller that writes to the socket itself instead of through `node:http`. */
export function printAnswer(
  answer: ApiResponse,
  settings: HeaderSettings,
  date: string,
  extraHeaders: readonly string[] = [],
): string {
  const list = headerList(answer, settings, date)
  const lines = list.flatMap((name, i) => (i % 2 === 0 ? [`${name}: ${list[i + 1]}`] : []))
  const reason = answer.reason ?? STATUS_CODES[answer.status] ?? ''
  return `HTTP/1.1 ${answer.status} ${reason}\r\n${[...lines, ...extraHeaders].join('\r\n')}\r\n\r\n${String(answer.body)}`
}
