import { type Wording } from '../problems/wording.ts'

/** The programs without which a member still runs, and the safeguard that it then lacks. */
const WITHOUT = {
  pg_waldump: 'the WAL is not checked before a start',
  pg_amcheck: 'restored data are not checked for corruption',
}

export type CheckingProgram = keyof typeof WITHOUT

/** The first major version that has pg_amcheck. */
export const AMCHECK_SINCE = 14

/** @param binDir empty for PATH */
export function missingPrograms(programs: readonly CheckingProgram[], binDir: string): Wording {
  const loss = programs.map((program) => WITHOUT[program]).join(', and ')
  return {
    headline: `there is no ${programs.join(' or ')} in ${binDir || 'PATH'}, so ${loss}`,
    advice: 'On Red Hat and Fedora, install postgresql-contrib',
  }
}
