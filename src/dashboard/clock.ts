/** Prints the time of day in the reader's time zone. */
export function clock(ms: number): string {
  return new Date(ms).toTimeString().slice(0, 8)
}
