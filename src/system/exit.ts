/**
 * Makes a command-line tool exit when its reader closes the pipe, as `head` does. The agent instead goes on without a reader.
 * @param defer returns true if the tool has to clean up first, and will then exit by itself
 */
export function exitOnClosedPipe(defer: () => boolean = () => false): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => defer() || process.exit(1))
}

/**
 * Exits once all output has been flushed. A pipe holds 64 KiB, and a plain `process.exit` loses whatever still waits for a slow reader. The
 * process also exits if the reader has closed the pipe.
 * @param limitMs for a program that must exit even if its output is never read. Without it the wait has no limit.
 */
export function exitAfterOutput(code: number, limitMs?: number): void {
  const exit = (): never => process.exit(code)
  if (limitMs !== undefined) setTimeout(exit, limitMs)
  let left = 2
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', exit)
    // The callback of this empty write runs only after all earlier writes have finished.
    stream.write('', () => {
      left -= 1
      if (left === 0) exit()
    })
  }
}
