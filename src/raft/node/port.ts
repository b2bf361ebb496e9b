import { createServer } from 'node:net'
import { type NodeOptions } from './options.ts'

/**
 * Checks that no running member has the Raft port. The port serves as the lock of the data directory, which two processes would corrupt.
 * @returns why the port cannot be bound, or `null` if it is free
 */
export function portObstacle({ host, port }: NodeOptions['bind']): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error) => resolve(`cannot listen at ${host ?? '*'}:${port}: ${error.message}`))
    server.listen({ port, host: host ?? undefined }, () => server.close(() => resolve(null)))
  })
}
