// The cutover and the rollback of a major upgrade by logical replication, as `matriarchctl` runs them. Both move the clients from one cluster to
// the other without losing a commit. The upgrade record in the DCS says which cluster serves the clients (`record.clients`), and the agent of each
// leader opens or closes its cluster accordingly.

import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { type Budget, type Clock, pollUntil, withBudget } from '../../ports/clock.ts'
import { moveBegun, moveCalledOff, moveDone, otherSide, type Side, type UpgradeRecord } from '../core/record.ts'
import { ServerRefused } from '../server.ts'
import { readRecord, type StoredRecord, type Tree, writeRecord } from './record-store.ts'
import type { SideServer } from './side-server.ts'

/** One of the two clusters of a logical upgrade, as `matriarchctl` sees it. */
export interface MovingSide {
  readonly primary: SideServer
  /**
   * Makes the agent of this cluster's leader apply the present upgrade record.
   * @returns the reason why it has not, or `null` if it has
   */
  readonly applyRecord: () => Promise<string | null>
}

export interface Move {
  readonly clock: Clock
  /** The DCS keys of the old cluster, which hold the upgrade record. */
  readonly tree: Tree
  readonly sides: Readonly<Record<Side, MovingSide>>
  /** Clients wait at most this long. Then they continue where they were. */
  readonly limitMs: number
  /** Transactions that are still open after half of `limitMs` are terminated. If this is false, they make the cutover or rollback be called off. */
  readonly endsTransactions: boolean
  readonly signal: AbortSignal
}

export interface MoveStep {
  readonly name: string
  readonly tookMs: number
}

/**
 * `heldMs` is how long clients have waited. `not open yet`: the move is recorded and final, but the other cluster's leader has not yet opened it to
 * clients.
 */
export type MoveOutcome =
  | { readonly kind: 'moved'; readonly heldMs: number; readonly steps: readonly MoveStep[] }
  | { readonly kind: 'called off'; readonly reason: string }
  | { readonly kind: 'not open yet'; readonly reason: string }

const POLL_MS = 2
/**
 * A pause just before clients are held, and again just after. It keeps other work of the upgrade from prolonging their wait, because both clusters
 * often share their hosts.
 */
const SETTLE_MS = 200
const STORE_LIMIT_MS = 5000
/**
 * How long `matriarchctl` tries to learn the outcome of a failed cutover or rollback. After that, it leaves the matter to the agents, which call
 * off an abandoned one.
 */
const OUTCOME_LIMIT_MS = 20_000

/** Why a cutover or rollback does not go on. */
class Obstacle extends Error {}

/**
 * Makes a cutover or a rollback (a move). It holds the clients, waits until the other cluster has all that they have written, and lets them continue
 * there. If anything fails before the upgrade record says that they have moved, they continue where they were. If anything fails afterwards, the
 * agents complete the move.
 *
 * The timed steps are:
 * - `record` and `ready`: write that the move has begun, and have the other cluster apply that.
 * - `hold` and `close`: have the clients' cluster apply it too, which makes them wait, and wait for their last write.
 * - `drain`: wait until the other cluster has that write.
 * - `turn`: reverse the replication, and copy the sequences.
 * - `record` and `open`: write that the clients have moved, and have the other cluster admit them.
 */
export async function moveClients(move: Move, stored: StoredRecord): Promise<MoveOutcome> {
  const { clock, tree, sides, limitMs } = move
  const { record } = stored
  const [from, to] = [sides[record.clients], sides[otherSide(record.clients)]]
  // The slow work is done while clients are still served, so that little is left for the time in which they wait.
  const prepareProblem = await applyRecordOnBoth(from, to)
  if (prepareProblem !== null) return { kind: 'called off', reason: prepareProblem }
  await copySequences(from.primary, to.primary, record)
  // The slots on the cluster that clients move to are advanced past its WAL so far, so that what it has received is not sent back later. The second
  // round skips the WAL that has arrived during the first.
  for (let round = 0; round < 2; round += 1) await to.primary.skipOwnWal(record)

  let heldSince = clock.now()
  const steps: MoveStep[] = []
  const timed = async <T>(name: string, work: Promise<T>): Promise<T> => {
    const began = clock.now()
    const result = await work
    steps.push({ name, tookMs: elapsedMs(began, clock.now()) })
    return result
  }
  const begun = { ...moveBegun(record), patience: { waitMs: Math.ceil(limitMs / 2), endsThem: move.endsTransactions } }
  try {
    const written = await timed(
      'record',
      withDcsBudget(move, (budget) => writeRecord(tree, stored, begun, budget)),
    )
    if (written.kind === 'refused')
      return { kind: 'called off', reason: 'another client has changed the configuration of the cluster: try again' }
    if (written.kind === 'unknown') throw new Obstacle(`the DCS does not answer: ${written.reason}`)
    const begunStored = await timed('ready', prepareHold(move, to, begun))
    heldSince = clock.now()
    const deadline = later(heldSince, limitMs)
    const holdProblem = await timed('hold', from.applyRecord())
    if (holdProblem !== null) throw new Obstacle(holdProblem)
    const position = await timed('close', awaitLastWrite(move, from.primary, begun.step, deadline))
    await timed(
      'drain',
      Promise.all([
        awaitCatchUp(move, from.primary, record, position, deadline),
        checkLeadersUnchanged(from.primary, to.primary),
      ]),
    )
    await timed(
      'turn',
      Promise.all([
        reverseReplication(from.primary, to.primary, begun),
        copySequences(from.primary, to.primary, begun),
      ]),
    )
    const done = await timed(
      'record',
      withDcsBudget(move, (budget) => writeRecord(tree, begunStored, moveDone(begun), budget)),
    )
    if (done.kind !== 'done') throw new Obstacle(done.reason)
  } catch (error) {
    if (!(error instanceof Obstacle) && !(error instanceof ServerRefused)) throw error
    const outcome = await resolveOutcome(move, begun)
    if (outcome !== 'moved') {
      await applyRecordOnBoth(from, to)
      return { kind: 'called off', reason: error.message }
    }
  }
  const problem = await timed('open', to.applyRecord())
  const heldMs = elapsedMs(heldSince, clock.now())
  // The cluster that clients have left begins to subscribe only after they have had time to log in to the other one.
  await clock.sleep(SETTLE_MS, move.signal)
  await from.applyRecord()
  if (problem !== null) return { kind: 'not open yet', reason: problem }
  return { kind: 'moved', heldMs, steps }
}

