/*
 * The DCS adapter for the built-in Raft reaches the group in one of two ways. An agent runs a member of the group itself, and has a local copy of the
 * keys (`MemberBackend`). A tool such as `matriarchctl` asks the members over the network (`ClientBackend`).
 */

import { withBudget } from '../../ports/clock.ts'
import type { RaftGroup } from '../../ports/insight.ts'
import { RaftClient } from '../../raft/client/client.ts'
import type { KeyValue } from '../../raft/kv/history.ts'
import type { KeyAccess } from '../../raft/node/access.ts'
import { type MemberAccess } from '../../raft/node/member-access.ts'
import { RaftNode } from '../../raft/node/node.ts'
import type { NodeDeps } from '../../raft/node/options.ts'
import { replacedGroups } from '../../raft/replica/refounding.ts'
import type { ChangeListener } from '../../raft/replica/replica.ts'
import { openTls } from '../../raft/transport/trust.ts'
import { START_PAUSE_MS, type StartOutcome, type StoreDeps } from '../tree/store.ts'
import type { RaftOptions } from './options.ts'

/** The copy of the keys that a member has. */
export interface LocalKeys extends Pick<MemberAccess, 'isLogWriteSlow' | 'readDespiteSlowDisk' | 'whenCurrent'> {
  /** The index of the last log entry in the copy. */
  readonly index: number
  get(key: string): KeyValue | null
  withPrefix(prefix: string): readonly KeyValue[]
  onChange(listener: ChangeListener): () => void
  /** Calls back when there is a Raft leader after there was none. */
  onLeaderRegained(listener: () => void): () => void
}

/** What the Raft adapter runs on: a member of the group, or a client of it. */
export interface Backend {
  start(signal: AbortSignal): Promise<StartOutcome>
  /** This is available after `start`. */
  readonly access: KeyAccess
  /** Only a member has a local copy. */
  readonly local: LocalKeys | null
  /** Only a member that has started has a group. */
  readonly group?: RaftGroup | null
  close(): Promise<void>
}

/** Runs a member of the Raft group inside the agent. Its `start` waits until that member is a voter and has a leader. */
export class MemberBackend implements Backend {
  readonly #options: RaftOptions
  readonly #deps: StoreDeps & Pick<NodeDeps, 'cluster'>
  #node: RaftNode | null = null

  constructor(options: RaftOptions, deps: StoreDeps & Pick<NodeDeps, 'cluster'>) {
    this.#options = options
    this.#deps = deps
  }

