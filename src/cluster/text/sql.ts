export function quoteIdentifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}

/** The result is correct with any value of standard_conforming_strings. The space separates the `E` from a keyword before it. */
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
