// The example's cluster in the lab, with clients that write through its Service.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { type Acknowledged, longestGap } from '../harness/ledger.ts'
import { query, type ServerAddress } from '../harness/sql.ts'
import { sleep, until } from '../harness/wait.ts'
import { byDeposedPrimary, longestFalseClaimMs } from './account.ts'
import { type Application, Clients } from './clients.ts'
import { kubectl } from './control-plane.ts'
import type { Lab } from './lab.ts'
import type { Machine } from './machine.ts'
import { addressesOf, conditionOf, holds, type Pod, type Service } from './objects.ts'
import { CLUSTER, Observer, type View } from './observer.ts'

export const MODES = ['asynchronous', 'synchronous', 'strict'] as const
/** With `default`, the manifest is the example's. */
export type Mode = (typeof MODES)[number] | 'default'

/** The time limit of each wait. Only a cluster that does not recover comes near it. */
const LIMIT_MS = 5 * 60_000
export const POOLER = `${CLUSTER}-pooler`

export interface Outcome {
  /** The longest time in which no client could write. */
  readonly gapMs: number
  /** The longest time in which one client could not write, including the second that it pauses between two rows. */
  readonly clientGapMs: number
  readonly falselyWritableMs: number
  readonly acknowledged: number
  readonly errors: number
  readonly lost: number
  readonly byDeposedPrimary: number
  readonly promotions: number
}

export class Scene {
  readonly lab: Lab
  readonly #mode: Mode
  readonly #observer: Observer
  /**
   * The rows already counted as lost. A fault can also lose rows from before it, so each row is counted only by the first `outcome` that lacks it.
   */
  readonly #lost = new Set<Acknowledged>()
  #clients: Clients | null = null

  /** @param lab a lab in which the operator is installed */
  constructor(lab: Lab, mode: Mode) {
    this.lab = lab
    this.#mode = mode
    this.#observer = new Observer(lab.plane)
  }

