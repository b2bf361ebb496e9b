// The `spec` of the kinds other than `postgresql`. The API server prunes their unknown fields.

import type { Schema } from '../../../cluster/text/schema.ts'
import { CLUSTER_NAME, DATABASE_CONTENTS, NAME_MAX, NAMESPACE_NAME } from './cluster.ts'
import { flag, inCrd, matching, named, oneOf, section, text, texts } from './field.ts'
import { STORED_NAME_MAX } from './rules.ts'

/** Each schema costs the operator a dozen queries in every reconcile. */
export const SCHEMAS_MAX = 32

const unchangeable = <T>(schema: Schema<T>): Schema<T> =>
  inCrd(schema, { 'x-kubernetes-validations': [{ rule: 'self == oldSelf', message: 'cannot be changed' }] })
const described = <T>(description: string, schema: Schema<T>): Schema<T> => inCrd(schema, { description })
const clusterName = (maxLength: number): Schema<string> =>
  inCrd(matching(CLUSTER_NAME, 'the name of a cluster'), { maxLength })

const BACKUP_FIELDS = {
  cluster: described(
    'A postgresql in the same namespace.',
    unchangeable(section({ name: clusterName(STORED_NAME_MAX) }, 'name')),
  ),
  type: inCrd(oneOf(['full', 'incremental']), { default: 'full' }),
}

/** A `Backup` requests one backup of a cluster, and records its result. */
export const BACKUP_SPEC = unchangeable(section(BACKUP_FIELDS, 'cluster'))

/** A `ScheduledBackup` creates Backups. */
export const SCHEDULE_SPEC = section(
  {
    ...BACKUP_FIELDS,
    schedule: described('In UTC: "0 2 * * *", "daily 02:00" or "every 6 hours".', inCrd(text, { maxLength: 200 })),
    immediate: described('The first backup is made at once.', flag),
    suspend: described('No more backups are made.', flag),
  },
  'cluster',
  'schedule',
)

const namespace = inCrd(matching(NAMESPACE_NAME, 'the name of a namespace'), { maxLength: 63 })

/** A `Database` asks for a database with its schemas, roles and extensions in an existing cluster. */
export const DATABASE_SPEC = section(
  {
    cluster: described(
      'A postgresql, by default in the same namespace',
      unchangeable(section({ name: clusterName(NAME_MAX), namespace }, 'name')),
    ),
    schemas: described('By default one, named data', inCrd(DATABASE_CONTENTS.schemas, { maxProperties: SCHEMAS_MAX })),
    extensions: inCrd(described('The schema of each', DATABASE_CONTENTS.extensions), {
      type: 'object',
      additionalProperties: { type: 'string', nullable: true },
    }),
  },
  'cluster',
)

const byTeam = named(text, texts)

/** A `PostgresTeam` maps a team to further teams and people that get roles in its clusters. */
export const TEAM_SPEC = section({
  additionalTeams: byTeam,
  additionalSuperuserTeams: byTeam,
  additionalMembers: byTeam,
})
