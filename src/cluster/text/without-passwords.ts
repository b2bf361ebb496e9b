/** `ALTER ROLE web PASSWORD '***'`, and connection strings: what is a password by its name. */
export function withoutPasswords(query: string): string {
  return query
    .replaceAll(/(\bpassword\s*=?\s*(?:E|U&)?)'(?:[^']|'')*'?/gi, "$1'***'")
    .replaceAll(/(\bpassword\s+)\$(\w*)\$.*$/gis, '$1***')
    .replaceAll(/(\bpassword=)[^\s'&]+/gi, '$1***')
    .replaceAll(/(:\/\/[^\s:/@]*:)[^\s@/]+@/g, '$1***@')
}