  /** @param more fields of the manifest's `spec` @param checkout the checkout whose example manifest is used */
  async start(deadlineMs: number, more: object = {}, checkout = '.'): Promise<void> {
    const example = readFileSync(join(checkout, 'examples/operator/minimal-cluster.yaml'), 'utf8')
    const manifest = parse(example) as { spec: { patroni?: { dynamicConfig?: object } } }
    const patroni = {
      synchronous_mode: this.#mode !== 'asynchronous',
      synchronous_mode_strict: this.#mode === 'strict',
      dynamicConfig: { ...manifest.spec.patroni?.dynamicConfig, fast_failover: true },
    }
    const spec = {
      ...manifest.spec,
      postgresql: { version: '15' },
      ...(this.#mode !== 'default' && { patroni }),
      ...more,
    }
    await kubectl('apply -f -', JSON.stringify({ ...manifest, spec }))
    await this.settle()
    this.#clients = await this.connect(CLUSTER, { table: 'written', kept: 8, fresh: 2, deadlineMs })
    await this.writes()
  }

  get view(): View {
    return this.#observer.view
  }

  get clients(): Clients {
    if (!this.#clients) throw new Error('the scene has not started')
    return this.#clients
  }

  get members(): readonly Pod[] {
    return this.view.pods.filter(({ metadata }) => new RegExp(`^${CLUSTER}-\\d+$`).test(metadata.name))
  }

  /** The timeline of the server that answered a client last. */
  get timeline(): number {
    return this.clients.ledger.acknowledged.at(-1)?.timeline ?? 0
  }

  pod(name: string): Pod | undefined {
    return this.view.pods.find(({ metadata }) => metadata.name === name)
  }

  machineOf(pod: Pod | undefined): Machine {
    const machine = this.lab.workers.find(({ name }) => name === pod?.spec.nodeName)
    if (!machine) throw new Error(`${pod?.metadata.name ?? 'that pod'} is on no node`)
    return machine
  }

  isReady({ name }: Machine): boolean {
    const node = this.view.nodes.find(({ metadata }) => metadata.name === name)
    return holds(node, 'Ready')
  }

  /** The pods to which a Service leads. */
  behind(service: string): readonly Pod[] {
    const addresses = addressesOf(this.view.endpoints.find(({ metadata }) => metadata.name === service))
    return this.view.pods.filter(({ status }) => addresses.includes(status?.podIP ?? ''))
  }

  /** Waits until `probe` holds for a view that is newer than this call. An error also shows the state of the objects. */
  async until<T>(what: string, probe: () => Promise<T | false | undefined> | T | false | undefined): Promise<T> {
    const since = performance.now()
    try {
      return await until(what, LIMIT_MS, () => this.view.at > since && probe())
    } catch (error) {
      const state = await kubectl('get postgresql,pods,nodes -A -o wide').catch(String)
      throw new Error(`${(error as Error).message}\n${state}`, { cause: error })
    }
  }

  /** Waits until new connections have written some rows. */
  async writes(): Promise<void> {
    const since = performance.now()
    await until('new connections write', LIMIT_MS, () => this.clients.freshRows(since) >= 3)
  }

  /** Waits until the cluster could bear the next fault. @returns the primary */
  settle(): Promise<Pod> {
    return this.until('the cluster has settled', async () => {
      const primary = this.#reportedPrimary()
      // The Kubernetes objects may still show the state from before a node's reboot, so the primary itself must confirm them.
      await sleep(500)
      await this.#confirm(primary)
      return primary
    })
  }

  async connect(service: string, application: Application): Promise<Clients> {
    return new Clients(await this.address(service, 'app', CLUSTER), application).start()
  }

  async address(service: string, user: string, database: string): Promise<ServerAddress> {
    const { plane } = this.lab
    const { spec } = await plane.get<Service>(`/api/v1/namespaces/default/services/${service}`)
    const secret = `/api/v1/namespaces/default/secrets/${user}.${CLUSTER}.credentials.postgresql.acid.zalan.do`
    const { data } = await plane.get<{ data: { password: string } }>(secret)
    const password = Buffer.from(data.password, 'base64').toString()
    return { host: spec.clusterIP ?? '', port: 5432, user, password, database, requiresTls: true }
  }

  /** Sums up what these clients have seen after `since`. */
  async outcome(since: number, { ledger, errors } = this.clients): Promise<Outcome> {
    const server = await this.address(CLUSTER, 'app', CLUSTER)
    // The read is retried: a new connection can get the port of an abandoned one, which conntrack still sends to the former primary's address.
    const { lost } = await until('the rows are read', LIMIT_MS, () => ledger.account(server))
    const newlyLost = lost.filter((row) => !this.#lost.has(row))
    for (const row of newlyLost) this.#lost.add(row)
    const all = ledger.acknowledged
    const rows = all.filter(({ at }) => at > since)
    const names = [...new Set(all.map(({ node }) => node))]
    const gapOf = (some: typeof all): number => Math.round(longestGap(some, since).ms)
    const timelines = [all.findLast(({ at }) => at <= since), ...rows].flatMap((row) => row?.timeline ?? [])
    return {
      gapMs: gapOf(all),
      clientGapMs: Math.max(...names.map((name) => gapOf(all.filter(({ node }) => node === name)))),
      falselyWritableMs: Math.round(longestFalseClaimMs(all, this.#observer.claims, since)),
      acknowledged: rows.length,
      errors: errors.filter(({ at }) => at > since).length,
      lost: newlyLost.length,
      byDeposedPrimary: byDeposedPrimary(all).filter(({ at }) => at > since).length,
      promotions: Math.max(...timelines) - Math.min(...timelines),
    }
  }

  #reportedPrimary(): Pod {
    const { cluster, operator, nodes } = this.view
    for (const object of [operator, ...nodes, ...this.members])
      if (!holds(object, 'Ready') || object?.metadata.deletionTimestamp)
        throw new Error(`${object?.metadata.name ?? 'the operator'} is not ready`)
    for (const type of ['Ready', 'Writable'])
      if (!holds(cluster, type)) throw new Error(`not ${type}: ${conditionOf(cluster, type)?.message}`)
    const [primary, ...others] = this.behind(CLUSTER)
    if (!primary || others.length > 0 || primary.metadata.name !== cluster?.status?.currentPrimary)
      throw new Error(`the Service does not lead to ${cluster?.status?.currentPrimary} alone`)
    return primary
  }

  async #confirm(primary: Pod): Promise<void> {
    const streaming = "SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming'"
    const standbys = await query(await this.address(CLUSTER, 'postgres', 'postgres'), streaming)
    if (standbys.length !== this.members.length - 1) throw new Error(`${standbys.length} standbys stream`)
    if (standbys.length === 0) return
    if (this.#mode !== 'asynchronous' && !standbys.some((one) => /^(sync|quorum)$/.test(String(one['sync_state']))))
      throw new Error('no standby is synchronous')
    // With fewer nodes than members, two members share one, and its loss would stop writes.
    const hasOwnNodes = new Set(this.members.map(({ spec }) => spec.nodeName)).size === this.members.length
    if (this.#mode === 'default' && hasOwnNodes && !holds(this.view.cluster, 'FailoverReady'))
      throw new Error('not FailoverReady')
    const { fast_failover: state } = JSON.parse(
      this.pod(primary.metadata.name)?.metadata.annotations?.['status'] ?? '{}',
    ) as MemberKey
    if (!state?.armed || state.voters?.length !== 2) throw new Error(`fast failover: ${JSON.stringify(state)}`)
  }
}

interface MemberKey {
  readonly fast_failover?: { readonly armed: boolean; readonly voters?: readonly string[] }
}
