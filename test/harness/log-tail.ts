const TIMESTAMP = /^[\d-]{10} [\d:,.]+ /

/** The end of a log. Of a repeated message only the first and the last line stay: an idle agent repeats one in every cycle. */
export function logTail(log: string, lines: number): string {
  const all = log.trimEnd().split('\n')
  const messages = all.map((line) => line.replace(TIMESTAMP, ''))
  return all
    .filter((_, at) => messages[at] !== messages[at - 1] || messages[at] !== messages[at + 1])
    .slice(-lines)
    .join('\n')
}
