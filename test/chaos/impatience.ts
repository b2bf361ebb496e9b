// The two ways in which a client gives up on a commit. Plain PostgreSQL then stops waiting for the standbys.
import { connect } from 'node:net'
import { query, type ServerAddress, type Session } from '../harness/sql.ts'
import { LATE_MS } from './history.ts'

const CANCEL_REQUEST_CODE = 80877102

export const INTERRUPTIONS = {
  cancel: ({ backendKey }: Session, { host, port }: ServerAddress): void => {
    const request = Buffer.alloc(16)
    for (const [i, value] of [
      request.length,
      CANCEL_REQUEST_CODE,
      backendKey.processID,
      backendKey.secretKey,
    ].entries())
      request.writeInt32BE(value, 4 * i)
    // A fault may have taken the server away.
    const socket = connect({ host, port, timeout: LATE_MS }).on('error', () => {})
    socket.on('timeout', () => socket.destroy()).end(request)
  },
  terminate: ({ backendKey }: Session, server: ServerAddress): void =>
    void query(server, 'SELECT pg_terminate_backend($1)', [backendKey.processID], LATE_MS).catch(() => {}),
} as const
export type Interruption = keyof typeof INTERRUPTIONS
