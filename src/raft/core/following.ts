/* The follower's side of replication: each function applies a message of the current leader to the log, and returns the answer. */
import type { RaftLog } from './log.ts'
import type { Body, Message } from './types.ts'

export function onAppend(log: RaftLog, { body }: Message<'append'>): Body {
  const { prevIndex, prevTerm, entries, commit } = body
  // Every leader has the committed entries, so an append that begins among them is accepted even if this member has compacted them.
  if (prevIndex < log.committed) log.checkCommitted([{ index: prevIndex, term: prevTerm }, ...entries])
  else if (!log.matches(prevIndex, prevTerm)) {
    const { index: hint, term: hintTerm } = log.lastPossibleMatch(prevIndex, prevTerm)
    return { kind: 'append-rejected', index: prevIndex, hint, hintTerm }
  }
  log.appendFromLeader(entries)
  return agreeUpTo(log, entries.at(-1)?.index ?? prevIndex, commit)
}

export function onSnapshot(log: RaftLog, { body: { snapshot } }: Message<'snapshot'>): Body {
  const { index, term } = snapshot
  // A log that contains the snapshot's last entry stays, because later entries may have been acknowledged.
  if (index > log.committed && !log.matches(index, term)) log.restore(snapshot)
  return agreeUpTo(log, index, index)
}

/** Entries after `index` may be a former leader's, so this message neither commits nor acknowledges them. */
function agreeUpTo(log: RaftLog, index: number, commit: number): Body {
  log.committed = Math.max(log.committed, Math.min(commit, index))
  return { kind: 'append-accepted', index: Math.max(index, log.committed) }
}

export function onHeartbeat(log: RaftLog, { term, body: { commit, round } }: Message<'heartbeat'>): Body {
  // A disk that was reverted to an earlier state may have brought back entries that the leader has replaced. So the commit index is accepted
  // only if the entry at that index has the leader's own term.
  if (log.matches(commit, term)) log.committed = Math.max(log.committed, commit)
  return { kind: 'heartbeat-answer', round }
}
