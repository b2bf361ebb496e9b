export const code = (text: string): string => `\`${text}\``

/** Outside of a code span, `<name>` would be read as HTML. */
const cell = (text: string): string =>
  text
    .replace(/`[^`]*`|</g, (found) => (found === '<' ? '&lt;' : found))
    .replaceAll('|', '\\|')
    .replace(/\s+/g, ' ')

/** A column that is empty in every row is left out. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const isUsed = (_: string, column: number): boolean => rows.some((cells) => cells[column] !== '')
  return [head, head.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.filter(isUsed).map(cell).join(' | ')} |\n`)
    .join('')
}
