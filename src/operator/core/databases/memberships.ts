/*
 * SQL for the group memberships and parameters of roles. Each `Provision` pairs a query that shows whether something is in place with the statement
 * that puts it there.
 */

import { membershipProvision, type Provision } from '../../../cluster/provisioning/provision.ts'
import { quoteIdentifier, quoteLiteral } from '../../../cluster/text/sql.ts'
import { entriesOf } from '../kinds/field.ts'
import type { ClusterSpec } from '../manifest/manifest.ts'
import { EXPORTER_USER } from '../names.ts'
import type { Settings } from '../settings.ts'
import { LOOKUP_OID } from './pooler-lookup.ts'
import { databasesOf } from './roles.ts'

/** Lists the group memberships and role parameters of infrastructure roles, database owners and the exporter. */
export function membershipProvisions(spec: ClusterSpec, settings: Settings): readonly Provision[] {
  const owners = new Set(databasesOf(spec).values())
  return [
    ...(spec.monitoring.exporterImage ? membership(EXPORTER_USER, 'pg_monitor') : []),
    ...[...spec.grants].flatMap(([role, { memberOf, parameters }]) => [
      ...memberOf.flatMap((group) => membership(role, group)),
      ...Object.entries(parameters).map(([name, value]) => roleParameterProvision(role, name, value)),
    ]),
    ...entriesOf(settings.additional_owner_roles).flatMap((group) =>
      [...owners].filter((owner) => owner !== group).flatMap((owner) => membership(owner, group)),
    ),
  ]
}

/** A missing group is created: Spilo's image comes with some, such as `admin`, and ours does not. */
function membership(role: string, group: string): readonly Provision[] {
  return [
    {
      isThere: `SELECT FROM pg_roles WHERE rolname = ${quoteLiteral(group)}`,
      make: `CREATE ROLE ${quoteIdentifier(group)} NOLOGIN`,
    },
    membershipProvision(role, group),
  ]
}

export function roleParameterProvision(role: string, name: string, value: string): Provision {
  // The search path is split into its items, because as one literal it would name a single schema.
  const items = name === 'search_path' ? entriesOf(value.replace(/['"]/g, '')) : [value]
  return {
    isThere: `SELECT FROM pg_roles, unnest(rolconfig) setting WHERE rolname = ${quoteLiteral(role)}
      AND lower(replace(setting, '"', '')) = lower(${quoteLiteral(`${name}=${items.join(', ')}`.replaceAll('"', ''))})`,
    make: `ALTER ROLE ${quoteIdentifier(role)} SET ${quoteIdentifier(name)} = ${items.map(quoteLiteral).join(', ')}`,
  }
}

/** Locks out the pooler user that a clone has inherited. Otherwise the source's pooler password would give access to every password hash here. */
export function lockOutInheritedPooler({ clone, pooler, users }: ClusterSpec): readonly Provision[] {
  if (!clone || pooler?.user === 'pooler' || users.has('pooler')) return []
  return [
    {
      isThere: `SELECT WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'pooler' AND rolcanlogin AND NOT rolsuper
        AND (has_table_privilege(oid, 'pg_shadow', 'SELECT') OR has_function_privilege(oid, ${LOOKUP_OID}, 'EXECUTE')))`,
      make: 'ALTER ROLE pooler NOLOGIN PASSWORD NULL',
    },
  ]
}
