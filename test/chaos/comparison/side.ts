import type { ConfigDocument, Member, Timing } from '../../harness/member.ts'
import { type Kind, Patroni } from '../../harness/patroni.ts'
import { sleep, until } from '../../harness/wait.ts'
import { Rng } from '../../simulation/engine/random.ts'
import { check, type Mode, type Violation } from '../checker.ts'
import { Clients } from '../clients.ts'
import type { End } from '../gray-faults.ts'
import { isAcknowledged, isTimely, type Moment } from '../history.ts'
import { checkIntegrity } from '../integrity.ts'
import type { Machine } from '../machine.ts'
import { Nemesis } from '../nemesis.ts'
import { heals } from '../rounds.ts'
import { expectationOf } from '../run.ts'
import { createTables, readFinalState } from '../tables.ts'
import { World } from '../world.ts'
import { prepareRound, resetDefault, setUpSite } from './demanding-site.ts'
import { POOLED_CLIENT, startPooledClient } from './pooled-client.ts'
import type { Round } from './schedule.ts'
import { type Outcome, unservedMs } from './score.ts'

export interface SideOptions {
  readonly mode: Mode
  readonly timing: Timing
  readonly roundTripMs?: number
  readonly machine: Machine
  readonly isDemanding: boolean
  readonly say: (text: string) => void
  readonly signal: AbortSignal
}

const START_LIMIT_MS = 300_000
const HEAL_LIMIT_MS = 90_000
/** A cluster serves if it has acknowledged a write this recently. */
const RECENT_MS = 3000
const SAFETY_RULES: ReadonlySet<Violation['rule']> = new Set(['lost', 'dual write', 'timeline'])

/** One of the two clusters of a comparison: three members under one kind of agent, an etcd server, and clients. */
export class Side {
  readonly #kind: Kind
  readonly #world: World
  readonly #clients: Clients
  readonly #endPooledClient: End
  readonly #options: SideOptions

  private constructor(kind: Kind, world: World, clients: Clients, endPooledClient: End, options: SideOptions) {
    this.#kind = kind
    this.#world = world
    this.#clients = clients
    this.#endPooledClient = endPooledClient
    this.#options = options
  }

  static async start(kind: Kind, options: SideOptions): Promise<Side> {
    const { mode, isDemanding, say } = options
    const machine = { ...options.machine, faketime: null }
    const label = kind === 'patroni' ? 'P' : 'M'
    const world = await World.create({ ...options, machine, stores: ['etcd1'], hasVolumes: true, label })
    const { cluster } = world
    try {
      say(`${kind} runs below ${cluster.folder}`)
      const agents = new Patroni(cluster)
      for (const member of cluster.members) {
        agents.assign(member, kind)
        // Small WAL segments keep copies cheap and the disks, which are in memory, nearly empty.
        const initdb = (member.config['bootstrap'] as ConfigDocument)['initdb'] as unknown[]
        initdb.push({ 'wal-segsize': '1' })
        await member.start()
      }
      const primary = await world.healthy(START_LIMIT_MS)
      await createTables(primary, isDemanding ? world.makeTablespaceDirectory() : null)
      if (isDemanding) await setUpSite(primary)
      const clients = Clients.start(cluster.members, mode, new Rng(kind), 'sparse')
      return new Side(kind, world, clients, isDemanding ? await startPooledClient(cluster, clients) : () => {}, options)
    } catch (error) {
      await world.close({ keep: true })
      throw error
    }
  }

