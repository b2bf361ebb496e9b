/**
 * All output of the Raft core goes through a flush. A flush is a coroutine that sends messages itself and pauses where it needs the disk: it
 * yields what is to be written, and its caller resumes it once that is synced. So no caller can get the order wrong, and a caller that fails or
 * stops in the middle has sent nothing that depends on the write.
 *
 * Invariants: a vote or an acknowledgement leaves only after the state in which it was made is on the disk. An entry is handed out for applying
 * once, in order, and only when it is on this disk. Messages and ticks may arrive during the pause; what they cause belongs to the next flush.
 */
import { advanceCommit } from './replication.ts'
import type { State } from './state.ts'
import type { Learned, Message, MessageKind, Write } from './types.ts'

/**
 * These messages may be sent before the sync, because they promise nothing about the sender's log. So a leader replicates while it writes its
 * own copy.
 */
const SENDABLE_BEFORE_SYNC: ReadonlySet<MessageKind> = new Set([
  'append',
  'heartbeat',
  'snapshot',
  'campaign-now',
  'read-index',
  'read-index-answer',
])

/** @returns what the state machine has to process, or `null` if there was nothing to do */
export function* flush(state: State, send: (message: Message) => void): Generator<Write, Learned | null, void> {
  const { log, hardState, outbox, reads } = state
  state.syncTicks = 0
  const { snapshot, entries } = log.beginSave()
  const committed = log.unapplied()
  // The hard state is the current term and this member's vote in it. It is replaced on each change, so identity shows whether it is saved.
  const isTermSaved = hardState === state.savedHardState
  const needsDisk = !isTermSaved || snapshot !== null || entries.length > 0
  if (!needsDisk && committed.length + outbox.length + reads.length === 0) return null
  state.outbox = []
  state.reads = []

  // After a crash, a term that is not on the disk yet could be used twice, so nothing is sent before it is synced.
  const isEarly = ({ body }: Message): boolean => isTermSaved && SENDABLE_BEFORE_SYNC.has(body.kind)
  for (const message of outbox) if (isEarly(message)) send(message)
  if (needsDisk) yield { snapshot, entries, hardState: isTermSaved ? null : hardState }
  for (const message of outbox) if (!isEarly(message)) send(message)

  if (!isTermSaved || entries.length > 0) state.lastSyncTicks = state.syncTicks
  state.savedHardState = hardState
  log.endSave()
  log.applied = Math.max(log.applied, committed.at(-1)?.index ?? 0)
  if (state.role === 'leader') advanceCommit(state)
  return { snapshot, committed, reads }
}
