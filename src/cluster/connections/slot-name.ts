/**
 * The name of a member's replication slot. PostgreSQL allows only lower-case letters, digits and underscores, and 63 bytes. So `-` and `.` become
 * `_`, and any other character becomes `u` and its decimal code point.
 */
export function slotName(memberName: string): string {
  let name = ''
  for (const c of memberName.toLowerCase()) {
    if (/[a-z0-9_]/.test(c)) name += c
    else if (c === '-' || c === '.') name += '_'
    else name += `u${String(c.codePointAt(0)).padStart(4, '0')}`
  }
  return name.slice(0, 63)
}
