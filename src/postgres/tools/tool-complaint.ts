/**
 * Of two lines that a program of PostgreSQL has printed, the one that says why it failed. That is the later one, unless it only follows
 * an error: "password retrieved from file", "Is the server running", "removing data directory".
 */
export function complaintOf(earlier: string, later: string): string {
  const isError = (line: string): boolean => /^\w+: (?:error|fatal): /.test(line)
  return later.trim() === '' || (isError(earlier) && !isError(later)) ? earlier : later.trim()
}
