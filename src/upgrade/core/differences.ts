/** What one side has and the other has not, as lines that a person understands. */
export interface Differences {
  readonly database: string | null
  /** On the side where clients are. */
  readonly onlyThere: readonly string[]
  /** On the side that follows. */
  readonly onlyHere: readonly string[]
}

/** Compares the definitions of both sides, each a line: whatever differs would be missed after the move. */
export function differencesOf(
  database: string | null,
  there: readonly string[],
  here: readonly string[],
): Differences | null {
  const [known, own] = [new Set(there), new Set(here)]
  const onlyThere = there.filter((line) => !own.has(line))
  const onlyHere = here.filter((line) => !known.has(line))
  return onlyThere.length + onlyHere.length === 0 ? null : { database, onlyThere, onlyHere }
}

/** One object as its server prints it. */
export interface Definition {
  readonly line: string
  /** The parts of the line that another version may print differently. */
  readonly pieces: readonly string[]
  /** A statement by which a server parses these parts; `null`: there are none. */
  readonly probe: string | null
}

/** Those of `own` that the other side does not have word for word. */
export function unmatched(own: readonly Definition[], others: readonly Definition[]): readonly Definition[] {
  const known = new Set(others.map(({ line }) => withoutQuotes(line)))
  return own.filter(({ line }) => !known.has(withoutQuotes(line)))
}

/** Pairs that differ only in such parts, and so may mean the same. */
export function lookalikes(
  there: readonly Definition[],
  here: readonly Definition[],
): readonly (readonly [Definition, Definition])[] {
  const byFrame = new Map(here.map((one) => [frameOf(one), one]))
  return there.flatMap((one) => {
    const other = byFrame.get(frameOf(one))
    return one.probe && other?.probe ? [[one, other] as const] : []
  })
}

/** The longest piece first: it may contain another one. */
function frameOf({ line, pieces }: Definition): string {
  const longestFirst = pieces.toSorted((one, other) => other.length - one.length)
  return withoutQuotes(longestFirst.reduce((rest, piece) => rest.replace(piece, '\0'), line))
}

/** A name such as `json` is a keyword, and so in quotes, in later versions only. Strings stay as they are. */
function withoutQuotes(line: string): string {
  return line.replaceAll(/'[^']*'|"[^"]*"/g, (text) => (/^"[a-z_]+"$/.test(text) ? text.slice(1, -1) : text))
}