  /** Waits until all members stream and the measured client writes. */
  async heals(): Promise<boolean> {
    const { mode, signal } = this.#options
    const scene = { world: this.#world, clients: this.#clients, signal }
    const from = this.#clients.now()
    if (!(await heals(scene, HEAL_LIMIT_MS, mode === 'sync' ? 1 : 2))) return false
    const healedAt = this.#clients.now()
    const writes = (): Promise<boolean> =>
      sleep(200).then(() => signal.aborted || this.#servedSince(healedAt).length > 0)
    return until('the client writes', HEAL_LIMIT_MS - (healedAt - from), writes).catch(() => false)
  }

  async play(round: Round): Promise<Outcome> {
    const { isDemanding, timing, say, signal } = this.#options
    const { members } = this.#world.cluster
    // In this time every agent publishes its state once more.
    await sleep(timing.loopWait * 1000)
    const primary = await this.#world.healthy(HEAL_LIMIT_MS)
    const tell = (text: string): void => say(`  ${new Date().toISOString().slice(11, 21)} ${this.#kind}: ${text}`)
    const nemesis = new Nemesis(this.#world, this.#clients, tell, this.#rolesIn(round, primary))
    const endTransaction = isDemanding ? await prepareRound(members, primary, round) : null
    const from = this.#clients.now()
    await nemesis.run(round.faults, signal)
    await endTransaction?.()
    const hasHealed = await nemesis.supervising(() => this.heals())
    const to = this.#clients.now()
    const served = this.#servedSince(from)
    if (!hasHealed) await this.#world.saveStatus()
    if (isDemanding && round.serverDefault)
      for (const member of members) await resetDefault(member, round.serverDefault)
    return {
      unservedMs: unservedMs(served, from, to),
      serves: hasHealed || served.some((at) => at > to - RECENT_MS),
      neededOperator: !hasHealed,
      ...(await this.#safetySince(from, nemesis)),
    }
  }

  /** Ends the clients and the servers. */
  async checkIntegrity(): Promise<readonly Violation[]> {
    await this.#stopClients()
    return checkIntegrity(this.#world.cluster)
  }

  async close(keep: boolean): Promise<void> {
    await this.#stopClients()
    await this.#world.close({ keep })
  }

  async #stopClients(): Promise<void> {
    await Promise.all([this.#endPooledClient(), this.#clients.stop()])
  }

  /**
   * Returns a function that lists the targets for faults: the primary from before the round, then the standbys. If faults followed the current
   * primary, the cluster that fails over sooner would lose a second primary while the other loses none. The first standby is the synchronous one, or
   * the new primary if the round's first fault hit the old one.
   */
  #rolesIn({ faults: [first] }: Round, primary: Member): () => readonly Member[] {
    const counted = this.#clients.streams.at(-1)?.replicas ?? []
    const rank = ({ name }: Member): number =>
      first?.on === 'primary' && name === this.#clients.lastWriter ? 2 : Number(counted.includes(name))
    const standbys = this.#world.cluster.members.filter((member) => member !== primary)
    return () => [primary, ...standbys.toSorted((a, b) => rank(b) - rank(a))]
  }

  #servedSince(from: Moment): readonly Moment[] {
    const counts = (client: string): boolean => !this.#options.isDemanding || client === POOLED_CLIENT
    return this.#clients.rows
      .filter(isTimely)
      .flatMap(({ at, client }) => (at !== null && at > from && counts(client) ? [at] : []))
  }

  async #safetySince(
    from: Moment,
    nemesis: Nemesis,
  ): Promise<Omit<Outcome, 'unservedMs' | 'serves' | 'neededOperator'>> {
    // The rows are copied before the primary is read, because the clients keep writing.
    const rows = this.#clients.rows.filter(isAcknowledged).filter(({ at }) => at > from)
    const final = await this.#world.cluster
      .writable(10_000)
      .then(readFinalState)
      .catch(() => null)
    const verdict = check(
      { rows, transfers: [], appends: [], totals: [], streams: [] },
      final ?? { rows: new Set(rows.map(({ id }) => id)), transfers: new Map(), balances: new Map(), lists: new Map() },
      nemesis.records,
      expectationOf(this.#world, this.#options),
      nemesis.destructions,
    )
    return {
      acknowledged: verdict.acknowledged,
      lost: final && verdict.lost,
      twoPrimariesMs: verdict.dualWrites.reduce((sum, { ms }) => sum + ms, 0),
      violations: verdict.violations
        .filter(({ rule }) => SAFETY_RULES.has(rule))
        .map(({ rule, text }) => `${rule}: ${text}`),
    }
  }
}
