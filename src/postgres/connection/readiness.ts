import { Socket } from 'node:net'
import { connect } from 'node:tls'
import { type SessionTarget, sessionOptions } from '../../cluster/connections/session-settings.ts'
import { type InstanceState, isStarting } from '../../cluster/instance.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { PostmasterFile } from '../processes/postmaster-file.ts'

/** These correspond to the exit codes 0, 1 and 2 of pg_isready. */
export type Readiness = 'accepting' | 'rejecting' | 'no-response'

/**
 * The statuses in `postmaster.pid` of a server that accepts no connections yet. During a restart after the crash of a backend the status stays
 * `ready`.
 */
const NOT_READY_STATUSES: readonly string[] = ['starting', 'standby']

/** Whether postmaster.pid shows that the server accepts no connections yet. */
export function isNotAcceptingYet(file: PostmasterFile | null, state: InstanceState): boolean {
  // A starting postmaster writes postmaster.pid before it listens. Without that file, a connection could at best reach a server that is still
  // starting.
  if (!file) return isStarting(state)
  // The postmaster writes its status only some moments after it has created its sockets.
  return file.status === '' || NOT_READY_STATUSES.includes(file.status)
}

/** `cannot_connect_now`: starting, shutting down, recovering. */
const CANNOT_CONNECT_NOW = '57P03'

/**
 * Asks a server whether it accepts connections, as pg_isready does: opens a connection and looks at the first answer,
 * without logging in. Every answer but "cannot connect now" means that it does, a refusal of this user included.
 * @param address `host` is a name, an address or a socket directory. With `prefersTls`, a server that has only `hostssl` rules logs no FATAL for the question
 */
export function askReadiness(
  address: { readonly host: string; readonly port: string; readonly prefersTls?: true },
  user: string,
  database: string,
  budget: Budget,
  clock: Clock,
  target: SessionTarget = { major: 0, isSuperuser: false },
): Promise<Readiness> {
  return new Promise((resolve) => {
    const socket = new Socket()
    const { signal, done } = clock.deadline(budget.deadline, budget.signal)
    let answer = Buffer.alloc(0)
    const decide = (readiness: Readiness): void => {
      done()
      socket.destroy()
      resolve(readiness)
    }
    signal.addEventListener('abort', () => decide('no-response'), { once: true })
    socket.on('error', () => decide('no-response'))
    socket.on('close', () => decide('no-response'))
    const ask = (stream: Socket): void => {
      stream.on('data', (chunk: Buffer) => {
        answer = Buffer.concat([answer, chunk])
        const readiness = readFirstMessage(answer)
        if (readiness !== null) decide(readiness)
      })
      stream.write(startupMessage(user, database, sessionOptions(target)))
    }
    const negotiate = (): void => {
      socket.write(SSL_REQUEST)
      socket.once('data', (reply: Buffer) => {
        // PostgreSQL answers the request for TLS with `S` (yes), `N` (no, so the question is sent in plain text) or `E` (an error).
        const kind = reply.toString('latin1', 0, 1)
        if (kind === 'N') return ask(socket)
        if (kind !== 'S') return decide(kind === 'E' ? 'accepting' : 'no-response')
        // No secret is sent, so the certificate does not matter. A server that refuses the handshake has responded.

        const secure = connect({ socket, rejectUnauthorized: false }, () => ask(secure))
        secure.on('error', () => decide('accepting')).on('close', () => decide('accepting'))
      })
    }
    socket.on('connect', address.prefersTls ? negotiate : () => ask(socket))
    if (signal.aborted) decide('no-response')
    else if (address.host.startsWith('/')) socket.connect(`${address.host}/.s.PGSQL.${address.port}`)
    else socket.connect(Number(address.port), address.host)
  })
}

const SSL_REQUEST = Buffer.from([0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f])

/**
 * The message carries `options`, which can turn login triggers off. Where pg_hba.conf asks for no password, PostgreSQL would otherwise run those
 * triggers before it answers.
 */
function startupMessage(user: string, database: string, options: string): Buffer {
  const parameters = Buffer.from(
    `user\0${user}\0database\0${database}\0application_name\0Patroni readiness\0options\0${options}\0\0`,
  )
  const head = Buffer.alloc(8)
  head.writeInt32BE(head.length + parameters.length, 0)
  head.writeInt32BE(196608, 4) // protocol 3.0
  return Buffer.concat([head, parameters])
}

/**
 * Judges the server's first message, which is `R` (it asks for authentication) or `E` (an error, whose field `C` has the SQLSTATE).
 * @returns `null` while the message is not complete
 */
export function readFirstMessage(bytes: Buffer): Readiness | null {
  if (bytes.length < 5) return null
  const kind = String.fromCharCode(bytes[0] as number)
  if (kind === 'R') return 'accepting'
  if (kind !== 'E') return 'no-response' // Not a PostgreSQL server.
  const length = bytes.readInt32BE(1)
  if (bytes.length < 1 + length) return null
  const fields = bytes
    .subarray(5, 1 + length)
    .toString('utf8')
    .split('\0')
  return fields.some((field) => field === `C${CANNOT_CONNECT_NOW}`) ? 'rejecting' : 'accepting'
}
