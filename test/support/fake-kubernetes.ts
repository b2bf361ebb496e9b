import { writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'

/** The fault of one request, or `undefined` for none. With `lost` it is carried out, and the connection breaks before the answer. */
export type Fault =
  | 'lost'
  | {
      readonly status: number
      readonly headers?: Readonly<Record<string, string>>
      /** The request is still carried out. */
      readonly applies?: boolean
    }
  | undefined

interface Item {
  metadata: {
    name: string
    uid: string
    resourceVersion: string
    labels?: Record<string, string>
    annotations?: Record<string, string>
  }
  [key: string]: unknown
}

interface Watcher {
  readonly collection: string
  readonly selector: URLSearchParams
  readonly response: ServerResponse
}

/**
 * The part of the Kubernetes API that the DCS adapter uses: collections with one version counter, strategic merge, and
 * watches. Tests inject faults that a real server has only now and then.
 */
export class FakeKubernetes {
  /** Is called before each request is answered. */
  fault: (request: { readonly method: string; readonly path: string; readonly token: string }) => Fault = () =>
    undefined
  readonly requests: string[] = []
  readonly #collections = new Map<string, Map<string, Item>>()
  readonly #watchers = new Set<Watcher>()
  #server: Server | null = null
  #revision = 100

  async start(): Promise<void> {
    const server = createServer((request, response) => void this.#answer(request, response))
    this.#server = server
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  }

  close(): void {
    this.#server?.closeAllConnections()
    this.#server?.close()
  }

  get port(): number {
    const address = this.#server?.address() as AddressInfo | undefined
    return address?.port ?? 0
  }

  /** Writes a kubeconfig file for this server. @param port the port of a relay in front of it */
  kubeconfig(folder: string, token = 'secret', port = this.port): string {
    const path = join(folder, 'kubeconfig')
    const document = {
      'current-context': 'fake',
      clusters: [{ name: 'fake', cluster: { server: `http://127.0.0.1:${port}` } }],
      contexts: [{ name: 'fake', context: { cluster: 'fake', user: 'fake' } }],
      users: [{ name: 'fake', user: { token } }],
    }
    writeFileSync(path, JSON.stringify(document))
    return path
  }

  /** @param path of the object, such as `/api/v1/namespaces/default/configmaps/demo-leader` */
  annotations(path: string): Readonly<Record<string, string>> | null {
    return this.#find(path)?.metadata.annotations ?? null
  }

  object(path: string): Readonly<Item> | null {
    return this.#find(path) ?? null
  }

  /** Creates or changes an object, as another client would. */
  patch(path: string, change: Readonly<Record<string, unknown>>): void {
    const [collection, name] = split(path)
    const known = this.#find(path)
    if (known) this.#store(collection, merged(known, change) as Item, 'MODIFIED')
    else this.#create(collection, merged({ metadata: { name } }, change) as Item)
  }

  /** Ends all watches, as a real server does now and then. @param last an event that says why */
  endWatches(last?: object): void {
    for (const { response } of this.#watchers) response.end(last ? `${JSON.stringify(last)}\n` : undefined)
    this.#watchers.clear()
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    let text = ''
    for await (const chunk of request) text += String(chunk)
    const url = new URL(request.url ?? '', 'http://fake')
    const [method, path] = [request.method ?? '', url.pathname]
    this.requests.push(`${method} ${path}${url.searchParams.has('watch') ? ' watch' : ''}`)
    const fault = this.fault({ method, path, token: request.headers.authorization ?? '' })
    if (typeof fault === 'object') {
      if (fault.applies) this.#carryOut(method, path, url.searchParams, text === '' ? {} : (JSON.parse(text) as object))
      response.writeHead(fault.status, { 'content-type': 'application/json', ...fault.headers })
      response.end(JSON.stringify({ kind: 'Status', message: 'as the test wants it', code: fault.status }))
      return
    }
    if (url.searchParams.has('watch')) {
      this.#watch(path, url.searchParams, response)
      return
    }
    const [status, body] = this.#carryOut(
      method,
      path,
      url.searchParams,
      text === '' ? {} : (JSON.parse(text) as object),
    )
    if (fault === 'lost') {
      request.socket.destroy()
      return
    }
    response.writeHead(status, { 'content-type': 'application/json' })
    response.end(JSON.stringify(body))
  }

  #carryOut(method: string, path: string, query: URLSearchParams, body: object): readonly [number, object] {
    const isCollection = /\/namespaces\/[^/]+\/[a-z]+$/.test(path)
    if (isCollection && method === 'GET') {
      const items = [...(this.#collections.get(path)?.values() ?? [])].filter((item) => matches(item, query))
      return [200, { metadata: { resourceVersion: String(this.#revision) }, items }]
    }
    if (isCollection && method === 'DELETE') {
      const items = [...(this.#collections.get(path)?.values() ?? [])].filter((item) => matches(item, query))
      for (const item of items) this.#delete(path, item)
      return [200, {}]
    }
    if (isCollection) {
      const item = body as Item
      if (this.#find(`${path}/${item.metadata.name}`)) return status(409, 'AlreadyExists')
      return isTooLarge(item) ? TOO_LARGE : [201, this.#create(path, item)]
    }
    const known = this.#find(path)
    if (!known) return status(404, 'NotFound')
    if (method !== 'PATCH') return [200, known]
    const asked = (body as Partial<Item>).metadata?.resourceVersion
    if (asked !== undefined && asked !== known.metadata.resourceVersion) return status(409, 'Conflict')
    const next = merged(known, body) as Item
    if (isTooLarge(next)) return TOO_LARGE
    if (JSON.stringify(next) === JSON.stringify(known)) return [200, known]
    return [200, this.#store(split(path)[0], next, 'MODIFIED')]
  }

  #find(path: string): Item | undefined {
    const [collection, name] = split(path)
    return this.#collections.get(collection)?.get(name)
  }

  #create(collection: string, item: Item): Item {
    item.metadata.uid = `uid-${this.#revision}`
    return this.#store(collection, item, 'ADDED')
  }

  #store(collection: string, item: Item, type: 'ADDED' | 'MODIFIED'): Item {
    this.#revision += 1
    const next = { ...item, metadata: { ...item.metadata, resourceVersion: String(this.#revision) } }
    const items = this.#collections.get(collection) ?? new Map<string, Item>()
    this.#collections.set(collection, items.set(item.metadata.name, next))
    this.#tell(collection, type, next)
    return next
  }

  #delete(collection: string, item: Item): void {
    this.#revision += 1
    this.#collections.get(collection)?.delete(item.metadata.name)
    const last = { ...item, metadata: { ...item.metadata, resourceVersion: String(this.#revision) } }
    this.#tell(collection, 'DELETED', last)
  }

  #tell(collection: string, type: string, object: Item): void {
    for (const watcher of this.#watchers) {
      if (watcher.collection !== collection || !matches(object, watcher.selector)) continue
      watcher.response.write(`${JSON.stringify({ type, object })}\n`)
    }
  }

  #watch(collection: string, selector: URLSearchParams, response: ServerResponse): void {
    response.writeHead(200, { 'content-type': 'application/json' })
    response.flushHeaders()
    const since = Number(selector.get('resourceVersion'))
    for (const item of this.#collections.get(collection)?.values() ?? []) {
      const isNews = Number(item.metadata.resourceVersion) > since && matches(item, selector)
      if (isNews) response.write(`${JSON.stringify({ type: 'ADDED', object: item })}\n`)
    }
    const watcher = { collection, selector, response }
    this.#watchers.add(watcher)
    response.on('close', () => this.#watchers.delete(watcher))
  }
}

/** The size limit for all annotations of one object. */
const LARGEST = 262_144
const TOO_LARGE = status(422, `metadata.annotations: Too long: must have at most ${LARGEST} bytes`)

function isTooLarge({ metadata }: Item): boolean {
  return Object.entries(metadata.annotations ?? {}).reduce((sum, pair) => sum + pair.join('').length, 0) > LARGEST
}

function split(path: string): readonly [collection: string, name: string] {
  const at = path.lastIndexOf('/')
  return [path.slice(0, at), path.slice(at + 1)]
}

function matches({ metadata }: Item, query: URLSearchParams): boolean {
  const wanted = (query.get('labelSelector') ?? '').split(',').filter((one) => one !== '')
  return wanted.every((one) => {
    const [label = '', value] = one.split('=')
    return metadata.labels?.[label] === value
  })
}

function status(code: number, reason: string): readonly [number, object] {
  return [code, { kind: 'Status', status: 'Failure', reason, message: reason, code }]
}

/** Strategic merge as far as it matters here: maps merge, `null` removes, lists are replaced. */
function merged(before: unknown, change: unknown): unknown {
  if (!isMap(change)) return change
  const result: Record<string, unknown> = isMap(before) ? { ...before } : {}
  for (const [key, value] of Object.entries(change)) {
    if (value === null) delete result[key]
    else result[key] = merged(result[key], value)
  }
  return result
}

function isMap(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
