/*
 * Logical replication carries no DDL, so the schemas of an upgrade's two clusters are compared before the clients move. Each object is one line of
 * text. Two major versions can print the same object differently, so such pairs are picked out for a closer check.
 */

/** What one cluster of a logical upgrade has and the other lacks, as lines that a user can read. */
export interface Differences {
  readonly database: string | null
  /** The publisher is the cluster that serves the clients. */
  readonly onlyOnPublisher: readonly string[]
  readonly onlyOnSubscriber: readonly string[]
}

/** Compares the definitions of both clusters line by line. Any difference would affect the clients after the cutover. */
export function differencesOf(
  database: string | null,
  publisher: readonly string[],
  subscriber: readonly string[],
): Differences | null {
  const [published, subscribed] = [new Set(publisher), new Set(subscriber)]
  const onlyOnPublisher = publisher.filter((line) => !subscribed.has(line))
  const onlyOnSubscriber = subscriber.filter((line) => !published.has(line))
  return onlyOnPublisher.length + onlyOnSubscriber.length === 0 ? null : { database, onlyOnPublisher, onlyOnSubscriber }
}

/** One object as its server prints it. */
export interface Definition {
  readonly line: string
  /** The parts of the line that another version may print differently. */
  readonly pieces: readonly string[]
  /** A statement that makes a server parse these parts, or `null` if there are none. */
  readonly probe: string | null
}

/** Returns the definitions in `own` that `others` does not have word for word. */
export function unmatched(own: readonly Definition[], others: readonly Definition[]): readonly Definition[] {
  const known = new Set(others.map(({ line }) => withoutQuotes(line)))
  return own.filter(({ line }) => !known.has(withoutQuotes(line)))
}

/** Returns the pairs that differ only in parts that versions print differently, and so may mean the same. */
export function lookalikes(
  publisher: readonly Definition[],
  subscriber: readonly Definition[],
): readonly (readonly [Definition, Definition])[] {
  const byStablePart = new Map(subscriber.map((one) => [stablePartOf(one), one]))
  return publisher.flatMap((one) => {
    const other = byStablePart.get(stablePartOf(one))
    return one.probe && other?.probe ? [[one, other] as const] : []
  })
}

/** Returns the line without the parts that versions print differently. The longest part is removed first, because it may contain another one. */
function stablePartOf({ line, pieces }: Definition): string {
  const longestFirst = pieces.toSorted((one, other) => other.length - one.length)
  return withoutQuotes(longestFirst.reduce((rest, piece) => rest.replace(piece, '\0'), line))
}

/**
 * Removes the quotes of names, because a name such as `json` is a keyword, and is therefore quoted, only in later versions. String literals
 * stay as they are.
 */
function withoutQuotes(line: string): string {
  return line.replaceAll(/'[^']*'|"[^"]*"/g, (text) => (/^"[a-z_]+"$/.test(text) ? text.slice(1, -1) : text))
}
