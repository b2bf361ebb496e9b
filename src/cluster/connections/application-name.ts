/** PostgreSQL cuts names that are longer, between two characters. */
const BYTES_MAX = 63

/**
 * The `application_name` that a standby has at its leader, when it gives its member name: PostgreSQL shortens it and replaces what
 * is not ASCII. `synchronous_standby_names` has to list it so. Example: `zürich` is `z??rich` up to PostgreSQL 15.
 * @param version of the server, e.g. 150018
 */
export function applicationName(member: string, version: number): string {
  if (/^[\x20-\x7e]{0,63}$/.test(member)) return member
  const encoder = new TextEncoder()
  let size = 0
  let name = ''
  for (const character of member) {
    const bytes = encoder.encode(character)
    size += bytes.length
    if (size > BYTES_MAX) break
    name += bytes.length === 1 ? character : [...bytes].map((byte) => substitute(byte, version)).join('')
  }
  return name
}

function substitute(byte: number, version: number): string {
  return version >= 160000 ? `\\x${byte.toString(16)}` : '?'
}
