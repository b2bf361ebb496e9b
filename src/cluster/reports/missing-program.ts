/** The programs that check data. A member runs without them, and reports `program_missing`. */
export type CheckingProgram = 'pg_waldump' | 'pg_amcheck'

/** The first major version that has pg_amcheck. */
export const AMCHECK_SINCE = 14
