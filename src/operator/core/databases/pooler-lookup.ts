import { quoteIdentifier } from '../../../cluster/text/sql.ts'
import type { PoolerSpec } from '../manifest/manifest.ts'
import { type Provision, roleOid } from './provision.ts'

/**
 * The right by which PgBouncer learns the password of a client. It is needed in every database: before version 1.19 PgBouncer asks in
 * that of the client. A function would not do: the owner of a new database could make one of that name, and the pooler would run it.
 */
export function poolerLookup({ user }: Pick<PoolerSpec, 'user'>): Provision {
  return {
    isThere: `SELECT WHERE has_table_privilege(${roleOid(user)}, 'pg_shadow', 'SELECT')`,
    make: `GRANT SELECT ON pg_shadow TO ${quoteIdentifier(user)}`,
  }
}
