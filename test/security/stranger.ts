import { connect, type Socket } from 'node:net'
import { sleep } from '../harness/wait.ts'
import type { Rng } from '../simulation/engine/random.ts'

export interface Targets {
  /** REST servers of the members, on 127.0.0.1. */
  readonly ports: readonly number[]
}

interface Attack {
  readonly name: string
  /** Runs until `signal` aborts, or ends sooner by itself. */
  readonly run: (port: number, rng: Rng, signal: AbortSignal, tell: (breach: string) => void) => Promise<void>
}

/**
 * The attacker's source address. It differs from that of the simulated load balancers, because a server may tell clients apart by their addresses.
 */
const OWN_ADDRESS = '127.0.0.66'

const READS = ['/', '/patroni', '/cluster', '/history', '/config', '/metrics', '/openapi.yaml', '/journal', '/liveness']
const ORDERS: readonly (readonly [string, string, string])[] = [
  ['POST', '/restart', '{}'],
  ['POST', '/reinitialize', '{"force":true}'],
  ['POST', '/switchover', '{"leader":"n1","candidate":"n2"}'],
  ['POST', '/failover', '{"candidate":"n2"}'],
  ['PATCH', '/config', '{"pause":true}'],
  ['PUT', '/config', '{"ttl":5}'],
  ['POST', '/reload', ''],
  ['DELETE', '/switchover', ''],
  ['POST', '/sigterm', ''],
]

const ATTACKS: readonly Attack[] = [
  {
    name: 'asks a thousand things at once and reads nothing',
    run: async (port, rng, signal) => {
      const request = `GET ${rng.pick(READS)} HTTP/1.1\r\nHost: x\r\n\r\n`
      await hold(port, 4, request.repeat(2000), signal, { reads: false })
    },
  },
  {
    name: 'opens connections and says nothing',
    run: (port, rng, signal) => hold(port, rng.int(100, 600), '', signal, { reads: true }),
  },
  {
    name: 'begins requests and never ends them',
    run: (port, rng, signal) =>
      hold(port, 50, `POST /config HTTP/1.1\r\nHost: x\r\nX: ${'y'.repeat(rng.int(1, 15_000))}`, signal, {
        reads: true,
      }),
  },
  {
    name: 'sends deep and long bodies',
    run: async (port, rng, signal) => {
      const body = rng.pick(['[', '{"a":', '"\\', ' ', '1e']).repeat(rng.int(1000, 100_000))
      const [method, path] = rng.pick(ORDERS)
      await hold(port, 4, requestOf(method, path, body), signal, { reads: true })
    },
  },
  {
    name: 'gives orders without a password',
    run: async (port, rng, _, tell) => {
      const [method, path, body] = rng.pick(ORDERS)
      const form = rng.pick([path, `/${path}`, `${path}?x=1`, `${path}/`, path.toUpperCase(), `http://x${path}`])
      const answer = await converse(port, requestOf(method, form, body, rng.pick(FALSE_PROOFS)))
      if (/^HTTP\/1\.[01] 2/.test(answer)) tell(`${method} ${form} was obeyed without a password`)
    },
  },
  {
    name: 'has its own markup sent back',
    run: async (port, rng, _, tell) => {
      const markup = '<script>alert(1)</script>'
      const path = `${rng.pick([...READS, '/replica', '/nothing'])}?${rng.pick(['since', 'lag', 'x'])}=${markup}`
      const answer = await converse(port, `GET ${path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`)
      if (/^content-type: *text\/html/im.test(answer) && answer.includes(markup))
        tell(`GET ${path} answers with markup`)
    },
  },
  {
    name: 'sends spoilt requests',
    run: async (port, rng) => {
      const [method, path, body] = rng.pick(ORDERS)
      await converse(port, spoilt(requestOf(method, path, body), rng))
    },
  },
]

const FALSE_PROOFS = [
  '',
  'Authorization: Basic\r\n',
  'Authorization: Basic Og==\r\n',
  `Authorization: Basic ${Buffer.from('admin:').toString('base64')}\r\n`,
  'Authorization: Bearer null\r\n',
]

/** The longest duration of one attack, so that each gets its turn. */
const TURN_MS = 4000

/** Runs three random attacks at a time against the members' REST servers, until `signal` aborts. */
export async function attackNetwork(
  { ports }: Targets,
  rng: Rng,
  signal: AbortSignal,
  tell: (breach: string) => void,
): Promise<void> {
  const one = async (own: Rng): Promise<void> => {
    while (!signal.aborted) {
      const turn = AbortSignal.any([signal, AbortSignal.timeout(own.int(100, TURN_MS))])
      await own.pick(ATTACKS).run(own.pick(ports), own, turn, tell)
      await sleep(own.int(1, 50))
    }
  }
  await Promise.all(['a', 'b', 'c'].map((name) => one(rng.fork(name))))
}

function requestOf(method: string, path: string, body: string, headers = ''): string {
  return `${method} ${path} HTTP/1.1\r\nHost: x\r\n${headers}Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`
}

/** Changes, doubles, drops and swaps single bytes. */
function spoilt(text: string, rng: Rng): string {
  const bytes = [...Buffer.from(text)]
  for (let i = rng.int(1, 8); i > 0; i -= 1) bytes.splice(rng.int(0, bytes.length - 1), rng.int(0, 2), rng.int(0, 255))
  return Buffer.from(bytes).toString('latin1')
}

/** Keeps so many connections open until `signal` aborts, each with `text` sent on it. */
async function hold(
  port: number,
  count: number,
  text: string,
  signal: AbortSignal,
  { reads }: { readonly reads: boolean },
): Promise<void> {
  const sockets = Array.from({ length: count }, () => open(port, text))
  for (const socket of sockets) if (reads) socket.resume()
  while (!signal.aborted && sockets.some((socket) => !socket.destroyed)) await sleep(20)
  for (const socket of sockets) socket.destroy()
}

/** @returns the beginning of what came back */
function converse(port: number, text: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = open(port, text)
    let answer = ''
    socket.setTimeout(2000, () => socket.destroy())
    socket.on('data', (data) => {
      answer += data.toString('latin1')
      if (answer.length > 100_000) socket.destroy()
    })
    socket.on('close', () => resolve(answer))
  })
}

function open(port: number, text: string): Socket {
  const socket = connect({ host: '127.0.0.1', port, localAddress: OWN_ADDRESS })
  // A refused or dropped connection is the expected outcome.
  socket.on('error', () => socket.destroy())
  socket.on('connect', () => socket.write(text, 'latin1'))
  return socket
}
