import type { Json } from '../../cluster/json.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { ClusterView } from '../../cluster/view.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { RequestAnswer } from '../../ports/control.ts'
import type { Log } from '../../ports/log.ts'
import type { Routers } from '../../ports/routers.ts'
import {
  isOpen,
  moveCalledOff,
  parseUpgradePointer,
  parseUpgradeRecord,
  type Side,
  type UpgradeRecord,
} from '../core/record.ts'
import { serversOf } from '../following/following.ts'
import { readRecord, type StoredRecord, type Tree, writeRecord } from './record-store.ts'
import type { SideServer } from './side-server.ts'

export interface KeeperFacts {
  readonly scope: string
  /** `upgrade` in the dynamic configuration of this cluster. */
  readonly section: Json | undefined
  /** It is the leader, and its server can be written to. */
  readonly leads: boolean
}

export interface KeeperParts {
  readonly clock: Clock
  readonly log: Log
  readonly facts: () => KeeperFacts
  /** The tree of any cluster in the same store. */
  readonly tree: (scope: string, budget: Budget) => Promise<Tree>
  readonly server: SideServer
  readonly routers: Pick<Routers, 'hold' | 'release'>
  /** What routers are told has changed. */
  readonly onChange: () => void
}

/** What routers have to know of this side. */
export interface Routed {
  /** The name under which clients know both sides. */
  readonly scope: string
  readonly step: number
  readonly isOpen: boolean
  /** REST addresses of the members of the other side. */
  readonly members: Readonly<Record<string, string>>
}

/** A move that nobody brings to its end is called off after so long: its tool has died, or its host. */
const ABANDONED_MS = 10_000
/** Poolers are waited for so long before open transactions are ended. */
const HOLD_MS = 1000
const LOOK_LIMIT_MS = 5000
/** A slot that nobody reads keeps all WAL. */
const SKIP_EVERY_MS = 60_000

/**
 * Keeps one side of an upgrade as the record wants it: open or closed, following or not. Each member has one, and that of the leader is at
 * work. It looks in each cycle, so whatever died in the middle of a move, one side is open again soon, and never both.
 */
export class UpgradeKeeper {
  readonly #parts: KeeperParts
  #routed: Routed | null = null
  #isBusy: Promise<unknown> = Promise.resolve()
  #looks = 0
  #moving: { readonly step: number; readonly since: Instant } | null = null
  #skippedAt: Instant | null = null
  #told = ''
  #isSubscribed = false
  /** Servers of the other side of which the subscriptions were told by this leader. */
  #hosts: readonly string[] = []

  constructor(parts: KeeperParts) {
    this.#parts = parts
  }

  /** `null`: this cluster is not being upgraded. */
  get routed(): Routed | null {
    return this.#routed
  }

  /** To be called in each cycle. Never waits. */
  notice(): void {
    const { section } = this.#parts.facts()
    if (section === undefined || section === null) {
      if (this.#routed) this.#route(null)
      return
    }
    if (this.#looks === 0) void this.follow(new AbortController().signal)
  }

  /** Makes this side what the record says now, and ends when it is so. */
  async follow(signal: AbortSignal): Promise<RequestAnswer> {
    this.#looks += 1
    const turn = this.#isBusy.then(() =>
      withBudget(this.#parts.clock, LOOK_LIMIT_MS, signal, (budget) => this.#look(budget)),
    )
    this.#isBusy = turn.catch(() => undefined)
    try {
      return this.#tell(await turn)
    } catch (error) {
      return this.#tell({ ok: false, text: error instanceof Error ? error.message : String(error) })
    } finally {
      this.#looks -= 1
    }
  }

  #tell(answer: RequestAnswer): RequestAnswer {
    if (answer.text !== this.#told) {
      this.#told = answer.text
      const { log } = this.#parts
      if (answer.ok) log.info(`Upgrade: ${answer.text}`)
      else log.warning(`Upgrade: ${answer.text}`)
    }
    return answer
  }

  async #look(budget: Budget): Promise<RequestAnswer> {
    const { facts, tree } = this.#parts
    const { scope, section, leads } = facts()
    const pointer = parseUpgradePointer(section)
    if (!pointer && !parseUpgradeRecord(section)) return { ok: false, text: 'the section upgrade cannot be read' }
    if (pointer && pointer.finishedAt !== null) {
      // Routers that still know the name of the old cluster find this one by it.
      this.#route({ scope: pointer.of, step: pointer.finishedAt, isOpen: true, members: {} })
      return { ok: true, text: 'the upgrade is finished' }
    }
    const side: Side = pointer ? 'new' : 'old'
    const home = await tree(pointer?.of ?? scope, budget)
    const read = await readRecord(home, budget)
    // Who does not know changes nothing.
    if (read.kind !== 'done') return { ok: false, text: `the store does not answer: ${read.reason}` }
    if (!read.value) return this.#withoutRecord(pointer?.of ?? scope)
    const { record, view } = read.value
    const isHere = isOpen(record, side)
    const routed = (members: Routed['members']): Routed => ({
      scope: record.routedAs ?? pointer?.of ?? scope,
      step: record.step,
      isOpen: isHere,
      members,
    })
    if (!leads) {
      this.#hosts = []
      const other = await this.#otherSide(side, record, view, budget)
      this.#route(routed(other ? addressesOf(other) : (this.#routed?.members ?? {})))
      return { ok: true, text: 'this member does not lead' }
    }
    if (await this.#callOff(home, read.value, budget)) return this.#look(budget)
    const problem = await this.#settle(record, side, budget.signal)
    if (problem !== null) return { ok: false, text: problem }
    this.#route(routed(this.#routed?.members ?? {}))
    if (!record.isMoving) {
      this.#parts.routers.release()
      // Clients do not wait for this.
      void this.#otherSide(side, record, view, budget).then((other) => other && this.#learnMembers(record, other))
    }
    return { ok: true, text: `step ${record.step}: this side is ${isHere ? 'open' : 'closed'}` }
  }

  /** The upgrade was aborted, or the old cluster removed: this side stays as its server last was. */
  async #withoutRecord(scope: string): Promise<RequestAnswer> {
    const found = this.#routed ? null : await this.#parts.server.state()
    if (found) this.#route({ scope, step: found.step, isOpen: found.isOpen, members: {} })
    return { ok: false, text: `${scope} has no record of the upgrade` }
  }

