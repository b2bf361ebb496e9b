// With a `Database` object, a team asks for a database and its users in an existing cluster. This file checks that the
// cluster permits that, creates them on its primary, and reports the result in the object's status.

import { isDeepStrictEqual } from 'node:util'
import { errorText } from '../../cluster/text/error-text.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { budgetOf } from '../../ports/clock.ts'
import { clusterOf, type DatabaseRequest, parseRequest, whyRefused } from '../core/database-objects/request.ts'
import {
  type DatabaseState,
  databaseStatus,
  isReady,
  pending,
  refused,
  TemporaryError,
} from '../core/database-objects/status.ts'
import { parseApplied } from '../core/databases/applied-passwords.ts'
import { type ClusterEvent, eventObject, warning } from '../core/events.ts'
import { type Cluster, type Database, fullName, labelOf, referenceOf } from '../core/kubernetes.ts'
import { acceptedManifest } from '../core/manifest/policy.ts'
import { printMoment } from '../core/moments.ts'
import { appliedSecret } from '../core/names.ts'
import { readData, readObject } from '../origin/variables.ts'
import { hasOwnCertificate, withLeader } from '../parts/leader-access.ts'
import { shadowReaders } from '../parts/pooler-lookup.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'
import { sessionsOnMembers } from './bounds.ts'
import { readClusterCa, readSecrets, reconcileDatabaseSecret } from './secrets.ts'
import { provideDatabase } from './server.ts'

export type Scope = Pick<ReconcileScope, 'api' | 'clock' | 'log' | 'settings' | 'budget'>

/** The status names at most this many failures. */
const FAILURES_MAX = 3
/** The write of the status has its own deadline, because the failure that it reports may have used up that of the reconcile. */
const WRITE_MS = 15_000
const RECREATED: ClusterEvent = warning(
  'DatabaseRecreated',
  'the database was missing, and has been created again without its data',
)

/**
 * Reconciles one `Database`. It writes only to the primary and to that object's own Secrets. The result is `pending`
 * for a cause that may pass, which a step signals by throwing `TemporaryError`, and `refused` for any other.
 * @param cluster the `postgresql` object that it names, or `null` if there is none
 */
export async function reconcileDatabase(
  scope: Scope,
  object: Database,
  cluster: Cluster | null,
): Promise<DatabaseState> {
  const { settings } = scope
  const request = parseRequest(object)
  if (request.kind === 'failed') return refused(request.reason)
  const { namespace, name } = clusterOf(object)
  const about = `the cluster ${namespace}/${name}`
  if (!cluster) return pending(`${about} does not exist`)
  const parsed = acceptedManifest(cluster, settings)
  if (parsed.kind === 'invalid') return pending(`${about} has an invalid manifest`)
  const { manifest } = parsed
  const refusal = whyRefused(request.value, manifest, settings)
  if (refusal !== null) return refused(refusal)
  // A cluster whose deletion still waits for a condition, such as an annotation (`deletionAwaits`), keeps running and is served.
  if (manifest.isDeleted && manifest.deletionAwaits.length === 0) return pending(`${about} is being deleted`)
  // The cluster's own users and its bootstrap scripts come first, so that no Database takes a name which they need.
  if (['', 'Creating', 'CreateFailed'].includes(cluster.status?.PostgresClusterStatus ?? ''))
    return pending(`${about} has not been created yet`)
  const primary = cluster.status?.currentPrimary ?? ''
  return provideOnPrimary({ ...scope, manifest }, request.value, primary, object).catch((error: unknown) =>
    error instanceof TemporaryError ? pending(error.message) : refused(errorText(error)),
  )
}

/** Creates the database, its users and their Secrets. It logs in to the pod `primary` with the superuser's password that is in force (`applied`). */
async function provideOnPrimary(
  scope: Omit<ReconcileScope, 'recent'>,
  request: DatabaseRequest,
  primary: string,
  object: Database,
): Promise<DatabaseState> {
  const { api, clock, log, manifest, settings, budget } = scope
  const secrets = await readSecrets(scope, request)
  const inCluster = { ...scope, namespace: manifest.namespace }
  const [pod, applied, ca, readers] = await Promise.all([
    primary === '' ? null : readObject(inCluster, 'Pod', primary),
    readData(inCluster, 'Secret', appliedSecret(manifest.name)).then(parseApplied),
    readClusterCa(scope),
    shadowReaders(scope),
  ]).catch((error: unknown) => {
    throw new TemporaryError(errorText(error))
  })
  const ip = pod?.status?.podIP ?? ''
  const isMember = labelOf(pod, settings.cluster_name_label) === manifest.name
  if (!pod || !isMember || ip === '') return pending(`the cluster ${fullName(manifest)} has no primary`)
  const leader = { ip, hasOwnCertificate: hasOwnCertificate(pod, manifest.name) }
  const superuser = new Map([[settings.super_username, applied?.superuser ?? '']])
  const ensureSecrets = async (): Promise<ReadonlyMap<string, string>> => {
    const passwords = new Map<string, string>()
    for (const secret of secrets) passwords.set(secret.user, await reconcileDatabaseSecret(scope, request, secret, ca))
    return passwords
  }
  // Warns if the database had to be created a second time. The object's status lists Secrets only once the database has existed.
  const onCreation = async (): Promise<void> => {
    if ((object.status?.secrets ?? []).length === 0) return
    log.warning(`Database ${fullName(request)}: ${RECREATED.message}`)
    await api.create(eventObject(object, RECREATED, clock.wallMs()), budget)
  }
  const { changes, failures } = await withLeader(scope, leader, superuser, (access) =>
    provideDatabase(access, {
      request,
      spec: manifest.spec,
      shadowReaders: readers,
      mostSessions: sessionsOnMembers(scope, access),
      keepSecrets: ensureSecrets,
      onCreation,
      wasReady: isReady(object),
    }),
  )
  if (changes > 0) log.info(`Database ${fullName(request)}: ${changes} changes`)
  const names = Object.fromEntries(secrets.map(({ user, reference }) => [user, reference.name]))
  if (failures.length > 0) return { ...refused(failures.slice(0, FAILURES_MAX).join('; ')), secrets: names }
  const reason = `${secrets.length} users can log in to ${request.database.name}`
  return { phase: 'Ready', reason, secrets: names }
}

/**
 * Writes the status if it has changed.
 * @throws if it cannot be written
 */
export async function reportState(
  { api, clock, log, budget }: Scope,
  object: Database,
  state: DatabaseState,
): Promise<void> {
  const previous: JsonObject = object.status ?? {}
  const status = databaseStatus(object, state, printMoment(clock.wallMs()))
  if (Object.entries(status).every(([key, value]) => isDeepStrictEqual(previous[key], value))) return
  const reference = referenceOf(object)
  // With the version, the write cannot reach another object that has taken the name meanwhile.
  const metadata = { resourceVersion: object.metadata?.resourceVersion ?? '' }
  const outcome = await api.merge(reference, { metadata, status }, budgetOf(clock, WRITE_MS, budget.signal), 'status')
  if ('reason' in outcome) throw new Error(`the status cannot be written: ${outcome.reason}`)
  const line = `Database ${fullName(reference)} is ${state.phase}: ${JSON.stringify(status.reason)}`
  log[state.phase === 'Failed' ? 'warning' : 'info'](line)
}
