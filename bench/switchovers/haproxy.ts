import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from '../../test/harness/cluster.ts'
import { SUPERUSER } from '../../test/harness/member.ts'
import { freePorts } from '../../test/harness/ports.ts'
import { type Program, startProgram } from '../../test/harness/processes.ts'
import { query, type ServerAddress } from '../../test/harness/sql.ts'
import { until } from '../../test/harness/wait.ts'

/** HAProxy checks the primary every 3 seconds, as in the sample that comes with Patroni. */
const PACE = 'inter 3s fall 3 rise 2 on-marked-down shutdown-sessions'

const LIMIT_MS = 60_000
/** HAProxy counts as settled when this many connections in a row reach the primary, which does not happen by chance. */
const CONNECTIONS = 20

/** HAProxy in front of a cluster, in its usual configuration. */
export class Haproxy {
  readonly address: ServerAddress
  readonly #program: Program

  private constructor(port: number, program: Program) {
    this.address = { ...SUPERUSER, port }
    this.#program = program
  }

  static async start(cluster: Cluster): Promise<Haproxy> {
    const [port = 0] = await freePorts(1)
    const file = join(cluster.folder, 'haproxy.cfg')
    const servers = cluster.members.map(
      ({ name, pgPort, apiPort }) => `    server ${name} 127.0.0.1:${pgPort} check port ${apiPort}\n`,
    )
    const text = `defaults
    mode tcp
    retries 2
    timeout client 30m
    timeout connect 4s
    timeout server 30m
    timeout check 5s

listen primary
    bind 127.0.0.1:${port}
    option httpchk OPTIONS /primary
    http-check expect status 200
    default-server ${PACE}
${servers.join('')}`
    writeFileSync(file, text)
    const options = { cwd: cluster.folder, user: null, logFile: join(cluster.folder, 'haproxy.log') }
    return new Haproxy(port, await startProgram(['haproxy', '-db', '-f', file], options))
  }

  /**
   * Waits until HAProxy sends clients to the primary only. At first it takes all members for primaries, and after a
   * switchover it does so with the old one for some seconds, and distributes clients among them.
   */
  async settle(): Promise<void> {
    await until('HAProxy leads to the primary', LIMIT_MS, async () => {
      for (let i = 0; i < CONNECTIONS; i += 1) {
        const [row] = await query(this.address, 'SELECT pg_is_in_recovery() AS standby')
        if (row?.['standby'] !== false) return false
      }
      return true
    })
  }

  async stop(): Promise<void> {
    this.#program.signal('SIGKILL')
    await this.#program.ended
  }
}
