/** PostgreSQL truncates a longer name at a character boundary. */
const BYTES_MAX = 63

/**
 * Returns the `application_name` under which the leader sees a standby with this member name. PostgreSQL truncates the name and replaces
 * non-ASCII bytes, and `synchronous_standby_names` has to list the result. For example, `zürich` is `z??rich` up to PostgreSQL 15.
 * @param version the server's version number, such as 150018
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
