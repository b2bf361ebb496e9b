/*
 * Some problem codes have causes that need different advice. An agent publishes those as `reasons` beside the code. Agents up to release 5.3
 * publish only a text, so each reason has phrases by which it is recognized in such a text. No other module reads those texts, and the phrases
 * never change.
 */

interface ReasonPattern {
  readonly codes: readonly string[]
  /** The text of an older agent contains one of these. */
  readonly phrases: readonly string[]
}

const REASON_PATTERNS = {
  members_absent: { codes: ['bootstrap_waits'], phrases: ['Waiting for'] },
  wal_not_known_missing: { codes: ['cannot_reach_leader'], phrases: ['nothing shows that WAL is missing'] },
  old_data_immovable: { codes: ['cannot_copy'], phrases: ['moved aside', 'set aside'] },
  preload_library_refused: { codes: ['parameter_refused'], phrases: ['_preload_libraries = '] },
  half_rewound_immovable: { codes: ['cannot_start'], phrases: ['is half rewound, and cannot be moved aside'] },
  new_copy_helps: {
    codes: ['cannot_rewind', 'cannot_reach_leader'],
    phrases: [' new copy helps: matriarchctl reinit'],
  },
  earlier_timeline: { codes: ['cannot_reach_leader'], phrases: ['It is behind, on an earlier timeline'] },
  disk_of_postgres: { codes: ['disk_full'], phrases: ['the disk of its data directory', 'the disk of its WAL'] },
  no_space: { codes: ['disk_full'], phrases: [' is full:'] },
  no_inodes: { codes: ['disk_full'], phrases: ['has no free inodes'] },
  cause_in_log: {
    codes: ['cannot_start', 'cannot_reach_leader', 'archive_fails'],
    phrases: ['log says why', 'log of PostgreSQL says why', 'FATAL line says why'],
  },
} as const satisfies Readonly<Record<string, ReasonPattern>>

export type ProblemReason = keyof typeof REASON_PATTERNS
const REASONS = Object.keys(REASON_PATTERNS) as readonly ProblemReason[]

/** The reasons that a problem with this code can have. */
export function possibleReasons(code: string): readonly ProblemReason[] {
  return REASONS.filter((reason) => (REASON_PATTERNS[reason] as ReasonPattern).codes.includes(code))
}

interface PublishedProblem {
  readonly code: string
  readonly text: string
  readonly reasons?: readonly ProblemReason[]
}

export function reasonsOf({ code, text, reasons }: PublishedProblem): readonly ProblemReason[] {
  return (
    reasons ??
    possibleReasons(code).filter((reason) => REASON_PATTERNS[reason].phrases.some((one) => text.includes(one)))
  )
}

const NEXT_SENTENCE = /\. [A-Z].*/

/** The first sentence of an agent's text says what is wrong. */
export function firstSentence(text: string): string {
  return text.replace(NEXT_SENTENCE, '')
}

/** The sentences after the first are the agent's own advice. Returns `null` if there are none. */
export function laterSentences(text: string): string | null {
  return NEXT_SENTENCE.exec(text)?.[0].slice(2) ?? null
}

/** Extracts what the shutdown waits for from a text of `shutdown_waits`. It accepts any text, because older journals have no codes. */
export function awaitedByShutdown(text: string): string | null {
  return /^the shutdown of PostgreSQL waits for (.+)/.exec(text)?.[1] ?? null
}

/** The Raft addresses with which a text of `raft_outsider` begins. */
export function outsidersIn(text: string): readonly string[] {
  return text.split(': ')[0]?.split(', ') ?? []
}
