import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { type Budget, budgetOf, type Clock } from '../../ports/clock.ts'
import { MAINTENANCE_DATABASE } from '../check/inspect.ts'
import { moveBegun, moveCalledOff, moveDone, otherSide, type Side, type UpgradeRecord } from '../core/record.ts'
import { setFollowing } from '../following/following.ts'
import { type CopiedSequences, copySequences } from '../following/sequences.ts'
import { lastPosition, skipOwnWal } from '../following/side.ts'
import { type Server, ServerRefused } from '../server.ts'
import { readRecord, type StoredRecord, type Tree, writeRecord } from './record-store.ts'

/** One side as the tool sees it. */
export interface MovingSide {
  readonly server: Server
  /** Has the agent of its leader do what the record says now. @returns why it is not done; `null`: it is */
  readonly follow: () => Promise<string | null>
}

export interface Move {
  readonly clock: Clock
  /** Of the old cluster, where the record is. */
  readonly tree: Tree
  readonly sides: Readonly<Record<Side, MovingSide>>
  /** Clients wait so long at most. Then they go on where they were. */
  readonly limitMs: number
  readonly signal: AbortSignal
}

export interface MoveStep {
  readonly name: string
  readonly tookMs: number
}

export type Moved =
  | { readonly kind: 'moved'; readonly heldMs: number; readonly steps: readonly MoveStep[] }
  | { readonly kind: 'called off'; readonly reason: string }

const POLL_MS = 2
const STORE_LIMIT_MS = 5000
/** The agents call a move off that nobody ends; so the tool has to know before that what became of it. */
const OUTCOME_LIMIT_MS = 20_000

/** Why a move does not go on. */
class Obstacle extends Error {}

/**
 * Has clients wait, lets the other side get all that they have written, and lets them go on there. Whatever fails before the record says
 * that they have moved, they go on where they were; what fails afterwards is done by the agents.
 */
export async function moveClients(move: Move, stored: StoredRecord): Promise<Moved> {
  const { clock, tree, sides, limitMs } = move
  const { record } = stored
  const [from, to] = [sides[record.clients], sides[otherSide(record.clients)]]
  const databases = Object.keys(record.slots)
  const copied = new Map<string, CopiedSequences>()
  const sequences = async (): Promise<void> => {
    await Promise.all(
      databases.map(async (database) => {
        const known = copied.get(database) ?? new Map<string, string>()
        copied.set(database, await copySequences({ from: from.server, to: to.server, database }, known))
      }),
    )
  }
  // What takes long is done while clients still work; only the rest is left for the time in which they wait.
  await sequences()
  for (let round = 0; round < 2; round += 1) await skipOwnWal(to.server, record.slots)

  let held = clock.now()
  const steps: MoveStep[] = []
  const step = async <T>(name: string, work: Promise<T>): Promise<T> => {
    const began = clock.now()
    const result = await work
    steps.push({ name, tookMs: elapsedMs(began, clock.now()) })
    return result
  }
  const begun = moveBegun(record)
  try {
    const written = await step('record', writeRecord(tree, stored, begun, storeBudget(move)))
    if (written.kind === 'refused')
      return { kind: 'called off', reason: 'somebody else has changed the configuration of the cluster: try again' }
    if (written.kind === 'unknown') throw new Obstacle(`the store does not answer: ${written.reason}`)
    held = clock.now()
    const deadline = later(held, limitMs)
    await step('hold', bothFollow(from, to))
    const position = await step('close', closed(move, from.server, begun.step, deadline))
    const [own] = await step(
      'drain',
      Promise.all([
        readRecord(tree, storeBudget(move)),
        drained(move, from.server, { position, slots: Object.values(record.slots), deadline }),
        sequences(),
      ]),
    )
    await step('turn', turned(to.server, begun))
    if (own.kind !== 'done' || own.value?.record.step !== begun.step)
      throw new Obstacle(
        own.kind === 'done' ? 'somebody has called it off' : `the store does not answer: ${own.reason}`,
      )
    const done = await step('record', writeRecord(tree, own.value, moveDone(begun), storeBudget(move)))
    if (done.kind !== 'done') throw new Obstacle(done.reason)
  } catch (error) {
    if (!(error instanceof Obstacle) && !(error instanceof ServerRefused)) throw error
    const outcome = await settle(move, begun)
    if (outcome !== 'moved') {
      await Promise.all([from.follow(), to.follow()])
      return { kind: 'called off', reason: error.message }
    }
  }
  const problem = await step('open', to.follow())
  const heldMs = elapsedMs(held, clock.now())
  // Nobody waits for the old side any more; it begins to follow.
  await from.follow()
  if (problem !== null)
    return {
      kind: 'called off',
      reason: `the clients belong to the other side, and its agent opens it soon: ${problem}`,
    }
  return { kind: 'moved', heldMs, steps }
}

