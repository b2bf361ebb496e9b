/** `note`: nothing is wrong now, but the DBA should know it. */
export type Severity = 'error' | 'warning' | 'note'

/** Something that a person has to mend, or to know. Whatever reports on a running cluster uses this type or a part of it. */
export interface Problem<Code extends string = string, Level extends string = Severity> {
  readonly code: Code
  readonly severity: Level
  /** `null`: it concerns the cluster. */
  readonly member: string | null
  /** One line that says what is wrong. Never a secret. */
  readonly text: string
  /** What to do about it. */
  readonly todo: string
  /** A command that does it; `null`: there is none, or the text says it. */
  readonly command: string | null
  /** What follows from it. Absent: nothing. */
  readonly consequences?: readonly Problem[]
}
