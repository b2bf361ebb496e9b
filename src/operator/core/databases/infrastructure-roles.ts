/*
 * Infrastructure roles are logins, such as one for monitoring, that the operator's settings give to every cluster. They are read from Secrets in the
 * formats of Zalando's operator.
 */

import { ROLE_FLAGS, type RoleFlag } from '../../../cluster/provisioning/roles.ts'
import type { Json } from '../../../cluster/text/json.ts'
import { listOf, mapOf, object, read } from '../../../cluster/text/schema.ts'
import { converted, entriesOf, plainText } from '../kinds/field.ts'
import type { Texts } from '../kinds/parts.ts'
import type { Manifest, RoleGrants } from '../manifest/manifest.ts'
import { EXPORTER_USER } from '../names.ts'
import type { RoleSource, Settings } from '../settings.ts'

const DETAILS = object({
  inrole: listOf(converted((role) => plainText(role as Json))),
  user_flags: listOf(converted((flag) => plainText(flag as Json).toLowerCase() as RoleFlag)),
  db_parameters: mapOf(converted((value) => plainText(value as Json))),
})

/** A login that every cluster gets, with the same password. */
export interface InfrastructureRole extends RoleGrants {
  readonly name: string
  readonly password: string
  readonly flags: readonly RoleFlag[]
}

/**
 * Lists the Secrets with infrastructure roles that the settings name. Each entry has the Secret's name in `secretname`, and the keys to read from
 * it.
 */
export function infrastructureSources(settings: Settings): readonly RoleSource[] {
  const secretname = settings.infrastructure_roles_secret_name
  const numbered = { secretname, userkey: 'user', passwordkey: 'password', rolekey: 'inrole', template: true }
  return [...settings.infrastructure_roles_secrets, ...(secretname === '' ? [] : [numbered])]
}

/**
 * Reads the roles from one entry of `infrastructureSources`.
 * @param detailsByRole further details by role, from the ConfigMap that has the same name as the Secret
 * @returns the roles, or a text that says what is wrong
 */
export function infrastructureRoles(
  source: RoleSource,
  secret: Texts,
  detailsByRole: Readonly<Record<string, Json | undefined>>,
): readonly InfrastructureRole[] | string {
  const entry = (key: 'userkey' | 'passwordkey' | 'rolekey', suffix: string): string =>
    secret[(source[key] ?? '') + suffix] ?? ''
  const numbers = Object.keys(secret).map((_, index) => String(index + 1))
  // With `template`, the Secret holds several roles under numbered keys: `user1`, `password1`, `user2` and so on.
  const suffixes = source.template ? numbers.filter((number) => entry('userkey', number)) : ['']
  const roles = [
    ...suffixes.map((suffix) => ({
      name: entry('userkey', suffix) || (source.defaultuservalue ?? ''),
      password: entry('passwordkey', suffix),
      memberOf: entriesOf(entry('rolekey', suffix) || (source.defaultrolevalue ?? '')),
      flags: [],
      parameters: {},
    })),
    ...Object.entries(detailsByRole).map(([name, details]) => {
      const { inrole = [], user_flags = [], db_parameters = {} } = read(DETAILS, details) ?? {}
      return { name, password: secret[name] ?? '', memberOf: inrole, flags: user_flags, parameters: db_parameters }
    }),
  ]
  for (const { name, password, flags } of roles) {
    const unknown = flags.find((flag) => !ROLE_FLAGS.includes(flag))
    if (!/^[a-z0-9]([-_.a-z0-9]{0,61}[a-z0-9])?$/.test(name))
      return `a role is named "${name}": expected lower-case letters, digits, "-", "_" and "."`
    if (password === '') return `${name} has no password`
    if (unknown !== undefined) return `${name} has the flag ${unknown}: expected ${ROLE_FLAGS.join(', ')}`
  }
  return roles
}

/** System users and `protected_role_names` are never overwritten. */
export function isReserved(name: string, { spec }: Manifest, settings: Settings): boolean {
  const system = [settings.super_username, settings.replication_username, spec.pooler?.user]
  return [
    ...system,
    spec.monitoring.exporterImage && EXPORTER_USER,
    ...entriesOf(settings.protected_role_names),
  ].includes(name)
}

/** Adds the infrastructure roles to the manifest. They replace users of the same name, and their passwords are never rotated. */
export function withInfrastructureRoles(manifest: Manifest, roles: readonly InfrastructureRole[]): Manifest {
  const { spec } = manifest
  const byName = <T>(value: (role: InfrastructureRole) => T): readonly (readonly [string, T])[] =>
    roles.map((role) => [role.name, value(role)] as const)
  return {
    ...manifest,
    spec: {
      ...spec,
      users: new Map([...spec.users, ...byName(({ flags }) => flags)]),
      rotation: new Map([...spec.rotation, ...byName(() => 'never' as const)]),
      grants: new Map(byName(({ memberOf, parameters }) => ({ memberOf, parameters }))),
    },
  }
}
