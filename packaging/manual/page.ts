/** Escapes text for roff, so that no line is read as a request and `-` stays the character that users type. */
export function literal(text: string): string {
  return text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll(/^(?=[.'])/gm, '\\&')
}

/** Builds a manual page. Each section is a title and a text that is already in roff. */
export function manualPage(
  about: { readonly name: string; readonly summary: string; readonly version: string },
  sections: readonly (readonly [title: string, text: string])[],
): string {
  const { name, summary, version } = about
  const title = `.TH ${name.toUpperCase()} 1 "" "Matriarch ${version}" "Matriarch"`
  const all = [['NAME', `${literal(name)} \\- ${literal(summary)}`], ...sections]
  return `${[title, ...all.map(([heading, text]) => `.SH ${heading}\n${text}`)].join('\n')}\n`
}

/** A definition list, with each term in bold and its description below it. */
export function definitions(rows: readonly (readonly [string, string])[]): string {
  return rows.map(([term, text]) => `.TP\n\\fB${literal(term)}\\fR\n${literal(text)}`).join('\n')
}

/** Text whose line breaks roff must keep. */
export function asTyped(text: string): string {
  return `.nf\n${literal(text.trimEnd())}\n.fi`
}