  get node(): RaftNode {
    if (!this.#node) throw new Error('the member of the Raft group was not started')
    return this.#node
  }

  get access(): KeyAccess {
    return this.node.access
  }

  get group(): RaftGroup | null {
    if (!this.#node) return null
    const { membership, joinProgress } = this.#node
    const configured = [...new Set([membership.self, ...this.#options.partners])]
    return { ...membership, configured, ...(joinProgress.kind === 'arrived' ? {} : { waiting: joinProgress.wait }) }
  }

  get local(): LocalKeys {
    return localKeys(this.node)
  }

  async start(signal: AbortSignal): Promise<StartOutcome> {
    const { selfAddress, ...rest } = this.#options
    const { clock, log } = this.#deps
    if (selfAddress === null) return { kind: 'fatal', text: 'raft.self_addr is missing: a member needs an address' }
    const started = await RaftNode.start(
      { selfAddress, ...rest },
      {
        ...this.#deps,
        onOutsiders: (addresses) => this.#reportOutsiders(addresses),
        // With a Raft log that is only slow, a member can keep a lock that it has. With one that fails, it cannot.
        onStorage: (problem) => {
          const isOnlySlow = this.#node?.access.isLogWriteSlow ?? false
          this.#deps.problems?.report('raft_storage', problem ? { error: problem, isOnlySlow } : null)
        },
      },
    )
    if (started.kind === 'impossible') return { kind: 'fatal', text: started.text }
    const { node } = started
    this.#node = node
    for (let waitedMs = 0; ; waitedMs += PAUSE_MS) {
      const { joinProgress, failure } = node
      if (failure !== null) return { kind: 'fatal', text: failure }
      if (joinProgress.kind === 'arrived') return { kind: 'ready', undo: () => this.#leaveAfterRefusedStart(node) }
      // The wait is logged after a second, and then once a minute.
      if (waitedMs === START_PAUSE_MS || (waitedMs > 0 && waitedMs % LOG_AGAIN_MS === 0))
        log.info(`The Raft group is not available yet: ${joinProgress.reason}`)
      await clock.sleep(PAUSE_MS, signal)
      if (signal.aborted) return { kind: 'stopped', reason: joinProgress.reason }
    }
  }

  /**
   * Reports the hosts that do not join this Raft group because their Raft log is from another group. They cannot write a member key, so they cannot
   * report that themselves.
   */
  #reportOutsiders(addresses: readonly string[]): void {
    // Whether `matriarchctl recover` has founded this group in place of an earlier one.
    const isRecovered = this.#node !== null && replacedGroups(this.#node.replica) !== null
    const facts = addresses.length === 0 ? null : { addresses, isRecovered }
    this.#deps.problems?.report('raft_outsider', facts, (text) => this.#deps.log.warning(`raft: ${text}`))
  }

  /**
   * Leaves the group that this member joined during a start that was then refused. A voter that never runs would still count towards the quorum,
   * so the group would tolerate fewer failures.
   */
  async #leaveAfterRefusedStart(node: RaftNode): Promise<void> {
    // A founder of the group, or a member that belonged to it before this start, stays.
    if (!node.hasAskedToJoin) return
    const problem = await withBudget(this.#deps.clock, LEAVE_MS, new AbortController().signal, (budget) =>
      node.leave(budget),
    )
    if (problem === null) this.#deps.log.info('raft: this member has left the group again, for its start was refused')
    else
      this.#deps.log.warning(
        `raft: this member still belongs to the group (${problem}): start it, or take it out by \`matriarchctl raft remove\``,
      )
  }

  async close(): Promise<void> {
    await this.#node?.stop()
  }
}

const PAUSE_MS = 50
const LOG_AGAIN_MS = 60_000
/** An agent that exits waits at most this long to leave the group. */
const LEAVE_MS = 5000

export function localKeys(node: RaftNode): LocalKeys {
  return {
    get index() {
      return node.replica.kvs.index
    },
    get isLogWriteSlow() {
      return node.access.isLogWriteSlow
    },
    readDespiteSlowDisk: (prefix, budget) => node.access.readDespiteSlowDisk(prefix, budget),
    get: (key) => node.replica.kvs.get(key),
    withPrefix: (prefix) => node.replica.kvs.withPrefix(prefix),
    whenCurrent: (budget) => node.access.whenCurrent(budget),
    onChange: (listener) => node.onChange(listener),
    onLeaderRegained: (listener) =>
      node.onLeader((leader) => {
        if (leader !== null) listener()
      }),
  }
}

/** Reaches the group over the network without joining it, as `matriarchctl` does. */
export class ClientBackend implements Backend {
  readonly #options: RaftOptions
  readonly #deps: StoreDeps
  readonly local = null
  #client: RaftClient | null = null

  constructor(options: RaftOptions, deps: StoreDeps) {
    this.#options = options
    this.#deps = deps
  }

  get access(): KeyAccess {
    if (!this.#client) throw new Error('the client of the Raft group was not started')
    return this.#client
  }

  async start(signal: AbortSignal): Promise<StartOutcome> {
    const { selfAddress, partners, password, tls } = this.#options
    const { clock, log } = this.#deps
    const addresses = [...(selfAddress === null ? [] : [selfAddress]), ...partners]
    if (addresses.length === 0) {
      return { kind: 'fatal', text: 'Neither raft.self_addr nor raft.partner_addrs says where the group is' }
    }
    const files = openTls(tls, this.#deps)
    if (typeof files === 'string') return { kind: 'fatal', text: `raft: ${files}` }
    const client = await RaftClient.create({ addresses, password, tls: files }, this.#deps)
    this.#client = client
    let previousReason: string | null = null
    for (;;) {
      const asked = await withBudget(clock, START_PAUSE_MS, signal, (budget) =>
        client.ask({ do: 'membership' }, budget),
      )
      if (asked.kind === 'answer') return { kind: 'ready' }
      if (signal.aborted) return { kind: 'stopped', reason: previousReason ?? asked.reason }
      previousReason = asked.reason
      log.info(`The Raft group is not available yet: ${asked.reason}`)
      await clock.sleep(PAUSE_MS * 10, signal)
      if (signal.aborted) return { kind: 'stopped', reason: asked.reason }
    }
  }

  async close(): Promise<void> {
    await this.#client?.close()
  }
}
