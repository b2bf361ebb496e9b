export function quoteIdentifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}

/** Right whatever standard_conforming_strings says. The blank keeps the `E` apart from a keyword before it. */
export function quoteLiteral(text: string): string {
  const quoted = `'${text.replaceAll("'", "''").replaceAll('\\', '\\\\')}'`
  return text.includes('\\') ? ` E${quoted}` : quoted
}

/** Quotes with a tag that does not occur in the text, for code that is to stay readable in the server's log. */
export function dollarQuoted(body: string, name: string): string {
  let tag = name
  while (`${body}$`.includes(`$${tag}$`)) tag += 'x'
  return `$${tag}$${body}$${tag}$`
}
