const TIMESTAMP = /^[\d-]{10} [\d:,.]+ /

/** Returns the end of a log. Only the first and last line of a repeated message stay, because an idle agent logs it every cycle. */
export function logTail(log: string, lines: number): string {
  const all = log.trimEnd().split('\n')
  const messages = all.map((line) => line.replace(TIMESTAMP, ''))
  return all
    .filter((_, at) => messages[at] !== messages[at - 1] || messages[at] !== messages[at + 1])
    .slice(-lines)
    .join('\n')
}
