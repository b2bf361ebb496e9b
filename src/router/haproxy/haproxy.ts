import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Target } from '../core/route.ts'
import { RetryingQueue } from '../retrying-queue.ts'
import { parseServers, runtimeCommand } from './runtime.ts'

export interface HaproxyConfig {
  /** The socket of HAProxy's runtime API, which needs `level admin`. */
  readonly socket: string
  /** The HAProxy backend that serves the primary. */
  readonly backend: string
}

/**
 * Tells one HAProxy of a new primary through its runtime API, before its health checks notice. Those checks go on, and can override what the
 * router has set.
 */
export class Haproxy {
  readonly #config: HaproxyConfig
  readonly #retries: RetryingQueue

  constructor(config: HaproxyConfig, parts: { readonly clock: Clock; readonly log: Log }) {
    this.#config = config
    this.#retries = new RetryingQueue(`${config.socket} ${config.backend}`, parts)
  }

  /**
   * Sends new sessions to this server, and ends those on the others.
   * @returns false if the first attempt failed and retries go on
   */
  routeTo({ host, port, member }: Pick<Target, 'host' | 'port' | 'member'>): Promise<boolean> {
    return this.#retries.runWithRetries(async () => {
      const { socket, backend } = this.#config
      const answer = await runtimeCommand(socket, `show servers state ${backend}`)
      const servers = parseServers(answer)
      const isPrimary = (server: (typeof servers)[number]): boolean =>
        [server.host, server.hostName].includes(host) && server.port === port
      if (!servers.some(isPrimary)) {
        const found = servers.map((server) => `${server.host}:${server.port}`).join(', ') || answer.slice(0, 100)
        throw new Error(`none of its servers is ${member} at ${host}:${port} (${found})`)
      }
      // The new primary is marked up first, because a client whose session is ended reconnects at once.
      for (const server of servers.toSorted((one, other) => Number(isPrimary(other)) - Number(isPrimary(one)))) {
        const serverPath = `${backend}/${server.name}`
        await this.#runCommand(`set server ${serverPath} health ${isPrimary(server) ? 'up' : 'down'}`)
        if (!isPrimary(server)) await this.#runCommand(`shutdown sessions server ${serverPath}`)
      }
    })
  }

  close(): void {
    this.#retries.close()
  }

  async #runCommand(command: string): Promise<void> {
    const refusal = await runtimeCommand(this.#config.socket, command)
    if (refusal !== '') throw new Error(`"${command}" was refused: ${refusal}`)
  }
}