/**
 * Takes the last steps before clients are held.
 * @returns the upgrade record that has begun this cutover or rollback, with its version
 */
async function prepareHold(move: Move, to: MovingSide, begun: UpgradeRecord): Promise<StoredRecord> {
  const problem = await to.applyRecord()
  if (problem !== null) throw new Obstacle(problem)
  // The new record has woken the agents of the old cluster, and their work should end before clients are held.
  await move.clock.sleep(SETTLE_MS, move.signal)
  const stored = await withDcsBudget(move, (budget) => readRecord(move.tree, budget))
  if (stored.kind !== 'done') throw new Obstacle(`the DCS does not answer: ${stored.reason}`)
  if (stored.value?.record.step !== begun.step) throw new Obstacle('an agent or another command has aborted it')
  return stored.value
}

/** @returns the reason why one cluster's leader has not applied the upgrade record, or `null` if both have */
async function applyRecordOnBoth(from: MovingSide, to: MovingSide): Promise<string | null> {
  const problems = await Promise.all([from.applyRecord(), to.applyRecord()])
  return problems.find((one) => one !== null) ?? null
}

/** @returns an LSN after the last write of a client */
async function awaitLastWrite(
  { clock, signal }: Move,
  server: SideServer,
  step: number,
  deadline: Instant,
): Promise<string> {
  const polling = { everyMs: POLL_MS, limitMs: deadline - clock.now(), signal }
  const position = await pollUntil(clock, polling, () => server.lastPosition(step))
  if (position === null) throw new Obstacle('sessions of clients, or prepared transactions, do not end')
  return position
}

/** Waits until the other cluster has all commits, and until every standby that could be promoted knows that its cluster is closed to clients. */
async function awaitCatchUp(
  { clock, signal }: Move,
  server: SideServer,
  record: UpgradeRecord,
  position: string,
  deadline: Instant,
): Promise<void> {
  for (;;) {
    const behind = await server.laggards(record, position)
    if (behind === null) return
    if (clock.now() > deadline || signal.aborted) throw new Obstacle(`these are too far behind: ${behind}`)
    await clock.sleep(POLL_MS, signal)
  }
}

/**
 * Reverses the replication. The cluster that clients move to stops subscribing, and will not send back what it has received. Nothing else writes
 * to it before the upgrade record says that clients have moved.
 */
async function reverseReplication(from: SideServer, to: SideServer, begun: UpgradeRecord): Promise<void> {
  const position = await to.closedPosition(begun.step)
  if (position === null) throw new Obstacle('the other cluster is not at this step')
  await Promise.all([to.setFollowing(begun, false), from.followFrom(begun, position)])
}

async function checkLeadersUnchanged(...sides: readonly SideServer[]): Promise<void> {
  const changed = await Promise.all(sides.map((side) => side.hasNewLeader()))
  if (changed.includes(true)) throw new Obstacle('one cluster has a new leader, and rows may be missing')
}

/**
 * Copies the values of the sequences that differ. They are final only if the subscriber has applied everything, because a replicated TRUNCATE that
 * arrives later can restart sequences there.
 */
async function copySequences(from: SideServer, to: SideServer, { slots, step }: UpgradeRecord): Promise<void> {
  const copy = async (database: string): Promise<void> => {
    const [wanted, found] = await Promise.all([from.sequences(database), to.sequences(database)])
    await to.setSequences(database, new Map([...wanted].filter(([name, value]) => found.get(name) !== value)), step)
  }
  await Promise.all(Object.keys(slots).map(copy))
}

/** Finds out the outcome of a cutover or rollback, and calls it off if it is still unfinished. */
async function resolveOutcome(move: Move, begun: UpgradeRecord): Promise<'moved' | 'called off'> {
  const { clock, tree } = move
  const deadline = later(clock.now(), OUTCOME_LIMIT_MS)
  while (clock.now() < deadline) {
    const found = await withDcsBudget(move, (budget) => readRecord(tree, budget))
    if (found.kind === 'done' && found.value) {
      const current = found.value
      const { record } = current
      // The write that was to begin the move has not taken effect.
      if (record.step < begun.step) return 'called off'
      if (!record.isMoving) return record.clients === begun.clients ? 'called off' : 'moved'
      // Only one write can succeed: either this one, which calls the cutover or rollback off, or an earlier one that completes it and whose
      // answer was lost.
      const written = await withDcsBudget(move, (budget) => writeRecord(tree, current, moveCalledOff(record), budget))
      if (written.kind === 'done') return 'called off'
    }
    await clock.sleep(100, new AbortController().signal)
  }
  throw new Error(
    'The DCS does not answer. The agents let clients go on as soon as it does: matriarchctl upgrade status',
  )
}

/** Ignores the abort signal, because `matriarchctl` must finish what it has begun even after an interruption. */
function withDcsBudget<T>({ clock }: Move, work: (budget: Budget) => Promise<T>): Promise<T> {
  return withBudget(clock, STORE_LIMIT_MS, new AbortController().signal, work)
}
