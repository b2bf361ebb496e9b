/** As `recovery_target_time` takes it. */
export function recoveryTime(atMs: number): string {
  return new Date(atMs).toISOString().replace('T', ' ').replace('Z', '+00')
}

/** A value as it stands between quotes in a configuration file of PostgreSQL. */
export function escapeSetting(value: string): string {
  return value.replace(/['\\]/g, '$&$&')
}

/** Lines for a configuration file of PostgreSQL. */
export function printSettings(settings: Readonly<Record<string, string>>): string {
  return Object.entries(settings)
    .map(([name, value]) => `${name} = '${escapeSetting(value)}'\n`)
    .join('')
}

/**
 * A `restore_command` that stops recovery when the repository fails. PostgreSQL takes every exit status up to 125 for the end of the
 * archive: it would open a copy that lacks the rest of the WAL.
 * @param words the command, which gets the name of the WAL file and the place for it
 * @param missingStatus how it ends when the archive has no such file
 */
export function strictRestoreCommand(words: readonly string[], missingStatus: number): string {
  const quoted = words.map((word) =>
    /^[\w./=-]+$/.test(word) ? word : `"${word.replace(/["$`\\]/g, '\\$&').replaceAll('%', '%%')}"`,
  )
  return `${quoted.join(' ')} %f "%p" || { [ $? -eq ${missingStatus} ] && exit 1; exit 128; }`
}
