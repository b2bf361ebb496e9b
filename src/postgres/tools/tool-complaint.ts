/**
 * Of two lines that a program of PostgreSQL has printed, returns the one that says why it failed. That is the later one, unless the earlier one is
 * an error and the later one only a remark, such as "password retrieved from file", "Is the server running" or "removing data directory".
 */
export function failureLineOf(earlier: string, later: string): string {
  const isError = (line: string): boolean => /^\w+: (?:error|fatal): /.test(line)
  return later.trim() === '' || (isError(earlier) && !isError(later)) ? earlier : later.trim()
}
