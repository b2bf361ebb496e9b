import { type Role, roleClass } from '../cluster/instance.ts'
import { isObject } from '../cluster/text/json.ts'
import { textItems } from '../cluster/text/values.ts'
import { isEnforced, overlayParameters, withoutNulls } from './enforced-parameters.ts'
import type { PostgresqlConfig } from './types.ts'
import { namedParameters } from './validation/parameter-names.ts'

/**
 * Returns the section `postgresql` for one role (spec configuration.md 2.4). `parameters_<role>` overlays `parameters`, and
 * `pg_hba_<role>`, `pg_ident_<role>` and `pg_hosts_<role>` replace the general lists.
 */
export function forRole(
  postgresql: PostgresqlConfig,
  role: Role,
): { readonly postgresql: PostgresqlConfig; readonly warnings: readonly string[] } {
  const suffix = roleClass(role)
  if (suffix === null) return { postgresql, warnings: [] }
  const { section } = postgresql
  const roleParameters = section[`parameters_${suffix}`]
  const entries = isObject(roleParameters) ? Object.entries(namedParameters(roleParameters)) : []
  const overridable = Object.fromEntries(entries.filter(([name]) => !isEnforced(name)))
  const lines = (
    key: 'pg_hba' | 'pg_ident' | 'pg_hosts',
    general: readonly string[] | null,
  ): readonly string[] | null => {
    const own = section[`${key}_${suffix}`]
    if (own === undefined) return general
    if (typeof own === 'string' && own !== '') return [own]
    return Array.isArray(own) ? textItems(own) : null
  }
  return {
    postgresql: {
      ...postgresql,
      parameters: withoutNulls(overlayParameters(postgresql.parameters, overridable)),
      pgHba: lines('pg_hba', postgresql.pgHba),
      pgIdent: lines('pg_ident', postgresql.pgIdent),
      pgHosts: lines('pg_hosts', postgresql.pgHosts),
    },
    warnings: entries
      .filter(([name]) => isEnforced(name))
      .map(([name]) => `Role-based config attempted to override protected parameter '${name}', ignoring`),
  }
}
