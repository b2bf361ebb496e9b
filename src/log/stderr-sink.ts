import { constants, fstat, open, type Stats, write } from 'node:fs'
import { Socket } from 'node:net'
import { promisify } from 'node:util'
import type { Sink } from './writer.ts'

const RETRY_MS = 20

/**
 * Writes to standard error without ever blocking. `process.stderr` is not used, because it may write synchronously. A plain asynchronous write to a
 * full pipe would block a thread of the pool, and that thread would keep the process from exiting. So a pipe or terminal is reopened with
 * O_NONBLOCK, which leaves the descriptor that children inherit unchanged. A socket, such as journald's, is written through the event loop.
 */
export function stderrSink(fd = 2): Sink {
  let writer: Promise<Writer> | null = null
  return {
    async write(lines) {
      writer ??= writerFor(fd)
      await (await writer)(Buffer.from(`${lines.join('\n')}\n`))
    },
    close: () => Promise.resolve(),
  }
}

type Writer = (data: Buffer) => Promise<void>

async function writerFor(fd: number): Promise<Writer> {
  const kind: Stats = await promisify(fstat)(fd)
  if (kind.isSocket()) return socketWriter(fd)
  if (!kind.isFIFO() && !kind.isCharacterDevice()) return fileWriter(fd)
  try {
    return fileWriter(
      await promisify(open)(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY),
    )
  } catch {
    // Reopening is not permitted after a change of user, and is impossible without /proc.
    return kind.isFIFO() ? socketWriter(fd) : fileWriter(fd)
  }
}

function socketWriter(fd: number): Writer {
  let socket: Socket
  try {
    socket = new Socket({ fd, readable: false, writable: true })
  } catch {
    // The event loop cannot handle this kind of socket.
    return fileWriter(fd)
  }
  socket.unref()
  // Each write reports its own error.
  socket.on('error', () => undefined)
  return (data) =>
    new Promise((resolve, reject) => {
      socket.write(data, (error) => (error ? reject(error) : resolve()))
    })
}

function fileWriter(fd: number): Writer {
  return async (data) => {
    let rest = data
    while (rest.length > 0) rest = rest.subarray(await writeSome(fd, rest))
  }
}

async function writeSome(fd: number, data: Buffer): Promise<number> {
  const outcome = await new Promise<number | 'full'>((resolve, reject) => {
    write(fd, data, 0, data.length, null, (error, written) => {
      if (!error) resolve(written)
      else if (error.code === 'EAGAIN') resolve('full')
      else reject(error)
    })
  })
  if (outcome !== 'full') return outcome
  // This has to poll, because no event signals free room in a pipe that the thread pool writes to.
  await new Promise((resolve) => {
    setTimeout(resolve, RETRY_MS)
  })
  return 0
}
