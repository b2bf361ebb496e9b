import { quoteIdentifier, quoteLiteral } from '../../../cluster/text/sql.ts'

/** An idempotent step in a database. If the query `isThere` returns no row, `make` runs as one transaction. */
export interface Provision {
  readonly isThere: string
  readonly make: string
}

/** Returns an SQL expression for the role's OID. */
export function roleOid(name: string): string {
  return `${quoteLiteral(quoteIdentifier(name))}::regrole`
}
