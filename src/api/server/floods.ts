import type { Socket } from 'node:net'

/** A client may pipeline this many requests. The known clients pipeline none. */
export const PIPELINED_REQUESTS_MAX = 16

const VERSION = ' HTTP/1.'
const [CR, LF] = [0x0d, 0x0a]

/**
 * Disconnects clients that put hundreds of requests into one packet. Node.js creates objects for all of them before the first is answered,
 * which blocks all other clients for 40 ms a packet. Call this once the HTTP server listens to the socket.
 */
export function refuseFloods(socket: Socket): void {
  socket.prependListener('data', (piece: Buffer) => {
    if (!isFlood(piece)) return
    socket.destroy()
    // The HTTP server gets the same buffer next. Filling it with zeros makes the HTTP parser stop at the first byte, before it creates any request.
    piece.fill(0)
  })
}

/** Counts the HTTP versions that are followed by a line break, as at the end of a request line. A JSON body cannot contain that sequence. */
export function isFlood(piece: Buffer): boolean {
  let lines = 0
  for (let at = piece.indexOf(VERSION); at >= 0; at = piece.indexOf(VERSION, at + VERSION.length)) {
    const next = piece[at + VERSION.length + 1]
    if (next === CR || next === LF) lines += 1
    if (lines > PIPELINED_REQUESTS_MAX) return true
  }
  return false
}
