/** The time of day where the reader is. */
export function clock(ms: number): string {
  return new Date(ms).toTimeString().slice(0, 8)
}
