import { type Version, version } from '../../cluster/keys/stored.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Lease } from '../../ports/dcs.ts'
import { conditionHolds } from '../tree/conditions.ts'
import type { Mirror } from '../tree/mirror.ts'
import type { HeldKey, ProlongOutcome, Write, WriteOutcome } from '../tree/tree.ts'
import { asKeys, type Node, NodeReader, type Nodes, storedValue, ZnodeReadError } from './nodes.ts'
import { REVOCATION_GUARD_KEY, stepsFor } from './plan.ts'
import type { Session } from './session.ts'
import type { Connection } from './wire/connection.ts'
import {
  type AclEntry,
  ANY_VERSION,
  multi,
  REQUEST,
  readMulti,
  type Step,
  ZK_ERROR,
  zkErrorText,
} from './wire/protocol.ts'

interface Deps {
  readonly session: Session
  readonly base: string
  readonly acl: readonly AclEntry[]
  readonly mirror: Mirror | null
}

/** The most attempts for one write, while its znodes keep changing between the read and the write. */
const ATTEMPTS_MAX = 8
/** The largest request in bytes. By default a server closes the connection on which a longer one arrives. */
const REQUEST_MAX_BYTES = 1_048_000
/** After these errors the next attempt may succeed, on a new connection if the server has closed the current one. */
const SESSION_ERRORS: readonly number[] = [ZK_ERROR.sessionExpired, ZK_ERROR.sessionMoved]
const FORBIDDEN: readonly number[] = [
  ZK_ERROR.noAuth,
  ZK_ERROR.invalidAcl,
  ZK_ERROR.authFailed,
  ZK_ERROR.noChildrenForEphemerals,
]

/**
 * Makes conditional writes to ZooKeeper, whose transactions can check only the versions of znodes, not their content. So it reads the znodes of the
 * conditions, and then writes in one transaction that fails if they have changed. In that case it starts again.
 * After an attempt without an answer the write may have been applied. From then on it is reported as applied if the znode shows it,
 * and never as refused.
 */
export class ZnodeWriter {
  readonly #deps: Deps

  constructor(deps: Deps) {
    this.#deps = deps
  }

