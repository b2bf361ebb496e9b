import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { dirname, join } from 'node:path'
import { errorText } from '../cluster/text/error-text.ts'

export interface LocalService {
  /** With 0 the system chooses a free port. */
  readonly port: number
  /** Returns the file name of the compressed page for this URL path. The file lies beside the program. With `null`, `answer` handles the path. */
  readonly pageAt: (path: string) => string | null
  /**
   * This is called once, when the server listens.
   * @param url ends with a slash
   */
  readonly opened: (url: string) => void
  readonly answer: (request: LocalRequest) => Promise<LocalAnswer>
}

/** A request from the page. */
export interface LocalRequest {
  readonly method: string
  /** The decoded path, without a leading slash. */
  readonly path: string
  /** The query with its question mark, or an empty string. */
  readonly query: string
  readonly body: string
}

export interface LocalAnswer {
  readonly status: number
  readonly body: string
}

const BODY_BYTES_MAX = 64 * 1024
const HEADERS = {
  'Cache-Control': 'no-store',
  'X-Content-Type-Options': 'nosniff',
  'Referrer-Policy': 'no-referrer',
}

/**
 * Serves a web page and its requests to browsers on this machine, until `signal` aborts. Other users of the machine can reach the port too, and the
 * requests are carried out with the password of the user who started the server. So the URL has a secret part, and a request without it gets nothing.
 * @throws {Error} when the port cannot be used
 */
export async function serveLocally(service: LocalService, signal: AbortSignal): Promise<void> {
  const { port, opened } = service
  const secret = `/${randomBytes(16).toString('hex')}/`
  const server = createServer((request, response) => {
    respond(request, response, secret, service).catch((error: unknown) => {
      response.writeHead(500, { ...HEADERS, 'Content-Type': 'text/plain;charset=utf-8' }).end(errorText(error))
    })
  })
  const boundPort = await new Promise<number>((resolve, reject) => {
    server.once('error', (error) => reject(new Error(`Can not listen on port ${port}: ${error.message}`)))
    server.listen(port, '127.0.0.1', () => {
      const address = server.address()
      resolve(typeof address === 'object' && address ? address.port : port)
    })
  })
  opened(`http://127.0.0.1:${boundPort}${secret}`)
  await new Promise<void>((resolve) => {
    server.once('close', resolve)
    const end = (): void => {
      server.close()
      server.closeAllConnections()
    }
    if (signal.aborted) end()
    else signal.addEventListener('abort', end, { once: true })
  })
}

async function respond(
  request: IncomingMessage,
  response: ServerResponse,
  secret: string,
  { pageAt, answer }: LocalService,
): Promise<void> {
  const { method = '', url = '', headers } = request
  // The check of the Host header stops DNS rebinding. As a second defence, a page of another website does not know the secret part of the URL.
  if (!url.startsWith(secret) || !/^(127\.0\.0\.1|localhost)(:\d+)?$/.test(headers.host ?? '')) {
    response.writeHead(404, HEADERS).end()
    return
  }
  const { pathname, search } = new URL(url, 'http://localhost')
  const path = pathname.slice(secret.length)
  const file = pageAt(path)
  if (file !== null) {
    const page = await readFile(join(dirname(process.argv[1] ?? ''), file))
    const more = { 'Content-Type': 'text/html;charset=utf-8', 'Content-Encoding': 'gzip' }
    const policy = { 'Content-Security-Policy': "connect-src 'self'; frame-ancestors 'none'" }
    response.writeHead(200, { ...HEADERS, ...more, ...policy }).end(page)
    return
  }
  if (
    // A browser lets another origin send a custom header only after a preflight request, which this server never
    // grants.
    headers['x-matriarch'] === undefined ||
    (headers.origin !== undefined && headers.origin !== `http://${headers.host}`)
  ) {
    response.writeHead(403, HEADERS).end('only the page may ask for this')
    return
  }
  const { status, body } = await answer({
    method,
    path: decodeURIComponent(path),
    query: search,
    body: await bodyOf(request),
  })
  response.writeHead(status, { ...HEADERS, 'Content-Type': 'text/plain;charset=utf-8' }).end(body)
}

async function bodyOf(request: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    size += chunk.length
    if (size > BODY_BYTES_MAX) throw new Error('the request is too large')
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString('utf8')
}
