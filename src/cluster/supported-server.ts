export const OLDEST_MAJOR = 12

/**
 * Decides whether a server is too old. The agent, `init`, `adopt`, `--generate-config` and `--validate-config` then refuse before they change
 * anything, so a running server keeps running.
 * @param subject the program, data directory or server that has this version
 * @param version as PostgreSQL prints it: `9.6`, `11.22`, `18beta1`
 * @returns the reason and the remedy; `null`: the version is supported, or unknown
 */
export function tooOld(subject: string, version: string): string | null {
  const major = Number.parseInt(version, 10)
  if (!(major > 0 && major < OLDEST_MAJOR)) return null
  return (
    `${subject} is of PostgreSQL ${version}, and Matriarch needs PostgreSQL ${OLDEST_MAJOR} or later. ` +
    'Install a supported version, upgrade existing data with pg_upgrade, and set postgresql.bin_dir to the new programs'
  )
}
