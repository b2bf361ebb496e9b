import type { JsonObject } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { phaseOf } from '../operator/core/backups/progress.ts'
import { isObserved, listAt, mapAt, textAt, valueAt } from '../operator/core/fields.ts'
import { memberKeyOf } from '../operator/core/member-key.ts'
import { ago, byteText } from '../terminal/backup-text.ts'
import { prettyTable } from '../terminal/pretty.ts'

export interface StatusFacts {
  readonly cluster: JsonObject
  /** Its pods. */
  readonly pods: readonly JsonObject[]
  /** Its Backups, oldest first. */
  readonly backups: readonly JsonObject[]
  readonly nowMs: number
}

const BACKUPS_SHOWN = 5

/** The screen of `kubectl matriarch status`. */
export function statusText({ cluster, pods, backups, nowMs }: StatusFacts): string {
  const status = mapAt(cluster, 'status')
  const [word, reason] = [textAt(status, 'PostgresClusterStatus'), textAt(status, 'reason')]
  const source = textAt(cluster, 'spec', 'standby', 'standby_host')
  const unmet = listAt(status, 'conditions').filter(
    (one) => textAt(one, 'status') === 'False' && textAt(one, 'message') !== reason,
  )
  const lines = [
    `${textAt(cluster, 'metadata', 'name')}: ${word === '' ? 'no status' : `${word}, ${reason}`}`,
    ...(isObserved(cluster) || word === 'Invalid'
      ? []
      : ['The operator has not looked at the last change of the manifest. Does it run?']),
    ...(source === '' ? [] : [`A standby cluster of ${source}`]),
    ...unmet.map((one) => `Not ${textAt(one, 'type')}: ${textAt(one, 'message')}`),
    ...table(
      ['Pod', 'Role', 'State', 'Timeline', 'Lag', 'Ready', 'Restarts', 'Node'],
      pods.map((pod) => podRow(pod, status)),
    ),
    ...backupLines(mapAt(status, 'backup'), nowMs),
    ...table(['Backup', 'Phase', 'Finished', 'Reason'], backups.slice(-BACKUPS_SHOWN).map(backupRow)),
  ]
  return lines.join('\n')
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

/** Role and state are what the agent writes into its pod: they are current also while the operator is down. */
function podRow(pod: JsonObject, status: JsonObject): readonly string[] {
  const name = textAt(pod, 'metadata', 'name')
  const member = memberKeyOf(pod)
  const container = listAt(pod, 'status', 'containerStatuses').find((one) => textAt(one, 'name') === 'postgres')
  const ready = listAt(pod, 'status', 'conditions').find((one) => textAt(one, 'type') === 'Ready')
  const lag = valueAt(
    listAt(status, 'instances').find((one) => textAt(one, 'name') === name),
    'lagBytes',
  )
  return [
    name,
    textAt(member, 'role'),
    podState(pod),
    textForm(valueAt(member, 'timeline') ?? ''),
    typeof lag === 'number' ? byteText(lag) : '',
    textAt(ready, 'status') === 'True' ? 'yes' : 'no',
    textForm(valueAt(container, 'restartCount') ?? ''),
    textAt(pod, 'spec', 'nodeName'),
  ]
}

export function podState(pod: JsonObject): string {
  if (textAt(pod, 'metadata', 'deletionTimestamp') !== '') return 'Terminating'
  const member = memberKeyOf(pod)
  const container = listAt(pod, 'status', 'containerStatuses').find((one) => textAt(one, 'name') === 'postgres')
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
