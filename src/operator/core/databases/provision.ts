/** Something that a database has to have. `isThere` returns a row if it has; else `make` runs, as one transaction. */
export interface Provision {
  readonly isThere: string
  readonly make: string
}

export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}

/** The number of a role, in SQL. @param name checked by the reader of the manifest: it has no quotes */
export function roleOid(name: string): string {
  return `'${quoted(name)}'::regrole`
}
