import type { SideServer } from '../../../src/upgrade/moving/side-server.ts'
import { ServerRefused } from '../../../src/upgrade/server.ts'

/** The state of one cluster that is in its WAL, and so reaches its standby. In this model, a position is a number of rows, not an LSN. */
interface Durable {
  step: number
  isOpen: boolean
  follows: boolean
  /** The position up to which this cluster has applied the other cluster's rows: its replication origin. */
  origin: number
  sequence: number
}

/** Simulates one SQL statement: runs `work` on the server after a network delay. */
export type Statement = <T>(name: keyof SideServer, work: () => T) => Promise<T>

/** One cluster as the upgrade sees it: a primary, an asynchronous standby, a slot and a subscription. */
export class Database {
  now: Durable
  readonly rows: number[] = []
  isUp = true
  failovers = 0
  /** The position of this cluster's logical slot, up to which the other cluster has confirmed its rows. */
  slot = 0
  #standby: Durable
  #standbyRows = 0

  constructor(isOpen: boolean) {
    this.now = { step: 1, isOpen, follows: !isOpen, origin: 0, sequence: 0 }
    this.#standby = { ...this.now }
  }

  stream(): void {
    this.#standby = { ...this.now }
    this.#standbyRows = this.rows.length
  }

  /** Simulates a crash. PostgreSQL saves slots lazily, so the slot moves back. @param kept the share of its position that the slot keeps */
  restart(kept: number): void {
    this.slot = Math.floor(this.slot * kept)
  }

  promoteStandby(): void {
    this.now = { ...this.#standby }
    this.rows.length = this.#standbyRows
    this.slot = Math.min(this.slot, this.rows.length)
    this.failovers += 1
  }

  /** Applies the new rows of `sender`, as a subscription does. @returns the rows that this cluster already had */
  apply(sender: Database): readonly number[] {
    const sent = sender.rows.slice(Math.max(sender.slot, this.now.origin))
    const twice = sent.filter((row) => this.rows.includes(row))
    this.rows.push(...sent.filter((row) => !twice.includes(row)))
    // The sequence is reset, because any applied change could be a TRUNCATE ... RESTART IDENTITY.
    if (sent.length > 0) Object.assign(this.now, { origin: sender.rows.length, sequence: 0 })
    sender.slot = sender.rows.length
    return twice
  }

  /** Models the SQL of `src/upgrade/following/` on this cluster. */
  server(run: Statement): SideServer {
    const change = (name: keyof SideServer, step: number, changes: Partial<Durable>): Promise<void> =>
      run(name, () => {
        const isOver = name === 'setFollowing' ? this.now.step !== step : this.now.step > step
        if (isOver) throw new ServerRefused(`step ${step} is over`, 'P0001')
        Object.assign(this.now, changes)
      })
    const position = (step: number) => (): string | null =>
      this.now.isOpen || this.now.step !== step ? null : String(this.rows.length)
    return {
      state: () => run('state', () => ({ ...this.now, areSubscriptionsEnabled: this.now.follows })),
      set: (state) => change('set', state.step, state),
      hasNewLeader: () => run('hasNewLeader', () => this.failovers > 0),
      setFollowing: ({ step }, follows) => change('setFollowing', step, { follows }),
      followFrom: ({ step }, origin) => change('followFrom', step, { origin: Number(origin) }),
      followers: async () => [],
      setHosts: async () => {},
      skipOwnWal: async ({ step }) => {
        const end = Number(await run('closedPosition', position(step)))
        await run('skipOwnWal', () => (this.slot = Math.max(this.slot, end)))
      },
      closedPosition: (step) => run('closedPosition', position(step)),
      transactionsOlderThan: () => run('transactionsOlderThan', () => 0),
      lastPosition: (step) => run('lastPosition', position(step)),
      laggards: ({ step }, end) =>
        run('laggards', () => (this.slot < Number(end) || this.#standby.step <= step ? 'follower or standby' : null)),
      sequences: () => run('sequences', () => new Map([['ids', String(this.now.sequence)]])),
      setSequences: async (_database, values, step) => {
        if (values.has('ids')) await change('setSequences', step, { sequence: Number(values.get('ids')) })
      },
    }
  }
}
