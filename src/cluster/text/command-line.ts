/** Builds a command for a person to copy into a shell. Names come from the DCS, so each is quoted as one word, whatever it contains. */
export function commandLine(parts: TemplateStringsArray, ...names: readonly string[]): string {
  const words = names.map((name) => (/^[\w.:@/-]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`))
  return String.raw({ raw: parts }, ...words)
}
