import { type ChildProcess, spawn } from 'node:child_process'
import { request } from 'node:http'
import type { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { resourceUse } from '../harness/processes.ts'
import { sleep } from '../harness/wait.ts'

const BALANCER = '127.0.0.7'
/** A balancer gives up after this time, in milliseconds. */
const CHECK_LIMIT_MS = 3000
const CHECK_EVERY_MS = 100

/** A bare server in a process of its own. Its response time measures the delay that the machine itself causes. */
const YARDSTICK = `const server = require('node:http').createServer((_, answer) => answer.end('ok'))
server.listen(0, '127.0.0.1', () => console.log(server.address().port))`

/** What balancers and the DBA see of a cluster while it is attacked. */
export class Watch {
  /** The duration of each check, minus the time that the bare server needed at the same moment. */
  readonly healthChecksMs: (number | null)[] = []
  agentMb = 0
  readonly #excused = new Set<Member>()
  readonly #stop = new AbortController()
  readonly #done: Promise<unknown>
  readonly #yardstick: ChildProcess

  constructor(cluster: Cluster) {
    this.#yardstick = spawn(process.execPath, ['-e', YARDSTICK], { stdio: ['ignore', 'pipe', 'inherit'] })
    const yardstickPort = new Promise<number>((resolve) =>
      this.#yardstick.stdout?.once('data', (text: Buffer) => resolve(Number(text))),
    )
    cluster.ended.addEventListener('abort', () => void this.stop(), { once: true })
    this.#done = Promise.all(cluster.members.map(async (member) => this.#watch(member, await yardstickPort)))
  }

  async #watch(member: Member, yardstickPort: number): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const { agentPid } = member
      if (agentPid !== null && !this.#excused.has(member)) {
        this.agentMb = Math.max(this.agentMb, resourceUse(agentPid).pssKb / 1024)
        const [took, usual] = await Promise.all([checkHealth(member.apiPort), checkHealth(yardstickPort)])
        // The DBA may have begun to restart the agent meanwhile.
        if (took !== null) this.healthChecksMs.push(Math.max(took - (usual ?? 0), 0))
        else if (!this.#excused.has(member)) this.healthChecksMs.push(null)
      }
      await sleep(CHECK_EVERY_MS)
    }
  }

  /** Runs `act`, during which this member need not answer. */
  async excuse(member: Member, act: () => Promise<void>): Promise<void> {
    this.#excused.add(member)
    await act()
    this.#excused.delete(member)
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await this.#done
    this.#yardstick.kill()
  }
}

/** Makes one health check on a new connection. Returns how long the answer took, or `null` if there was none. */
function checkHealth(port: number): Promise<number | null> {
  const startedAt = performance.now()
  return new Promise((resolve) => {
    const asked = request({
      host: '127.0.0.1',
      port,
      path: '/health',
      localAddress: BALANCER,
      agent: false,
      timeout: CHECK_LIMIT_MS,
    })
    asked.on('response', (answer) => {
      answer.resume()
      answer.on('end', () => resolve(performance.now() - startedAt))
    })
    asked.on('timeout', () => asked.destroy())
    asked.on('error', () => resolve(null))
    asked.on('close', () => resolve(null))
    asked.end()
  })
}
