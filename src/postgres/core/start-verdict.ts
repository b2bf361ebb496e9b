/*
 * The agent writes a marker file before a copy, a bootstrap or a rewind, and removes it afterwards. A marker that is still there shows that this work
 * was interrupted. These functions decide what then becomes of the data directory.
 *
 * Invariants:
 * - The marked data never start. A half-rewound directory looks cleanly stopped, and would serve a mixture of two histories.
 * - A marker names only a path, and a DBA may have restored other data there. It does not count for data that are proven not to be the marked ones.
 * - Without a leader, nothing that may be a database is moved or deleted.
 */
import type { NewDataSource } from '../../ports/postgres-recovery.ts'

/**
 * The work that has left the marker. `setup`: a bootstrap that has already created its database. `unknown`: an earlier release wrote the marker, or
 * the removal of a data directory did.
 */
export type MarkerWriter = 'pg_rewind' | 'pg_basebackup' | 'replica method' | 'bootstrap' | 'setup' | 'unknown'

/** What a directory with a control file shows about its origin. "Since" and "older" refer to the time of the marker. */
export interface OriginFacts {
  readonly writer: MarkerWriter
  /**
   * The directory has a sign that only the marked work leaves: the marker inside the directory, the work's backup label, or the control file that
   * the marker records.
   */
  readonly hasSignOfWork: boolean
  /** The file `backup_label`. `other`: it is complete, and is not the one that the tool named in the marker would have written. */
  readonly label: 'none' | 'other' | 'unknown'
  readonly isControlFileCreatedSince: boolean
  readonly isControlFileOlder: boolean
  /** A primary runs on the data, or one was shut down cleanly after the marker was written. */
  readonly wasPrimarySince: boolean
  /** initdb has created the database after the marker was written, and no server has ever run on it. */
  readonly isUnusedInitdb: boolean
  readonly wasStartedByHandSince: boolean
}

/** Whose the data are: those of the interrupted work (`marked`), or others that a DBA has put in their place (`other`). */
export type DataOrigin = 'marked' | 'other' | 'unknown'

/**
 * Whether the data are the marked ones, or others that a DBA has restored in their place. Other data have no sign of the work, and as a rule have
 * another backup's label or have run as a primary since. A replica method's label is not known, so only the second proof counts for it. After
 * pg_rewind or a replica method, the control file must also be a new file.
 */
export function judgeDataOrigin(facts: OriginFacts): DataOrigin {
  const { writer, label } = facts
  // The database of an unfinished setup works, so a DBA may have started it and put data into it.
  if (writer === 'setup') return facts.hasSignOfWork && !facts.wasStartedByHandSince ? 'marked' : 'unknown'
  if (facts.hasSignOfWork) return 'marked'
  const isRestored = label === 'other' || (label === 'none' && facts.wasPrimarySince)
  switch (writer) {
    case 'pg_basebackup':
      // pg_basebackup writes every file anew, and `backup_label` first. So data without that label, and with a control file older than the marker,
      // are not its work.
      return isRestored || (label === 'none' && facts.isControlFileOlder) ? 'other' : 'unknown'
    case 'pg_rewind':
    case 'replica method':
      // pg_rewind and replica methods may reuse old files, so the age of the control file does not rule them out. New files alone do not either,
      // because the marked data may have been copied to another disk.
      return isRestored && facts.isControlFileCreatedSince ? 'other' : 'unknown'
    case 'bootstrap':
    case 'unknown':
      // A bootstrap script may itself restore a backup, and start and stop a server, so neither proves that these are other data.
      return facts.isUnusedInitdb && label === 'none' ? 'marked' : 'unknown'
  }
}

export interface MarkedFacts {
  readonly writer: MarkerWriter
  /** What the data directory contains, including its tablespaces and a linked WAL directory. `fragments`: there are files, but no control file. */
  readonly content: 'nothing' | 'fragments' | 'database'
  readonly origin: DataOrigin
  /**
   * What an interrupted pg_rewind has left: `untouched` data, data that a second run can finish (`resumable`), or data that it cannot (`lost`). It is
   * `null` if the unfinished work was no rewind.
   */
  readonly rewind: 'untouched' | 'resumable' | 'lost' | null
  /**
   * Where new data could come from now: from a `leader`, from a `backup`, or from nowhere (`none`). `hands off`: nothing may be replaced, as in a
   * pause.
   */
  readonly replacements: NewDataSource
  /** A start of the server was requested. Otherwise the HA cycle has still to decide between a second rewind and a new copy. */
  readonly isStartAsked: boolean
}

export interface StartVerdict {
  /** Only `forget the marker` permits a start. `leave` keeps both the data and the marker as they are. */
  readonly step: 'forget the marker' | 'rewind again' | 'move aside' | 'delete' | 'leave'
  readonly because: string
}

/** Decides what becomes of a data directory that has a marker. `because` is a phrase for the log, in which "it" is that directory. */
export function startVerdict(facts: MarkedFacts): StartVerdict {
  const { content, origin, rewind } = facts
  if (origin === 'other')
    return { step: 'forget the marker', because: 'other data have taken the place of the marked ones' }
  if (rewind === 'untouched')
    return { step: 'forget the marker', because: 'pg_rewind was cut off before it changed anything' }
  if (rewind !== null) return { step: afterRewind(facts), because: 'pg_rewind was cut off while it was changing it' }
  if (content === 'nothing') return { step: 'forget the marker', because: 'the unfinished work has left nothing' }
  if (facts.writer === 'setup') {
    const mayMoveAside = origin === 'marked' && facts.replacements !== 'hands off'
    return { step: mayMoveAside ? 'move aside' : 'leave', because: 'its bootstrap did not finish' }
  }
  const disposal = content === 'database' ? 'move aside' : 'delete'
  return { step: isDispensable(facts) ? disposal : 'leave', because: 'it was never finished' }
}

/**
 * Half-rewound data stay untouched without a leader. With one, they are moved aside only if a start was requested and no second rewind can finish
 * them.
 */
function afterRewind({ replacements, rewind, isStartAsked }: MarkedFacts): StartVerdict['step'] {
  if (replacements !== 'leader') return 'leave'
  return isStartAsked && rewind === 'lost' ? 'move aside' : 'rewind again'
}

/**
 * Whether the remains of the unfinished work may be cleared away. That normally needs a leader to copy from. But a bootstrap and a copy from a
 * backup need no leader, so their remains must not block the next attempt. Without a leader, a database that cannot be traced to that work stays,
 * because it may be a DBA's restore.
 */
function isDispensable({ replacements, writer, content, origin }: MarkedFacts): boolean {
  if (replacements === 'leader') return true
  if (replacements === 'hands off' || (content === 'database' && origin !== 'marked')) return false
  return replacements === 'backup' || writer === 'bootstrap' || (writer === 'unknown' && origin === 'marked')
}
