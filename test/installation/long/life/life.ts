// The state of the cluster in the lifecycle test (docs/development/life.md), and the methods that act on its hosts.
import assert from 'node:assert/strict'
import { sleep } from '../../../harness/wait.ts'
import { Rng } from '../../../simulation/engine/random.ts'
import type { DebianHost } from '../../hosts.ts'
import { EAST, OLD_MAJOR, SPARES } from './lab.ts'
import type { Loss } from './ledger.ts'

const LIMIT_MS = 150_000
/** This bypasses Debian's psql wrapper, which costs more CPU than the query. */
export const PSQL = `/usr/lib/postgresql/${OLD_MAJOR}/bin/psql -XAtq -v ON_ERROR_STOP=1`

export interface Site {
  readonly cluster: string
  servers: readonly string[]
}

interface State {
  /** The primary cluster, and then the standby cluster if there is one. */
  sites: [Site] | [Site, Site]
  spares: readonly string[]
  /** The directory on the host `app` that has the present CA. */
  ca: string
  readonly losses: Loss[]
  /** How many rows there were before the last change of the passwords. */
  rowsWithOldPasswords: number
  /** The steps so far. The last one is in progress. */
  readonly steps: string[]
}

export class Life {
  readonly seed: string
  readonly hosts: readonly DebianHost[]
  readonly typed: string[] = []
  readonly state: State = {
    sites: [{ cluster: 'orders', servers: EAST }],
    spares: SPARES,
    ca: 'orders',
    losses: [],
    rowsWithOldPasswords: 0,
    steps: [],
  }

  constructor(seed: string, hosts: readonly DebianHost[]) {
    this.seed = seed
    this.hosts = hosts
  }

  get active(): Site {
    return this.state.sites[0]
  }

  get servers(): readonly string[] {
    return this.state.sites.flatMap(({ servers }) => servers)
  }

  /** A random generator for one choice in the present step. It depends only on the seed, the number of the step and `purpose`. */
  random(purpose: string): Rng {
    return new Rng(`${this.seed}/${this.state.steps.length}/${purpose}`)
  }

  host(name: string): DebianHost {
    const host = this.hosts.find((one) => one.name === name)
    assert.ok(host, `there is no host ${name}`)
    return host
  }

  /** Runs and records an administrator's command. Commands that only the test needs use `host` directly. @returns the output */
  async type(name: string, command: string, answers = '', wanted = 0): Promise<string> {
    const began = performance.now()
    const index = this.typed.push(`${name}# ${command}`) - 1
    const { status, output } = await this.host(name).tryTo(command, answers)
    this.typed[index] += `    [${secondsSince(began)} s]`
    assert.equal(status, wanted, `${name}# ${command}\nended with ${status}:\n${output}`)
    return output
  }

  async typeOnAll(names: readonly string[], command: string): Promise<void> {
    await Promise.all(names.map((name) => this.type(name, command)))
  }

  /** Copies between the home directories, like `scp -r`. */
  async copy(from: string, to: string, paths: string): Promise<void> {
    this.typed.push(`${from}# (copies ${paths} to ${to})`)
    await this.host(to).do('base64 -d | tar -x', await this.host(from).do(`tar -c ${paths} | base64`))
  }

  /** Runs a query directly on the PostgreSQL server of this host. */
  async sql(name: string, query: string, database = 'postgres'): Promise<string> {
    const asPostgres = 'cd /; setpriv --reuid=postgres --regid=postgres --clear-groups env HOME=/'
    return (await this.host(name).do(`${asPostgres} ${PSQL} -d ${database}`, query)).trim()
  }
}

export const secondsSince = (began: number): string => ((performance.now() - began) / 1000).toFixed(1)

/** Repeats a check until it no longer throws. Unlike `until` it pauses for long, because each look starts programs. */
export async function eventually<T>(what: string, check: () => Promise<T>, limitMs = LIMIT_MS): Promise<T> {
  const began = performance.now()
  for (;;) {
    const lookedAt = performance.now()
    try {
      return await check()
    } catch (error) {
      if (lookedAt - began > limitMs)
        throw new Error(`not within ${limitMs / 1000} s: ${what}\n${String(error)}`, { cause: error })
    }
    await sleep(Math.max(500, 3 * (performance.now() - lookedAt)))
  }
}
