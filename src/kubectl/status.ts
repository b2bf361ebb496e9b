// Formats `kubectl matriarch status` from the `postgresql` object, its pods and its Backups.
import { textForm } from '../cluster/text/values.ts'
import { memberKeyOf, saysPrimary } from '../operator/core/agent-answers.ts'
import { phaseOf } from '../operator/core/backups/progress.ts'
import type { BackupSummary, ClusterStatus } from '../operator/core/kinds/status.ts'
import {
  type Backup,
  type Cluster,
  isDeleted,
  isGenerationObserved,
  isPodReady,
  nameOf,
  type Pod,
  serverStatusOf,
} from '../operator/core/kubernetes.ts'
import { ago, sizeCell } from '../terminal/backup-text.ts'
import { prettyTable } from '../terminal/pretty.ts'

export interface StatusFacts {
  readonly cluster: Cluster
  readonly pods: readonly Pod[]
  /** The cluster's Backups, oldest first. */
  readonly backups: readonly Backup[]
  readonly nowMs: number
}

const BACKUPS_SHOWN = 5
/** The state `Unknown` is shown only for these conditions. The others can be unknown in a healthy cluster too, such as a new one. */
const SHOWN_IF_UNKNOWN = ['Writable', 'NodesHealthy']

export function statusText({ cluster, pods, backups, nowMs }: StatusFacts): string {
  const status = cluster.status ?? {}
  const [statusWord, reason] = [status.PostgresClusterStatus ?? '', status.reason ?? '']
  const source = cluster.spec?.standby?.standby_host ?? ''
  // A false condition is left out if the first line already has its message.
  const unmet = (status.conditions ?? []).filter((one) => one.status === 'False' && one.message !== reason)
  const unknown = (status.conditions ?? []).filter(
    (one) => one.status === 'Unknown' && SHOWN_IF_UNKNOWN.includes(one.type),
  )
  const stale = whyStale(status, pods)
  const lines = [
    `${nameOf(cluster)}: ${statusWord === '' ? 'no status' : `${statusWord}, ${reason}`}`,
    ...(isGenerationObserved(cluster) || statusWord === 'Invalid'
      ? []
      : ['The operator has not looked at the last change of the manifest. Does it run?']),
    ...(stale === null ? [] : [`This status is stale: ${stale}. Does the operator run?`]),
    ...(source === '' ? [] : [`A standby cluster of ${source}`]),
    ...unmet.map((one) => `Not ${one.type}: ${one.message}`),
    ...unknown.map((one) => `${one.type} is unknown: ${one.message}`),
    ...table(
      ['Pod', 'Role', 'State', 'Timeline', 'Lag', 'Ready', 'Restarts', 'Node'],
      pods.map((pod) => podRow(pod, status, pods)),
    ),
    ...backupLines(status.backup ?? {}, nowMs),
    ...table(['Backup', 'Phase', 'Finished', 'Reason'], backups.slice(-BACKUPS_SHOWN).map(backupRow)),
  ]
  return lines.join('\n')
}

const timelineOf = (pod: Pod): number => memberKeyOf(pod).timeline ?? 0

/**
 * Tells whether this pod only seems to be a primary, because another primary has a later timeline. The agent of a lost node cannot correct its
 * member key.
 */
function isDeposed(pod: Pod, pods: readonly Pod[]): boolean {
  const timeline = timelineOf(pod)
  return saysPrimary(pod) && timeline > 0 && pods.some((other) => saysPrimary(other) && timelineOf(other) > timeline)
}

/**
 * Checks for `status` and `ui` whether the status is out of date. Only the operator writes it, and the operator may be lost with a node.
 * @returns how the pods contradict the status, or `null` if they agree with it
 */
export function whyStale(status: ClusterStatus, pods: readonly Pod[]): string | null {
  const currentPrimary = status.currentPrimary ?? ''
  const primaries = pods.filter((pod) => saysPrimary(pod) && !isDeposed(pod, pods)).map(nameOf)
  if (currentPrimary !== '' && primaries.length === 1 && primaries[0] !== currentPrimary)
    return `it names ${currentPrimary} as the primary, but ${primaries[0]} is`
  const unready = pods.find((pod) => !isPodReady(pod))
  return unready && status.PostgresClusterStatus === 'Running' ? `pod ${nameOf(unready)} is not ready` : null
}

function table(headers: readonly string[], rows: readonly (readonly string[])[]): readonly string[] {
  return rows.length === 0 ? [] : [prettyTable(headers, rows).trimEnd()]
}

/** Role and state come from the member key in the pod, so they are current even while the operator is down. */
function podRow(pod: Pod, status: ClusterStatus, pods: readonly Pod[]): readonly string[] {
  const name = nameOf(pod)
  const member = memberKeyOf(pod)
  const container = serverStatusOf(pod)
  const lag = status.instances?.find((one) => one.name === name)?.lagBytes
  return [
    name,
    isDeposed(pod, pods) ? 'former primary' : (member.role ?? ''),
    podState(pod, pods),
    textForm(member.timeline ?? ''),
    sizeCell(lag),
    isPodReady(pod) ? 'yes' : 'no',
    textForm(container?.restartCount ?? ''),
    pod.spec?.nodeName ?? '',
  ]
}

/**
 * Describes the pod's state for the table of members.
 * @param pods all pods of its cluster
 */
export function podState(pod: Pod, pods: readonly Pod[]): string {
  if (isDeleted(pod)) return 'Terminating'
  if (isDeposed(pod, pods)) return 'unknown'
  const member = memberKeyOf(pod)
  const container = serverStatusOf(pod)
  // The most telling state wins: why the container waits, then what the agent has published, and last the pod's phase.
  const agent = member.replication_state || (member.state ?? '')
  return container?.state?.waiting?.reason || agent || (pod.status?.phase ?? '')
}

function backupLines(summary: BackupSummary, nowMs: number): readonly string[] {
  const [finished, problem] = [summary.lastFinishedAt ?? '', summary.problem ?? '']
  return [
    finished === ''
      ? 'Last backup: none'
      : `Last backup: ${finished} (${ago(finished, nowMs)}). Times after ${summary.restorableFrom ?? ''} can be restored`,
    ...(problem === '' ? [] : [`Backups: ${problem}`]),
  ]
}

function backupRow(backup: Backup): readonly string[] {
  return [nameOf(backup), phaseOf(backup), backup.status?.finishedAt ?? '', backup.status?.reason ?? '']
}
