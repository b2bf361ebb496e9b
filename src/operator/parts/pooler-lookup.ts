/*
 * Moves a pooler from pg_shadow to the lookup function. That replaces its pods, so it comes with their next image, and
 * only if no client would be locked out.
 */
import { isPrivilegedRoleSql } from '../../cluster/connections/privileged-roles.ts'
import { LOOKUP, readPoolerPod } from '../core/databases/pooler-lookup.ts'
import type { Deployment, Pod } from '../core/kubernetes.ts'
import { poolerName, type Role } from '../core/names.ts'
import { hasOwnCertificate, inDatabase, withLeader } from './leader-access.ts'
import { listMembers } from './objects.ts'
import type { ReconcileScope, ScopeByName } from './reconcile-scope.ts'

export interface LookupChoice {
  readonly usesLookup: boolean
  /** The pooler keeps this image until it can use the lookup. */
  readonly keptImage?: string
  readonly failure?: string
}

/**
 * Lists the users of the cluster's pooler pods that still read pg_shadow.
 * @throws if the pods cannot be listed
 */
export async function shadowReaders(scope: ScopeByName & Pick<ReconcileScope, 'manifest'>): Promise<readonly string[]> {
  const roles = (['primary', 'replica'] as const).filter((role) => scope.manifest.spec.pooler?.services[role])
  const lists = await Promise.all(roles.map((role) => poolerPods(scope, role)))
  const pods = lists.flatMap((list) => {
    if (typeof list === 'string') throw new Error(list)
    return list.map(readPoolerPod)
  })
  return [...new Set(pods.flatMap(({ user, usesLookup }) => (usesLookup || user === '' ? [] : [user])))].sort()
}

/** @returns the pods, or a text that says what went wrong */
export async function poolerPods({ api, manifest, budget }: ScopeByName, role: Role): Promise<readonly Pod[] | string> {
  const labels = { 'connection-pooler': poolerName(manifest.name, role) }
  const pods = await api.list({ kind: 'Pod', namespace: manifest.namespace, labels }, budget)
  return typeof pods === 'string' ? `the poolers cannot be listed: ${pods}` : pods
}

interface Sessions {
  readonly isPrimary: boolean
  readonly refused: readonly string[]
}

/**
 * Lists the privileged users that the lookup leaves out, if they have a session from the addresses `$1`. Unless `$2` is
 * null, it adds all others that could log in at a pooler, except those in `$2`. It fails if the function is missing.
 */
const REFUSED_CLIENTS = `SELECT NOT pg_is_in_recovery() AS "isPrimary", ARRAY(
  SELECT r.rolname::text FROM pg_authid r
  WHERE (r.oid IN (SELECT usesysid FROM pg_stat_activity WHERE host(client_addr) = ANY ($1))
      OR r.rolname <> ALL ($2) AND rolcanlogin AND rolpassword LIKE 'SCRAM-SHA-256$%' AND coalesce(rolvaliduntil > now(), true))
    AND ${isPrivilegedRoleSql('r.oid')} AND NOT EXISTS (SELECT FROM ${LOOKUP}(r.rolname::text))) AS refused`

/** @param before the pooler's Deployment, if it exists */
export async function chooseLookup(
  scope: Omit<ReconcileScope, 'recent'>,
  role: Role,
  before: Deployment | undefined,
  superuserPassword: string,
): Promise<LookupChoice> {
  const { settings, manifest } = scope
  const { standby, image, pooler } = manifest.spec
  const present = readPoolerPod(before?.spec?.template)
  if (present.usesLookup || !settings.enable_database_access) return { usesLookup: present.usesLookup }
  // A standby cluster has the function once its source has it. It cannot wait for an image, because the source revokes
  // the privilege on pg_shadow as soon as its own poolers have moved.
  if (!standby) {
    if (present.user === '') return { usesLookup: true }
    if (present.image === (settings.docker_image || image)) return { usesLookup: false }
  }
  const notYet = { usesLookup: false, ...(standby ? {} : { keptImage: present.image }) }
  const refused = await refusedClients(scope, role, superuserPassword)
  if (refused === null) return notYet
  if (refused.length === 0) return { usesLookup: true }
  const list = [...(pooler?.privilegedUsers ?? []), ...refused].join(', ')
  return {
    ...notYet,
    failure: `the poolers are not updated, because new ones would refuse the privileged users ${refused.join(', ')}: set spec.connectionPooler.privilegedUsers: [${list}]${standby ? ' in the source cluster' : ''}, without those that need no pooler`,
  }
}

/** @returns the pooler's possible clients that the lookup leaves out, or `null` if the leader has shown no lookup */
async function refusedClients(
  scope: Omit<ReconcileScope, 'recent'>,
  role: Role,
  superuserPassword: string,
): Promise<readonly string[] | null> {
  const { manifest, settings } = scope
  const [poolers, members] = await Promise.all([poolerPods(scope, role), listMembers(scope)])
  if (typeof poolers === 'string' || typeof members === 'string') return null
  const ipOf = (pod: Pod): string => pod.status?.podIP ?? ''
  const passwords = new Map([[settings.super_username, superuserPassword]])
  // A client such as a nightly job has no session now. So all privileged users count, until the manifest has the list.
  const { pooler, standby } = manifest.spec
  const isDecided = standby || pooler?.privilegedUsers
  const systemUsers = isDecided ? null : [settings.super_username, settings.replication_username]
  const values = [poolers.map(ipOf), systemUsers]
  const ask = (pod: Pod): Promise<readonly Sessions[]> =>
    withLeader(
      scope,
      { ip: ipOf(pod), hasOwnCertificate: hasOwnCertificate(pod, manifest.name) },
      passwords,
      (access) => inDatabase(access, 'postgres', (client) => client.query<Sessions>(REFUSED_CLIENTS, values)),
    ).then(
      ({ rows }) => rows,
      () => [],
    )
  const answers = (await Promise.all(members.filter(ipOf).map(ask))).flat()
  const hasLookup = answers.some(({ isPrimary }) => isPrimary || standby)
  return hasLookup ? [...new Set(answers.flatMap(({ refused }) => refused))].sort() : null
}
