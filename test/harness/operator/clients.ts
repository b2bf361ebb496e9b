import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { sleep, until } from '../wait.ts'
import { type ManagedCluster, SETTLE_MS } from './managed-cluster.ts'
import type { OperatorLab } from './operator-lab.ts'

export interface Load {
  readonly transactions: number
  /** The output of each pgbench run that failed. */
  readonly errors: readonly string[]
}

/** Connections last this long, like those of an application's pool with a maximum lifetime. */
const RUN_S = 6
/**
 * The pgbench options for a run that connects for each transaction. The run is short, because it stays with one pod, which takes new connections for
 * only a few seconds after it has left its Service. Each of the two clients has its own thread, because otherwise a waiting login of one would keep
 * the other's transaction open.
 */
const CONNECTING = ['--connect', '--time=1', '--jobs=2']

/** Clients of a Service. They check its certificate and its name against the cluster's own authority. */
export class Clients {
  readonly #place: OperatorLab
  readonly #cluster: ManagedCluster
  readonly #login: { readonly service: string; readonly user: string; readonly database: string }
  #turn = 0

  constructor(place: OperatorLab, cluster: ManagedCluster, login: { service: string; user: string; database: string }) {
    this.#place = place
    this.#cluster = cluster
    this.#login = login
  }

  /** @throws with the error message of psql */
  async ask(text: string): Promise<string> {
    const { service } = this.#login
    await until(`${service} has a pod`, SETTLE_MS, async () => (await this.#cluster.addresses(service)).length > 0)
    return (await this.#run('psql', ['-XAtq', '-c', text])).trim()
  }

  /** Makes the tables of pgbench. */
  async prepare(): Promise<void> {
    await this.#run('pgbench', ['--initialize', '--quiet', '--init-steps=dtGp'])
  }

  /**
   * Runs two staggered series of pgbench runs, so that clients are connected at every moment of the work.
   * @param withLogins adds a third series that opens a connection for each transaction
   */
  async during(work: () => Promise<unknown>, { withLogins = false } = {}): Promise<Load> {
    const done = new AbortController()
    const errors: string[] = []
    let transactions = 0
    const row = async (options = [`--time=${RUN_S}`]): Promise<void> => {
      while (!done.signal.aborted) {
        try {
          const said = await this.#run('pgbench', [
            '--no-vacuum',
            '--builtin=simple-update',
            '--client=2',
            '--rate=20',
            ...options,
          ])
          transactions += Number(/actually processed: (\d+)/.exec(said)?.[1])
        } catch (error) {
          errors.push(`${new Date().toISOString()} ${String(error)}`)
          await sleep(500)
        }
      }
    }
    const rows = [row()]
    await sleep((RUN_S * 1000) / 2)
    rows.push(row(), ...(withLogins ? [row(CONNECTING)] : []))
    try {
      await work()
    } finally {
      done.abort()
      await Promise.all(rows)
    }
    return { transactions, errors }
  }

  /** Asserts that pgbench sees no error during the work, and that all its transactions are there afterwards. */
  async unnoticed(work: () => Promise<unknown>, options: { withLogins?: boolean } = {}): Promise<void> {
    await this.ask('TRUNCATE pgbench_history')
    const { errors, transactions } = await this.during(work, options)
    assert.deepEqual(errors, [])
    assert(transactions > 0)
    assert.equal(await this.ask('SELECT count(*) FROM pgbench_history'), String(transactions))
  }

  async #run(program: string, args: readonly string[]): Promise<string> {
    const cluster = this.#cluster
    const { service, user, database } = this.#login
    this.#turn += 1
    const authority = join(this.#place.lab.folder, `${service}-${user}-${this.#turn}.crt`)
    await writeFile(authority, await cluster.secret(`${cluster.name}.tls`, 'ca.crt'))
    const login = {
      PGUSER: await cluster.credential(user, 'username'),
      PGPASSWORD: await cluster.credential(user, 'password'),
    }
    const addresses = await cluster.addresses(service)
    const address = addresses[this.#turn % addresses.length]
    if (address === undefined) throw new Error(`the Service ${service} has no pod`)
    const env = {
      ...login,
      PGHOST: `${service}.default.svc`,
      PGHOSTADDR: address,
      PGDATABASE: database,
      PGSSLMODE: 'verify-full',
      PGSSLROOTCERT: authority,
    }
    const path = join(this.#place.programs.postgresBin, program)
    return (await promisify(execFile)(path, args, { env, timeout: SETTLE_MS })).stdout
  }
}
