/** The programs without which a member still runs, and the safeguard that it then lacks. */
const WITHOUT = {
  pg_waldump: 'the WAL is not checked before a start',
  pg_amcheck: 'restored data are not checked for corruption',
}

export type CheckingProgram = keyof typeof WITHOUT

/** The first major version that has pg_amcheck. */
export const AMCHECK_SINCE = 14

/** @param binDir empty for PATH */
export function missingProgramsText(programs: readonly CheckingProgram[], binDir: string): string {
  const loss = programs.map((program) => WITHOUT[program]).join(', and ')
  return `there is no ${programs.join(' or ')} in ${binDir || 'PATH'}, so ${loss}. On Red Hat and Fedora, install postgresql-contrib`
}
