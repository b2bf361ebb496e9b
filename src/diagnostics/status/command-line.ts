/** A command for a person to copy into a shell. Names come from the store: each stays one word, whatever is in it. */
export function commandLine(parts: TemplateStringsArray, ...names: readonly string[]): string {
  const words = names.map((name) => (/^[\w.:@/-]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`))
  return String.raw({ raw: parts }, ...words)
}