  /** @returns `null`: it cannot be read now */
  async #otherSide(
    side: Side,
    { peer }: UpgradeRecord,
    home: ClusterView,
    budget: Budget,
  ): Promise<ClusterView | null> {
    if (side === 'new') return home
    try {
      const loaded = await (await this.#parts.tree(peer, budget)).load(budget)
      return loaded.kind === 'done' ? loaded.value : null
    } catch {
      return null
    }
  }

  /** Routers hear the members of both sides, and subscriptions look for the primary among those of the other one. */
  async #learnMembers(record: UpgradeRecord, other: ClusterView): Promise<void> {
    // A later look may have ended meanwhile: only the addresses are changed.
    this.#route(this.#routed && { ...this.#routed, members: addressesOf(other) })
    const servers = serversOf(other)
    const hosts = servers.map(({ host, port }) => `${host}:${port}`)
    // Each change interrupts the following: a member that has left is no reason for one.
    if (!this.#isSubscribed || hosts.every((host) => this.#hosts.includes(host))) return
    this.#hosts = hosts
    await this.#parts.server.setHosts(record, servers).catch((error: unknown) => {
      this.#hosts = []
      this.#parts.log.warning(`Upgrade: the subscriptions do not know all members of the other side: ${String(error)}`)
    })
  }

  /** @returns why the server is not as it should be; `null`: it is */
  async #settle(record: UpgradeRecord, side: Side, signal: AbortSignal): Promise<string | null> {
    const { server, clock, routers } = this.#parts
    const wanted = { step: record.step, isOpen: isOpen(record, side) }
    const found = await server.state()
    if (!found) return 'this cluster is not prepared yet'
    this.#isSubscribed = found.follows !== null
    if (!this.#isSubscribed) this.#hosts = []
    // Routers first: clients that wait see no error when their sessions end.
    if (found.isOpen && record.isMoving) await routers.hold('upgrade', HOLD_MS, signal)
    if (found.step !== wanted.step || found.isOpen !== wanted.isOpen) await server.set(wanted)
    if (record.isMoving || record.isFinished) return null
    // An open side still follows if its last leader was lost in the middle of a move: each row would go round for ever.
    if (found.follows === wanted.isOpen) await server.setFollowing(record, !wanted.isOpen)
    if (wanted.isOpen) return null
    if (this.#skippedAt === null || elapsedMs(this.#skippedAt, clock.now()) >= SKIP_EVERY_MS) {
      this.#skippedAt = clock.now()
      await server.skipOwnWal(record)
    }
    return null
  }

  /** @returns whether the record has changed */
  async #callOff(home: Tree, stored: StoredRecord, budget: Budget): Promise<boolean> {
    const { clock, log } = this.#parts
    const { record } = stored
    if (!record.isMoving) {
      this.#moving = null
      return false
    }
    if (this.#moving?.step !== record.step) this.#moving = { step: record.step, since: clock.now() }
    if (elapsedMs(this.#moving.since, clock.now()) < ABANDONED_MS) return false
    log.warning('Upgrade: nobody brings the move to its end: clients go on where they were')
    // Whoever else changes it at the same time wins, or we do: never both.
    await writeRecord(home, stored, moveCalledOff(record), budget)
    return true
  }

  #route(routed: Routed | null): void {
    if (JSON.stringify(routed) === JSON.stringify(this.#routed)) return
    this.#routed = routed
    this.#parts.onChange()
  }
}

function addressesOf({ members }: ClusterView): Readonly<Record<string, string>> {
  return Object.fromEntries(members.flatMap(({ name, data }) => (data.apiUrl ? [[name, data.apiUrl]] : [])))
}
