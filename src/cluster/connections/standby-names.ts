/** Parses and prints the value of PostgreSQL's parameter synchronous_standby_names (spec postgres.md 8.2 and 8.4). */
import { quoteIdentifier } from '../text/sql.ts'
import { applicationName } from './application-name.ts'

/** No standby has this name, so commits wait until a real standby is listed instead. */
export const STRICT_PLACEHOLDER = '__patroni_strict_sync_replica_placeholder__'

/** `priority`: the first n of the list in its order; `quorum`: any n of them. */
export type StandbyNamesKind = 'off' | 'priority' | 'quorum'

export interface StandbyNames {
  readonly kind: StandbyNamesKind
  /** How many standbys must confirm a commit; 0 when off. */
  readonly count: number
  /** The names as written, without quotes. The list is empty if the parameter names only the placeholder. */
  readonly members: readonly string[]
  /** The parameter contains `*`, which matches any standby. `members` then holds only the placeholder, so that the agent rewrites the parameter. */
  readonly hasStar: boolean
}

export const NO_STANDBY_NAMES: StandbyNames = { kind: 'off', count: 0, members: [], hasStar: false }

type Token =
  | { readonly kind: 'name'; readonly text: string; readonly quoted: boolean }
  | { readonly kind: 'number'; readonly value: number }
  | { readonly kind: '(' | ')' | ',' | '*' }

/**
 * Parses `ANY n (list)`, `FIRST n (list)`, `n (list)` or a bare list, of which one standby must confirm.
 * @returns `null` if PostgreSQL would not understand the text. The caller treats that as off, with a warning
 */
export function parseStandbyNames(text: string): StandbyNames | null {
  const tokens = tokenize(text)
  if (!tokens) return null
  if (tokens.length === 0) return NO_STANDBY_NAMES
  const [first, second, third] = tokens
  const isWord = (token: Token | undefined, word: string): boolean =>
    token?.kind === 'name' && !token.quoted && token.text.toLowerCase() === word
  if ((isWord(first, 'any') || isWord(first, 'first')) && second?.kind === 'number' && third?.kind === '(')
    return parseBracketedNames(isWord(first, 'any') ? 'quorum' : 'priority', second.value, tokens.slice(2))
  if (first?.kind === 'number' && second?.kind === '(')
    return parseBracketedNames('priority', first.value, tokens.slice(1))
  return parseNames('priority', 1, tokens)
}

/** Whether commits wait under this value of the parameter while only these standbys are connected. PostgreSQL ignores the case of names. */
export function wouldCommitsWait(text: string, standbys: readonly string[]): boolean {
  const { count, members, hasStar } = parseStandbyNames(text) ?? NO_STANDBY_NAMES
  const listed = new Set(members.map((name) => name.toLowerCase()))
  return standbys.filter((name) => hasStar || listed.has(name.toLowerCase())).length < count
}

function parseBracketedNames(
  kind: 'priority' | 'quorum',
  count: number,
  tokens: readonly Token[],
): StandbyNames | null {
  return tokens.at(-1)?.kind === ')' ? parseNames(kind, count, tokens.slice(1, -1)) : null
}

function parseNames(kind: 'priority' | 'quorum', count: number, tokens: readonly Token[]): StandbyNames | null {
  const members: string[] = []
  let hasStar = false
  for (const [i, token] of tokens.entries()) {
    if (i % 2 === 1) {
      if (token.kind !== ',') return null
    } else if (token.kind === '*') hasStar = true
    else if (token.kind === 'name') members.push(token.text)
    // PostgreSQL reads a bare number in a list as a name
    else if (token.kind === 'number') members.push(String(token.value))
    else return null
  }
  // Names and commas alternate, so an even number of tokens means an empty list or a trailing comma.
  if (tokens.length % 2 === 0 || count < 1) return null
  if (hasStar) return { kind, count, members: [STRICT_PLACEHOLDER], hasStar }
  const isPlaceholder = members.length === 1 && members[0] === STRICT_PLACEHOLDER
  return { kind, count, members: isPlaceholder ? [] : members, hasStar }
}

function tokenize(text: string): Token[] | null {
  const tokens: Token[] = []
  const pattern = /\s*(?:([A-Za-z_\u0080-\uffff][A-Za-z0-9_$\u0080-\uffff]*)|"((?:[^"]|"")+)"|(\d+)|([(),*]))/y
  const end = text.trimEnd().length
  while (pattern.lastIndex < end) {
    const match = pattern.exec(text)
    if (!match) return null
    const [, word, quoted, number, sign] = match
    if (word !== undefined) tokens.push({ kind: 'name', text: word, quoted: false })
    else if (quoted !== undefined) tokens.push({ kind: 'name', text: quoted.replaceAll('""', '"'), quoted: true })
    else if (number !== undefined) tokens.push({ kind: 'number', value: Number(number) })
    else tokens.push({ kind: sign as '(' | ')' | ',' | '*' })
  }
  return tokens
}

export interface WantedStandbyNames {
  readonly kind: 'priority' | 'quorum'
  /** How many standbys must confirm a commit. The default is the number of `members`. */
  readonly count?: number
  readonly members: Iterable<string>
}

/**
 * Prints the parameter with sorted names and no blanks between them, so that equal settings give the same text.
 * @param version e.g. 150018
 * @returns `null`: the parameter is to be removed
 */
export function printStandbyNames(wanted: WantedStandbyNames, version: number): string | null {
  const names = [...wanted.members].toSorted((a, b) => (a < b ? -1 : a > b ? 1 : 0))
  // Commits must wait although no real standby is named, so the placeholder is printed.
  if (names.includes('*') || (names.length === 0 && (wanted.count ?? 0) >= 1)) {
    return wanted.kind === 'quorum' ? `ANY 1 (${STRICT_PLACEHOLDER})` : STRICT_PLACEHOLDER
  }
  if (names.length === 0) return null
  const shown = (name: string): string => quoteStandbyName(applicationName(name, version))
  const count = wanted.count ?? names.length
  const list = names.map(shown).join(',')
  if (wanted.kind === 'quorum') return `ANY ${count} (${list})`
  return names.length === 1 ? list : `${count} (${list})`
}

/** Puts the name in double quotes, unless PostgreSQL accepts it without them. */
function quoteStandbyName(name: string): string {
  const bare = /^[A-Za-z_][A-Za-z_0-9$]*$/.test(name) && !['first', 'any'].includes(name.toLowerCase())
  return bare ? name : quoteIdentifier(name)
}
