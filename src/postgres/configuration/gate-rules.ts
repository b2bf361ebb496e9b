/**
 * The block of pg_hba.conf that keeps clients out. The format cannot say "everybody but", so the block repeats the user's rules,
 * narrowed to the agent's roles, and rejects the rest. Nobody gets in by it whom no rule of the user lets in. Physical
 * replication matches no `all`, and so reaches the user's own rules below the block.
 */

const BEGIN =
  '# BEGIN Matriarch: no clients until the synchronous standbys have the WAL. The agent removes this block.\n'
const END = '# END Matriarch\n'

export interface OwnLogins {
  readonly roles: readonly string[]
  /** The database that the agent and pg_rewind connect to. */
  readonly database: string
}

/** @param rules as `ruleLines` gives them, with included files in their place */
export function gateBlock(rules: readonly string[], own: OwnLogins): string {
  return markedBlock([
    ...rules.flatMap((rule) => narrowed(rule, own) ?? []),
    'local all all reject',
    'host all all all reject',
  ])
}

export function markedBlock(lines: readonly string[]): string {
  return `${BEGIN}${lines.join('\n')}\n${END}`
}

export function withoutGate(text: string): string {
  const [begin, end] = [text.indexOf(BEGIN), text.indexOf(END)]
  return begin < 0 || end < begin ? text : text.slice(0, begin) + text.slice(end + END.length)
}

/** One rule a line, without comments. */
export function ruleLines(text: string): readonly string[] {
  return text
    .replace(/\\\r?\n/g, '')
    .split('\n')
    .map((line) => (/^(?:"[^"]*"|[^"#])*/.exec(line)?.[0] ?? '').replace(/^[ \t]+|[ \t\r]+$/g, ''))
    .filter((line) => line !== '')
}

/** A list goes on after a comma, also across blanks. */
const FIELD = /(?:"[^"]*"|,[ \t]*|[^ \t",])+/g
const ITEM = /(?:"[^"]*"|[^ \t",])+/g

function narrowed(rule: string, { roles, database }: OwnLogins): string | null {
  const [type, written = '', users, ...rest] = rule.match(FIELD) ?? []
  const databases = withoutReplication(written)
  if (databases === '' || users === undefined) return null
  if (rest.includes('reject')) return [type, databases, users, ...rest].join(' ')
  const listed: readonly string[] = users.match(ITEM) ?? []
  const own = roles.filter((role) => isNamed(listed, role))
  const lines = own.length > 0 ? [[type, databases, own.map(quoted).join(','), ...rest]] : []
  // Only PostgreSQL knows whom a group, a file or a pattern stands for. They keep the agent's database, or it might be locked out.
  const indirect = listed.filter((item) => /^(?:[+@]|"?\/)/.test(item))
  if (indirect.length > 0 && isNamed(databases.match(ITEM) ?? [], database))
    lines.push([type, quoted(database), indirect.join(','), ...rest])
  return lines.length === 0 ? null : lines.map((fields) => fields.join(' ')).join('\n')
}

/** A rule in the block that matched physical replication would overtake the user's rules for it. */
function withoutReplication(databases: string): string {
  const items: readonly string[] = databases.match(ITEM) ?? []
  return items.includes('replication') ? items.filter((item) => item !== 'replication').join(',') : databases
}

function isNamed(items: readonly string[], name: string): boolean {
  return items.some((item) => item === 'all' || item === name || item === quoted(name))
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}
