/** Masks the values that are marked as passwords, as in `ALTER ROLE web PASSWORD '***'` and in connection strings. */
export function withoutPasswords(query: string): string {
  return query
    .replaceAll(/(\bpassword\s*=?\s*(?:E|U&)?)'(?:[^']|'')*'?/gi, "$1'***'")
    .replaceAll(/(\bpassword\s+)\$(\w*)\$.*$/gis, '$1***')
    .replaceAll(/(\bpassword=)[^\s'&]+/gi, '$1***')
    .replaceAll(/(:\/\/[^\s:/@]*:)[^\s@/]+@/g, '$1***@')
}