  async write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { session } = this.#deps
    let mayHaveApplied = false
    let reason = 'others keep changing it'
    for (let round = 1; round <= ATTEMPTS_MAX; round += 1) {
      const connection = await session.connected(budget, write.effort)
      if (typeof connection === 'string') return { kind: 'unknown', reason: connection }
      const outcome: WriteOutcome | Retry =
        round === 1 && this.#isOwnKeyOverwrite(write)
          ? await this.#send(write, [this.#overwriteStep(write)], { connection, mayHaveApplied, budget })
          : await this.#attempt(write, connection, mayHaveApplied, budget)
      if (outcome.kind !== 'again') return outcome
      mayHaveApplied ||= outcome.mayHaveApplied
      reason = outcome.reason ?? reason
      // With the effort `once`, a write is repeated only after a znode has changed under it, and not after a failure, which has a `reason`.
      if (budget.signal.aborted || (outcome.reason !== undefined && write.effort === 'once')) break
    }
    return { kind: 'unknown', reason }
  }

  /**
   * Confirms that this session still holds the key, and returns its lease. A quorum confirms that the znode exists, and the owner is then read on the
   * same connection, so that the read is no older than the confirmation. The confirmation changes nothing, so it wakes no watcher.
   */
  async confirmOwnership({ key, text }: Pick<HeldKey, 'key' | 'text'>, budget: Budget): Promise<ProlongOutcome> {
    const { session } = this.#deps
    for (;;) {
      const connection = await session.connected(budget, 'persist')
      if (typeof connection === 'string') return { kind: 'unknown', reason: connection }
      const check: Step = { kind: 'check', path: this.#path(key), version: ANY_VERSION }
      const confirming = session.ask(connection, REQUEST.multi, multi([check]), readMulti, budget)
      // A server answers a session in order, so this read is no older than the confirmation.
      const read = await this.#read(connection, [key], budget, { catchUp: false })
      const confirmed = await confirming
      if (confirmed.kind === 'answer' && confirmed.value.kind === 'refused') {
        const { fault } = confirmed.value
        if (fault === ZK_ERROR.noNode) return { kind: 'not-held' }
        return { kind: FORBIDDEN.includes(fault) ? 'forbidden' : 'unknown', reason: zkErrorText(fault) }
      }
      if (confirmed.kind === 'answer' && !(read instanceof ZnodeReadError)) {
        const node = read.found.get(key)
        if (node?.text !== text || node.stat.owner !== session.id) return { kind: 'not-held' }
        return { kind: 'kept', lease: session.lease(confirmed.sentAt) }
      }
      if (confirmed.kind === 'error') connection.close(`ZooKeeper answered ${zkErrorText(confirmed.code)}`)
      if (budget.signal.aborted || connection.ended === null) {
        const reason = confirmed.kind === 'lost' ? confirmed.reason : read instanceof ZnodeReadError ? read.message : ''
        return { kind: 'unknown', reason }
      }
    }
  }

  /** Deletes all znodes of the cluster, and lists them again until none is left. */
  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { session, base } = this.#deps
    for (;;) {
      const connection = await session.connected(budget, 'persist')
      if (typeof connection === 'string') return { kind: 'unknown', reason: connection }
      try {
        const reader = new NodeReader(session, connection, base, budget)
        reader.catchUp()
        const paths = await reader.paths()
        if (paths.length === 0) return { kind: 'applied', version: null, lease: null }
        for (const path of paths) {
          const step: Step = { kind: 'delete', path, version: ANY_VERSION }
          const asked = await session.ask(connection, REQUEST.multi, multi([step]), readMulti, budget)
          const fault = asked.kind === 'answer' && asked.value.kind === 'refused' ? asked.value.fault : 0
          if (FORBIDDEN.includes(fault))
            return { kind: 'forbidden', reason: `ZooKeeper answered ${zkErrorText(fault)}` }
        }
      } catch (error) {
        if (!(error instanceof ZnodeReadError)) throw error
        if (budget.signal.aborted || error.code !== null) return { kind: 'unknown', reason: error.message }
      }
    }
  }

  /** Reads the znodes that the write depends on, checks its conditions, and sends the transaction. */
  async #attempt(
    write: Write,
    connection: Connection,
    mayHaveApplied: boolean,
    budget: Budget,
  ): Promise<WriteOutcome | Retry> {
    const { session, acl } = this.#deps
    const { key, newValue, onlyIf } = write
    const keys = [
      ...(write.strictVersion ? [REVOCATION_GUARD_KEY] : []),
      key,
      ...onlyIf.flat().map((condition) => condition.key),
    ]
    const nodes = await this.#read(connection, keys, budget)
    if (nodes instanceof ZnodeReadError) {
      if (nodes.code === null || SESSION_ERRORS.includes(nodes.code)) return again(nodes.message, false)
      return { kind: mayHaveApplied ? 'unknown' : 'forbidden', reason: nodes.message }
    }
    const node = nodes.found.get(key)
    const present = node ? storedValue(key, node) : null
    // The znode already has the wanted text and, if it is to be ephemeral, belongs to this session.
    const isOurs =
      newValue !== null && present?.text === newValue.text && (!newValue.onSession || node?.stat.owner === session.id)
    if (mayHaveApplied && (newValue ? isOurs : present === null)) {
      const lease = newValue?.onSession ? await this.#leaseOf(key, newValue.text, budget) : null
      return { kind: 'applied', version: present?.version ?? null, lease }
    }
    const known = asKeys(nodes)
    const conditions = onlyIf.find((alternative) => alternative.every((condition) => conditionHolds(condition, known)))
    if (!conditions) {
      if (mayHaveApplied) return { kind: 'unknown', reason: 'an attempt without an answer may still be carried out' }
      const lease = isOurs && newValue.onSession ? await this.#leaseOf(key, newValue.text, budget) : null
      return { kind: 'not-applied', present, lease }
    }
    // See `REVOCATION_GUARD_KEY`. A write with `strictVersion` leaves its znode at a version above 0, so one at version 0 has been created anew.
    if (write.strictVersion && !nodes.found.has(REVOCATION_GUARD_KEY))
      return { kind: 'unknown', reason: `the key ${REVOCATION_GUARD_KEY} is missing` }
    if (write.strictVersion && newValue === null && node?.stat.version === 0)
      return { kind: 'unknown', reason: `${key} was recreated and cannot be distinguished from a later one` }
    const path = (name: string): string => this.#path(name)
    const steps = stepsFor(write, conditions, nodes.found, { path, session: session.id, acl })
    if (steps.length === 0) return { kind: 'applied', version: null, lease: null }
    return this.#send(write, steps, { node, connection, mayHaveApplied, budget })
  }

  /** Whether this is an unconditional write of this member's own key. No other member writes that key, so it need not be read first. */
  #isOwnKeyOverwrite({ key, newValue, onlyIf }: Write): boolean {
    const { mirror, session } = this.#deps
    // The mirror must show that this session owns the znode, and that its text really changes.
    const known = mirror?.ready && newValue?.onSession ? mirror.cache.get(key) : null
    const isConditional = onlyIf.some((conditions) => conditions.length > 0)
    return !isConditional && known !== null && known.text !== newValue?.text && known.session === String(session.id)
  }

  #overwriteStep({ key, newValue }: Write): Step {
    return { kind: 'set', path: this.#path(key), text: newValue?.text ?? '', version: ANY_VERSION }
  }

  /** Sends the steps as one transaction, and turns the answer into the outcome of the write or a `Retry`. */
  async #send(
    write: Write,
    steps: readonly Step[],
    { node, connection, mayHaveApplied, budget }: Sending,
  ): Promise<WriteOutcome | Retry> {
    const { session } = this.#deps
    const { key, newValue } = write
    const body = multi(steps)
    if (body.length > REQUEST_MAX_BYTES) {
      return {
        kind: 'forbidden',
        reason: `${key} has ${body.length} bytes, more than ZooKeeper takes (1 MiB)`,
        isTooLarge: true,
      }
    }
    const asked = await session.ask(connection, REQUEST.multi, body, readMulti, budget)
    if (asked.kind === 'lost') return again(asked.reason, asked.sent)
    if (asked.kind === 'error') return this.#handleRefusal(asked.code, steps[0], connection, mayHaveApplied, budget)
    const { value: outcome, zxid, sentAt } = asked
    if (outcome.kind === 'refused') {
      return this.#handleRefusal(outcome.fault, steps[outcome.step], connection, mayHaveApplied, budget)
    }
    // A key's version is the ID of the transaction (zxid) that last wrote it. If the steps end with a mere check, the key keeps its version.
    const isUnchanged = steps.at(-1)?.kind === 'check'
    const written = isUnchanged && node ? String(node.stat.writtenBy) : String(zxid)
    this.#updateCache(write, node, version(written))
    const lease = newValue?.onSession ? session.lease(sentAt) : null
    return { kind: 'applied', version: newValue ? version(written) : null, lease }
  }

  async #handleRefusal(
    fault: number,
    step: Step | undefined,
    connection: Connection,
    mayHaveApplied: boolean,
    budget: Budget,
  ): Promise<WriteOutcome | Retry> {
    const reason = `ZooKeeper answered ${zkErrorText(fault)}`
    if (SESSION_ERRORS.includes(fault)) {
      connection.close(reason)
      return again(reason, false)
    }
    if (FORBIDDEN.includes(fault)) return { kind: mayHaveApplied ? 'unknown' : 'forbidden', reason }
    if (fault === ZK_ERROR.noNode && step?.kind === 'create') {
      const refusal = await this.#createWithParents(connection, step.path.replace(/\/[^/]*$/, ''), budget)
      if (refusal !== null) return { kind: mayHaveApplied ? 'unknown' : 'forbidden', reason: refusal }
    }
    // A znode has changed since it was read.
    return { kind: 'again', mayHaveApplied: false }
  }

  /** Creates a znode and its missing parents. @returns the reason if ZooKeeper forbids that, and otherwise `null` */
  async #createWithParents(connection: Connection, path: string, budget: Budget): Promise<string | null> {
    const { session, acl } = this.#deps
    const step: Step = { kind: 'create', path, text: '', ephemeral: false, acl }
    const asked = await session.ask(connection, REQUEST.multi, multi([step]), readMulti, budget)
    if (asked.kind !== 'answer' || asked.value.kind === 'applied') return null
    const { fault } = asked.value
    if (FORBIDDEN.includes(fault)) return `ZooKeeper does not let us make ${path}: ${zkErrorText(fault)}`
    const parent = path.replace(/\/[^/]*$/, '')
    if (fault !== ZK_ERROR.noNode || parent === '') return null
    return (
      (await this.#createWithParents(connection, parent, budget)) ?? this.#createWithParents(connection, path, budget)
    )
  }

  /** Returns the lease of an ephemeral key, or `null` unless ZooKeeper confirms that this session holds it. */
  async #leaseOf(key: string, text: string, budget: Budget): Promise<Lease | null> {
    const proven = await this.confirmOwnership({ key, text }, budget)
    return proven.kind === 'kept' ? proven.lease : null
  }

  /** Reads znodes. With `catchUp` the server first catches up with its leader (ZooKeeper's `sync`), so that the answer is not stale. */
  async #read(
    connection: Connection,
    keys: readonly string[],
    budget: Budget,
    { catchUp = true } = {},
  ): Promise<Nodes | ZnodeReadError> {
    const reader = new NodeReader(this.#deps.session, connection, this.#deps.base, budget)
    if (catchUp) reader.catchUp()
    try {
      return await reader.some(keys)
    } catch (error) {
      if (error instanceof ZnodeReadError) return error
      throw error
    }
  }

  #updateCache({ key, newValue }: Write, node: Node | undefined, written: Version): void {
    const { mirror, session } = this.#deps
    if (newValue === null && !node) return
    const owner = newValue?.onSession && session.id !== null ? String(session.id) : null
    mirror?.applyOwnWrite({
      key,
      revision: written,
      newValue: newValue ? { text: newValue.text, version: written, session: owner } : null,
    })
  }

  #path(key: string): string {
    return `${this.#deps.base}/${key}`
  }
}

interface Sending {
  /** The znode as it was read before the write; `undefined` if it was not read. */
  readonly node?: Node | undefined
  readonly connection: Connection
  readonly mayHaveApplied: boolean
  readonly budget: Budget
}

/** The write has to be built again. */
interface Retry {
  readonly kind: 'again'
  readonly mayHaveApplied: boolean
  /** `undefined`: the attempt was refused because a znode had changed. */
  readonly reason?: string
}

function again(reason: string, mayHaveApplied: boolean): Retry {
  return { kind: 'again', reason, mayHaveApplied }
}
