/** Formats a size in decimal units, such as `84 kB` or `1.2 MB`. */
export function bytesText(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB']
  let value = Math.max(0, bytes)
  let unit = 0
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1000
    unit += 1
  }
  return `${unit === 0 || value >= 9.95 ? Math.round(value) : value.toFixed(1)} ${units[unit]}`
}

/** Formats a duration roughly, in one unit: `13 s`, `2 min`, `3 h` or `4 days`. */
export function spanText(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 100) return `${seconds} s`
  if (seconds < 100 * 60) return `${Math.round(seconds / 60)} min`
  if (seconds < 48 * 3600) return `${Math.round(seconds / 3600)} h`
  return `${Math.round(seconds / 86_400)} days`
}

/** `n1`, `n1 and n2`, `n1, n2 and n3` */
export function namesText(names: readonly string[], word = 'and'): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} ${word} ${names.at(-1)}`
}

/** `server_version` as PostgreSQL counts it, in the form people use: `16.4`, before version 10 `9.6.24`. */
export function printServerVersion(version: number): string {
  const major = Math.floor(version / 10_000)
  if (version >= 100_000) return `${major}.${version % 10_000}`
  return `${major}.${Math.floor(version / 100) % 100}.${version % 100}`
}
