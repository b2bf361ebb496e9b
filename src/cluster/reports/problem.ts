/** `note`: nothing is wrong now, but the DBA should know it. */
export type Severity = 'error' | 'warning' | 'note'

export const STATUS_REASONS = ['no_redundancy', 'diverged_commits', 'last_leader_absent', 'data_missing'] as const
export type StatusReason = (typeof STATUS_REASONS)[number]

/** Something that an operator has to fix or should know. Every report on a running cluster uses this type or a part of it. */
export interface Problem<Code extends string = string, Level extends string = Severity> {
  readonly code: Code
  /** Tells apart some conclusions of `status` that share the released code `status`. */
  readonly reason?: StatusReason
  readonly severity: Level
  /** `null` if the problem concerns the whole cluster. */
  readonly member: string | null
  /** One line that says what is wrong. Never a secret. */
  readonly text: string
  /** What to do about it. */
  readonly todo: string
  /** A command that fixes the problem. `null` if there is none, or if the text already gives it. */
  readonly command: string | null
  /** Copies of the problems that this one causes, without the advice that cannot work yet. The field is absent if it causes none. */
  readonly consequences?: readonly Problem[]
  /** The item of the same list that has this one among its consequences. */
  readonly causedBy?: { readonly code: string; readonly member: string | null }
}

/** A screen lists these problems, and shows the others beneath their causes. */
export function rootCauses(problems: readonly Problem[]): readonly Problem[] {
  return problems.filter(({ causedBy }) => !causedBy)
}

/**
 * An error at one key of a user's document. It says where the key is, what was found and what was expected, and never holds a secret. Every
 * check of a configuration or a manifest uses this type or a part of it.
 */
export interface KeyProblem<Level extends string = 'error' | 'warning'> {
  readonly severity: Level
  /** Dotted path of the key, `''` for the document. */
  readonly key: string
  readonly message: string
  readonly file: string | null
  readonly line: number | null
}
