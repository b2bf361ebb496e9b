import { HttpRelay, type Upstream } from '../../test/harness/http-relay.ts'
import { TcpRelay } from '../../test/harness/tcp-relay.ts'

/** A relay between one member and its DCS that counts the member's requests. */
export interface RequestCounter {
  readonly port: number
  readonly counts: Map<string, number>
  close(): void
}

export async function countHttp(upstream: Upstream): Promise<RequestCounter> {
  const counts = new Map<string, number>()
  const relay = await HttpRelay.start(upstream)
  relay.lieAbout = (method, url) => {
    count(counts, `${method} ${nameOf(url)}`)
    return null
  }
  return { port: relay.port, counts, close: () => relay.close() }
}

export async function countZooKeeper(port: number): Promise<RequestCounter> {
  const counts = new Map<string, number>()
  const relay = new TcpRelay({ host: '127.0.0.1', port: 0 }, { host: '127.0.0.1', port })
  relay.onClient = () => {
    const frames = new Frames((frame, at) => count(counts, at === 0 ? 'connect' : operationOf(frame)))
    return (chunk) => frames.read(chunk)
  }
  await relay.open()
  return { port: relay.port, counts, close: () => relay.close() }
}

function count(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1)
}

/** Names a request without the parts that differ from one request to the next. */
function nameOf(url: string): string {
  const { pathname, searchParams } = new URL(url, 'http://store')
  const isWait = ['watch', 'wait', 'index'].some((name) => searchParams.has(name))
  return `${pathname.replace(/[0-9a-f]{8}-[0-9a-f-]{27}/g, 'ID')}${isWait ? ' (wait)' : ''}`
}

/** Splits ZooKeeper's stream into messages. Each has a four-byte length, followed by that many bytes. */
class Frames {
  readonly #tell: (frame: Buffer, at: number) => void
  #rest = Buffer.alloc(0)
  #count = 0

  constructor(tell: (frame: Buffer, at: number) => void) {
    this.#tell = tell
  }

  read(chunk: Buffer): void {
    this.#rest = Buffer.concat([this.#rest, chunk])
    while (this.#rest.length >= 4 && this.#rest.length >= 4 + this.#rest.readInt32BE(0)) {
      const end = 4 + this.#rest.readInt32BE(0)
      this.#tell(this.#rest.subarray(4, end), this.#count)
      this.#count += 1
      this.#rest = this.#rest.subarray(end)
    }
  }
}

const OPERATIONS: Readonly<Record<number, string>> = {
  1: 'create',
  2: 'delete',
  3: 'exists',
  4: 'getData',
  5: 'setData',
  8: 'getChildren',
  9: 'sync',
  11: 'ping',
  12: 'getChildren',
  14: 'multi',
  100: 'auth',
  101: 'setWatches',
  106: 'addWatch',
}

function operationOf(frame: Buffer): string {
  const type = frame.readInt32BE(4)
  return OPERATIONS[type] ?? `operation ${type}`
}