async function bothFollow(from: MovingSide, to: MovingSide): Promise<void> {
  const problems = await Promise.all([from.follow(), to.follow()])
  const problem = problems.find((one) => one !== null)
  if (problem) throw new Obstacle(problem)
}

/** @returns the position behind the last thing that a client has written */
async function closed({ clock, signal }: Move, server: Server, step: number, deadline: Instant): Promise<string> {
  for (;;) {
    const position = await lastPosition(server, step)
    if (position !== null) return position
    if (clock.now() > deadline || signal.aborted) throw new Obstacle('sessions of clients do not end')
    await clock.sleep(POLL_MS, signal)
  }
}

/** Until the other side has everything, and every standby that could be promoted knows that this side is closed. */
async function drained(
  { clock, signal }: Move,
  server: Server,
  {
    position,
    slots,
    deadline,
  }: { readonly position: string; readonly slots: readonly string[]; readonly deadline: Instant },
): Promise<void> {
  const names = slots.map((slot) => `'${slot}'`).join(', ')
  const sql = `SELECT string_agg(name, ', ') FROM (
    SELECT slot_name::text AS name FROM pg_catalog.pg_replication_slots WHERE slot_name IN (${names}) AND confirmed_flush_lsn < '${position}'
    UNION ALL SELECT application_name FROM pg_catalog.pg_stat_replication WHERE state = 'streaming' AND flush_lsn < '${position}') AS behind`
  for (;;) {
    const [row] = await server.rows(MAINTENANCE_DATABASE, sql)
    const behind = row?.[0] ?? null
    if (behind === null) return
    if (clock.now() > deadline || signal.aborted) throw new Obstacle(`these are too far behind: ${behind}`)
    await clock.sleep(POLL_MS, signal)
  }
}

/**
 * The side that clients come to follows no more, and does not send back what it has got. Nobody else writes to it before the record says that
 * clients have moved.
 */
async function turned(server: Server, { step, slots }: UpgradeRecord): Promise<void> {
  await setFollowing(server, Object.keys(slots), { step, follows: false })
  await Promise.all(
    Object.entries(slots).map(([database, slot]) =>
      server.rows(
        database,
        `SELECT pg_catalog.pg_replication_slot_advance('${slot}', pg_catalog.pg_current_wal_flush_lsn())`,
      ),
    ),
  )
}

/** Finds out what became of a move, and calls it off if nothing has. */
async function settle(move: Move, begun: UpgradeRecord): Promise<'moved' | 'called off'> {
  const { clock, tree } = move
  const deadline = later(clock.now(), OUTCOME_LIMIT_MS)
  while (clock.now() < deadline) {
    const found = await readRecord(tree, storeBudget(move))
    if (found.kind === 'done' && found.value) {
      const { record } = found.value
      if (record.step < begun.step) return 'called off'
      if (!record.isMoving) return record.clients === begun.clients ? 'called off' : 'moved'
      // Only one of the two can win: this, or an answer that was lost.
      if ((await writeRecord(tree, found.value, moveCalledOff(record), storeBudget(move))).kind === 'done')
        return 'called off'
    }
    await clock.sleep(100, new AbortController().signal)
  }
  throw new Error(
    'The store does not answer. The agents let clients go on as soon as it does: matriarchctl upgrade status',
  )
}

/** Also for a tool that was told to end: it has to bring to an end what it has begun. */
function storeBudget({ clock }: Move): Budget {
  const budget = budgetOf(clock, STORE_LIMIT_MS, AbortSignal.timeout(STORE_LIMIT_MS))
  return budget
}
