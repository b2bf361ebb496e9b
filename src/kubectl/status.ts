/*
 * Formats `kubectl matriarch status` from the `postgresql` object, its pods and its Backups. Each agent keeps its member key in an annotation of its
 * pod, which `memberKeyOf` reads.
 */
import type { JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { phaseOf } from '../operator/core/backups/progress.ts'
import { isGenerationObserved, listAt, mapAt, textAt, valueAt } from '../operator/core/fields.ts'
import { memberKeyOf } from '../operator/core/member-key.ts'
import { ago, byteText } from '../terminal/backup-text.ts'
import { prettyTable } from '../terminal/pretty.ts'

export interface StatusFacts {
  readonly cluster: JsonObject
  readonly pods: readonly JsonObject[]
  /** The cluster's Backups, oldest first. */
  readonly backups: readonly JsonObject[]
  readonly nowMs: number
}

const BACKUPS_SHOWN = 5
/** The state `Unknown` is shown only for these conditions. The others can be unknown in a healthy cluster too, such as a new one. */
const SHOWN_IF_UNKNOWN = ['Writable', 'NodesHealthy']

/** Builds the output of `kubectl matriarch status`. */
export function statusText({ cluster, pods, backups, nowMs }: StatusFacts): string {
  const status = mapAt(cluster, 'status')
  const [word, reason] = [textAt(status, 'PostgresClusterStatus'), textAt(status, 'reason')]
  const source = textAt(cluster, 'spec', 'standby', 'standby_host')
  // A false condition is left out if the first line already has its message.
  const unmet = listAt(status, 'conditions').filter(
    (one) => textAt(one, 'status') === 'False' && textAt(one, 'message') !== reason,
  )
  const unknown = listAt(status, 'conditions').filter(
    (one) => textAt(one, 'status') === 'Unknown' && SHOWN_IF_UNKNOWN.includes(textAt(one, 'type')),
  )
  const stale = whyStale(status, pods)
  const lines = [
    `${textAt(cluster, 'metadata', 'name')}: ${word === '' ? 'no status' : `${word}, ${reason}`}`,
    ...(isGenerationObserved(cluster) || word === 'Invalid'
      ? []
      : ['The operator has not looked at the last change of the manifest. Does it run?']),
    ...(stale === null ? [] : [`This status is stale: ${stale}. Does the operator run?`]),
    ...(source === '' ? [] : [`A standby cluster of ${source}`]),
    ...unmet.map((one) => `Not ${textAt(one, 'type')}: ${textAt(one, 'message')}`),
    ...unknown.map((one) => `${textAt(one, 'type')} is unknown: ${textAt(one, 'message')}`),
    ...table(
      ['Pod', 'Role', 'State', 'Timeline', 'Lag', 'Ready', 'Restarts', 'Node'],
      pods.map((pod) => podRow(pod, status, pods)),
    ),
    ...backupLines(mapAt(status, 'backup'), nowMs),
    ...table(['Backup', 'Phase', 'Finished', 'Reason'], backups.slice(-BACKUPS_SHOWN).map(backupRow)),
  ]
  return lines.join('\n')
}

const timelineOf = (pod: JsonObject): number => Number(valueAt(memberKeyOf(pod), 'timeline') ?? 0)
const saysPrimary = (pod: JsonObject): boolean => ['primary', 'master'].includes(textAt(memberKeyOf(pod), 'role'))
const isReady = (pod: JsonObject): boolean =>
  listAt(pod, 'status', 'conditions').some((one) => textAt(one, 'type') === 'Ready' && textAt(one, 'status') === 'True')

/**
 * Tells whether this pod only seems to be a primary, because another primary has a later timeline. The agent of a lost node cannot correct its
 * member key.
 */
function isDeposed(pod: JsonObject, pods: readonly JsonObject[]): boolean {
  const timeline = timelineOf(pod)
  return saysPrimary(pod) && timeline > 0 && pods.some((other) => saysPrimary(other) && timelineOf(other) > timeline)
}

/**
 * Checks for `status` and `ui` whether the status is out of date. Only the operator writes it, and the operator may be lost with a node.
 * @returns how the pods contradict the status, or `null` if they agree with it
 */
export function whyStale(status: JsonObject, pods: readonly JsonObject[]): string | null {
  const named = textAt(status, 'currentPrimary')
  const nameOf = (pod: JsonObject): string => textAt(pod, 'metadata', 'name')
  const primaries = pods.filter((pod) => saysPrimary(pod) && !isDeposed(pod, pods)).map(nameOf)
  if (named !== '' && primaries.length === 1 && primaries[0] !== named)
    return `it names ${named} as the primary, but ${primaries[0]} is`
  const unready = pods.find((pod) => !isReady(pod))
  return unready && textAt(status, 'PostgresClusterStatus') === 'Running' ? `pod ${nameOf(unready)} is not ready` : null
}

function table(headers: readonly string[], rows: readonly (readonly string[])[]): readonly string[] {
  return rows.length === 0
    ? []
    : [
        prettyTable(
          headers.map((header) => ({ header, align: 'left' })),
          rows,
        ).trimEnd(),
      ]
}

/** Role and state come from the member key in the pod, so they are current even while the operator is down. */
function podRow(pod: JsonObject, status: JsonObject, pods: readonly JsonObject[]): readonly string[] {
  const name = textAt(pod, 'metadata', 'name')
  const member = memberKeyOf(pod)
  const container = listAt(pod, 'status', 'containerStatuses').find((one) => textAt(one, 'name') === 'postgres')
  const lag = valueAt(
    listAt(status, 'instances').find((one) => textAt(one, 'name') === name),
    'lagBytes',
  )
  return [
    name,
    isDeposed(pod, pods) ? 'former primary' : textAt(member, 'role'),
    podState(pod, pods),
    textForm(valueAt(member, 'timeline') ?? ''),
    typeof lag === 'number' ? byteText(lag) : '',
    isReady(pod) ? 'yes' : 'no',
    textForm(valueAt(container, 'restartCount') ?? ''),
    textAt(pod, 'spec', 'nodeName'),
  ]
}

/**
 * Describes the pod's state for the table of members.
 * @param pods all pods of its cluster
 */
export function podState(pod: JsonObject, pods: readonly JsonObject[]): string {
  if (textAt(pod, 'metadata', 'deletionTimestamp') !== '') return 'Terminating'
  if (isDeposed(pod, pods)) return 'unknown'
  const member = memberKeyOf(pod)
  const container = listAt(pod, 'status', 'containerStatuses').find((one) => textAt(one, 'name') === 'postgres')
  // The most telling state wins: why the container waits, then what the agent has published, and last the pod's phase.
  const agent = textAt(member, 'replication_state') || textAt(member, 'state')
  return textAt(container, 'state', 'waiting', 'reason') || agent || textAt(pod, 'status', 'phase')
}

function backupLines(summary: JsonObject, nowMs: number): readonly string[] {
  const [finished, problem] = [textAt(summary, 'lastFinishedAt'), textAt(summary, 'problem')]
  return [
    finished === ''
      ? 'Last backup: none'
      : `Last backup: ${finished} (${ago(finished, nowMs)}). Times after ${textAt(summary, 'restorableFrom')} can be restored`,
    ...(problem === '' ? [] : [`Backups: ${problem}`]),
  ]
}

function backupRow(backup: JsonObject): readonly string[] {
  return [
    textAt(backup, 'metadata', 'name'),
    phaseOf(backup),
    textAt(backup, 'status', 'finishedAt'),
    textAt(backup, 'status', 'reason'),
  ]
}
