import type { ChildProcess } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import type { Kubernetes } from '../../test/harness/kubernetes.ts'
import { TcpRelay } from '../../test/harness/tcp-relay.ts'
import { nameImage, startOperator } from './operator-process.ts'

/** This is about two reconciles of a cluster. */
const PACKETS_MAX = 120

/** Runs the operator, kills it at a random packet to the API server, and starts it again. */
export class Killer {
  kills = 0
  #left = 0
  #packets = 0
  #child: ChildProcess | null = null
  readonly #api: Kubernetes
  readonly #relay: TcpRelay

  constructor(api: Kubernetes) {
    this.#api = api
    this.#relay = new TcpRelay({ host: api.address, port: 0 }, { host: api.address, port: api.port })
    this.#relay.onClient = () => () => {
      this.#packets -= 1
      if (this.#packets !== 0 || this.#left === 0 || this.#child?.killed) return
      this.#left -= 1
      this.kills += 1
      this.#child?.kill('SIGKILL')
    }
  }

  async start(): Promise<void> {
    await this.#relay.open()
    await nameImage(this.#api)
    const direct = await this.#api.kubeconfig()
    const text = (await readFile(direct, 'utf8')).replace(`:${this.#api.port}`, `:${this.#relay.port}`)
    await writeFile(`${direct}.relayed`, text, { mode: 0o600 })
    this.#run(`${direct}.relayed`)
  }

  /** Allows this many more kills. */
  allow(kills: number): void {
    this.#left = kills
    this.#packets = randomInt(1, PACKETS_MAX / 4)
  }

  close(): void {
    this.#child?.removeAllListeners('exit').kill('SIGKILL')
    this.#relay.close()
  }

  #run(kubeconfig: string): void {
    this.#packets = randomInt(1, PACKETS_MAX)
    this.#child = startOperator(kubeconfig, (line) => {
      // The operator logs a cluster's name when it is about to change it, and a kill matters most then.
      if (line.includes('orders') && randomInt(2) === 0) this.#packets = randomInt(1, 4)
    }).once('exit', () => this.#run(kubeconfig))
  }
}
