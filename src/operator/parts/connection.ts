import { Socket } from 'node:net'
import { type Duplex, PassThrough } from 'node:stream'
import { Client, type ClientConfig } from 'pg'
import { messageOf } from './look.ts'

const BYTES_MAX = 8 * 1024 * 1024
/** The driver makes an object with every column out of a row of a few bytes. */
const CELLS_MAX = 1_000_000

/**
 * A client for a server that the author of a manifest controls. The driver throws out of its event handlers at a message that it does not
 * expect, and keeps whatever it is sent: either would end the operator for all clusters. Here it ends the connection.
 */
export function guardedClient(signal: AbortSignal, config: ClientConfig): Client {
  signal.throwIfAborted()
  const socket = new Socket()
  const end = (): void => void client.connection.stream.destroy(new Error('the server takes too long'))
  signal.addEventListener('abort', end)
  socket.once('close', () => signal.removeEventListener('abort', end))
  const client = new Client({ ...config, stream: () => socket })
  const connection = client.connection as Client['connection'] & { attachListeners: (stream: Duplex) => void }
  const attach = connection.attachListeners.bind(connection)
  const got = { bytes: 0, columns: 0, cells: 0 }
  connection.on('message', ({ fieldCount = 0 }: { readonly fieldCount?: number }) => {
    got.columns = Math.max(got.columns, fieldCount, 1)
    got.cells += got.columns
    if (got.cells > CELLS_MAX) throw new Error('it has too many rows')
  })
  connection.attachListeners = (stream) => {
    const checked = new PassThrough()
    attach(checked)
    stream.on('data', (chunk: Buffer) => {
      try {
        got.bytes += chunk.length
        if (got.bytes > BYTES_MAX) throw new Error('it is too large')
        checked.emit('data', chunk)
      } catch (error) {
        stream.destroy(new Error(`the answer of the server cannot be read: ${messageOf(error)}`))
      }
    })
  }
  return client
}
