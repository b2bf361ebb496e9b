/** Finds out from a pod's status why it does not run, so that the cluster's status can quote the reason. */
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { listAt, textAt, valueAt } from '../fields.ts'

const TEXT_MAX = 300

/** Quotes Kubernetes' reason for not running a pod, such as no node with room or a missing image. It returns `null` if there is none. */
export function podTrouble(pod: JsonObject): string | null {
  const reasonText = (state: Json | undefined): string =>
    [textAt(state, 'reason'), textAt(state, 'message')].filter(Boolean).join(': ').slice(0, TEXT_MAX)
  const unscheduled = listAt(pod, 'status', 'conditions').filter(
    (one) => textAt(one, 'type') === 'PodScheduled' && textAt(one, 'status') === 'False',
  )
  const waiting = containersIn(pod).map((one) => crashOf(one) ?? reasonText(valueAt(one, 'state', 'waiting')))
  return [...unscheduled.map(reasonText), ...waiting].find(Boolean) ?? null
}

/** Describes the crash of a container that has ended and does not run, or has only just been restarted. */
export function presentCrash(pod: JsonObject, nowMs: number): string | null {
  return containersIn(pod).map(crashOf).find(Boolean) ?? recentCrash(pod, nowMs)
}

/** A kubelet reports a crash loop as `terminated` and `waiting` in turn. Both get one text, because each new text would cause an Event. */
function crashOf(container: Json): string | null {
  const ending = valueAt(container, 'state', 'terminated')
  if (ending && valueAt(ending, 'exitCode') !== 0) return crashText(container, ending)
  const last = valueAt(container, 'lastState', 'terminated')
  const isBackingOff = textAt(container, 'state', 'waiting', 'reason') === 'CrashLoopBackOff'
  return last && isBackingOff ? crashText(container, last) : null
}

/** A restarted container has to run for this long before it counts as working. */
const STABLE_AFTER_MS = 30_000

/** Describes the crash of a container that has only just been restarted. Between two crashes its pod is ready and shows no error. */
export function recentCrash(pod: JsonObject, nowMs: number): string | null {
  const crashed = containersIn(pod).find(
    (one) =>
      valueAt(one, 'lastState', 'terminated') &&
      nowMs - Date.parse(textAt(one, 'state', 'running', 'startedAt')) < STABLE_AFTER_MS,
  )
  return crashed ? crashText(crashed, valueAt(crashed, 'lastState', 'terminated')) : null
}

function containersIn(pod: JsonObject): readonly Json[] {
  return ['initContainerStatuses', 'containerStatuses'].flatMap((key) => listAt(pod, 'status', key))
}

function crashText(container: Json, ending: Json | undefined): string {
  const how = [textAt(ending, 'reason'), `exit code ${Number(valueAt(ending, 'exitCode'))}`].filter(Boolean).join(', ')
  const error = lastError(textAt(ending, 'message'))
  return `container ${textAt(container, 'name')} has ended (${how})${error && `: ${error}`}`
}

/** Picks the error of initdb, PostgreSQL or the image from the end of a container's log, or else the last line. */
function lastError(log: string): string {
  const lines = log.trim().split('\n').toReversed()
  // PgBouncer's own FATAL line does not name the parameter.
  const ofPooler = lines.find((one) => one.includes('unknown parameter: pgbouncer/'))
  // After initdb has failed, the agent's last lines only say that it gives up.
  const ofInitdb = /\binitdb(?: failed|: error): .*/.exec(log)?.[0]
  const line =
    ofPooler ??
    ofInitdb?.replace('initdb: error:', 'initdb failed:') ??
    lines.find((one) => /\b(FATAL|PANIC)\b|^matriarch image:.*expected/.test(one)) ??
    lines[0] ??
    ''
  // The timestamp is cut off, because a status that differs after each crash would cause an Event each time.
  return line.replace(/^.*?\b(?=(FATAL|PANIC|CRITICAL|ERROR)\b)/, '').slice(0, TEXT_MAX)
}
