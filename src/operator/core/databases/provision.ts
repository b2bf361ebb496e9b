import { quoteIdentifier, quoteLiteral } from '../../../cluster/text/sql.ts'

/** Something that a database has to have. `isThere` returns a row if it has; else `make` runs, as one transaction. */
export interface Provision {
  readonly isThere: string
  readonly make: string
}

/** The number of a role, in SQL. */
export function roleOid(name: string): string {
  return `${quoteLiteral(quoteIdentifier(name))}::regrole`
}
