export const code = (text: string): string => `\`${text}\``

/** Outside of a code span, `<name>` would be read as HTML. */
const cell = (text: string): string =>
  text
    .replace(/`[^`]*`|</g, (found) => (found === '<' ? '&lt;' : found))
    .replaceAll('|', '\\|')
    .replace(/\s+/g, ' ')

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.map(cell).join(' | ')} |\n`).join('')
}
