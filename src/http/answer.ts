export interface Answer {
  readonly kind: 'answer'
  readonly status: number
  readonly body: string
  /** The connection can carry another request, because the server keeps it open and has sent nothing but this answer. */
  readonly isReusable: boolean
}

export type Parsed = Answer | { readonly kind: 'incomplete' } | { readonly kind: 'malformed' }

const INCOMPLETE = { kind: 'incomplete' } as const
const MALFORMED = { kind: 'malformed' } as const

/**
 * Reads the HTTP/1 answer to a POST (RFC 9112, section 6.3).
 * @param text all that has arrived, one character for each byte
 * @param isEnd the server has closed the connection
 */
export function parseAnswer(text: string, isEnd: boolean): Parsed {
  let [start, headEnd] = [0, text.indexOf('\r\n\r\n')]
  // Interim answers (1xx) are skipped.
  while (headEnd >= 0 && /^http\/1\.[01] 1\d\d[ \r]/i.test(text.slice(start, start + 13))) {
    start = headEnd + 4
    headEnd = text.indexOf('\r\n\r\n', start)
  }
  if (headEnd < 0) return INCOMPLETE
  const head = text.slice(start, headEnd + 2).toLowerCase()
  if (!/^http\/1\.[01] [1-5]\d\d[ \r]/.test(head)) return MALFORMED
  const [status, rest] = [Number(head.slice(9, 12)), text.slice(headEnd + 4)]
  const isKept = !isEnd && head[7] === '1' && !field(head, '\nconnection:')?.includes('close')
  const answer = (body: string, end: number): Answer => ({
    kind: 'answer',
    status,
    body: /[\x80-\xff]/.test(body) ? Buffer.from(body, 'latin1').toString() : body,
    isReusable: isKept && end === rest.length,
  })
  if (status === 204 || status === 304) return answer('', 0)
  const [encoding, length] = [field(head, '\ntransfer-encoding:'), field(head, '\ncontent-length:')]
  if (encoding !== null) return encoding === 'chunked' && length === null ? unchunk(rest, answer) : MALFORMED
  if (length === null) return isEnd ? answer(rest, rest.length) : INCOMPLETE
  if (!/^\d+$/.test(length)) return MALFORMED
  return rest.length < Number(length) ? INCOMPLETE : answer(rest.slice(0, Number(length)), Number(length))
}

/** The values of a repeated field are joined, so that two Content-Length fields make the answer malformed. */
function field(head: string, name: string): string | null {
  const values: string[] = []
  for (let at = head.indexOf(name); at >= 0; ) {
    const end = head.indexOf('\r', at)
    values.push(head.slice(at + name.length, end).trim())
    at = head.indexOf(name, end)
  }
  return values.length === 0 ? null : values.join(', ')
}

function unchunk(text: string, answer: (body: string, end: number) => Answer): Parsed {
  let [body, at] = ['', 0]
  for (;;) {
    const lineEnd = text.indexOf('\r\n', at)
    if (lineEnd < 0) return INCOMPLETE
    const size = Number.parseInt(/^[\da-f]+(?=;|$)/i.exec(text.slice(at, lineEnd))?.[0] ?? '', 16)
    if (Number.isNaN(size)) return MALFORMED
    if (size === 0) {
      const trailersEnd = text.indexOf('\r\n\r\n', lineEnd)
      return trailersEnd < 0 ? INCOMPLETE : answer(body, trailersEnd + 4)
    }
    at = lineEnd + size + 4
    if (at > text.length) return INCOMPLETE
    if (!text.startsWith('\r\n', at - 2)) return MALFORMED
    body += text.slice(lineEnd + 2, at - 2)
  }
}
