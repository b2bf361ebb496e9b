/*
 * Only the leader's agent knows the state of a cluster's backups. This file finds that agent, and fetches its report (`GET /backups`) for the
 * reconcile of Backups.
 */
import { type MatriarchClient, RefusedError } from '../../client/client.ts'
import { parseReport, type ReportOutcome } from '../core/backups/report.ts'
import { type Cluster, isGenerationObserved, labelOf, nameOf, type Pod } from '../core/kubernetes.ts'
import { agentsSecret } from '../core/names.ts'
import { hasRestTls } from '../core/objects/connections.ts'
import { hasAddress } from '../core/origin/repository.ts'
import type { Settings } from '../core/settings.ts'
import { agentAt, restTrust } from '../observation.ts'
import { readData, readObject, readRepositoryVariables, type Scope } from '../origin/variables.ts'

export interface Leader {
  readonly pod: Pod
  readonly agent: MatriarchClient
}

/** The agent may have to read its repository before it answers. */
const REPORT_MS = 10_000
const NO_REPOSITORY = 'the cluster has no place for backups: set spec.backup'

/**
 * Finds the member that the cluster's status names as the leader.
 * @throws when the API server does not answer
 */
export async function findLeader(scope: Scope, cluster: Cluster, settings: Settings): Promise<Leader | null> {
  const name = cluster.status?.currentPrimary ?? ''
  const pod = name === '' ? null : await readObject(scope, 'Pod', name)
  const ip = pod?.status?.podIP ?? ''
  const isMember = labelOf(pod, settings.cluster_name_label) === nameOf(cluster)
  if (!pod || !isMember || ip === '') return null
  const { password = '' } = await readData(scope, 'Secret', agentsSecret(nameOf(cluster)))
  const tls = hasRestTls(pod) ? await restTrust(scope, nameOf(cluster)) : null
  return { pod, agent: agentAt(ip, password, tls) }
}

/** @throws when the API server does not answer */
export async function askForReport(scope: Scope, cluster: Cluster, leader: Leader | null): Promise<ReportOutcome> {
  if (cluster.spec?.standby) return { kind: 'refused', reason: 'a standby cluster makes no backups: its source does' }
  if (!leader) return { kind: 'unknown', reason: 'the cluster has no leader' }
  try {
    return parseReport(await leader.agent.backups({ signal: scope.budget.signal, timeoutMs: REPORT_MS }))
  } catch (error) {
    if (!(error instanceof RefusedError) || error.status !== 404)
      return { kind: 'unknown', reason: `${nameOf(leader.pod)} does not tell of its backups` }
  }
  // The leader answered 404, so it has no backup repository. That may be temporary, because in a rolling update the leader is the last to get a newly
  // configured one. The refusal is final only if the operator has processed the current manifest and the pod template names no repository.
  const statefulSet = await readObject(scope, 'StatefulSet', nameOf(cluster))
  return isGenerationObserved(cluster) &&
    !hasAddress(await readRepositoryVariables(scope, statefulSet?.spec?.template ?? {}))
    ? { kind: 'refused', reason: NO_REPOSITORY }
    : { kind: 'unknown', reason: 'the leader makes no backups yet' }
}
