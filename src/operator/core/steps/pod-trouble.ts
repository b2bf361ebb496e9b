import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { listAt, textAt, valueAt } from '../fields.ts'

const TEXT_MAX = 300

/** Quotes Kubernetes' reason for not running a pod, such as no node with room or a missing image. It returns `null` if there is none. */
export function podTrouble(pod: JsonObject): string | null {
  const words = (state: Json | undefined): string =>
    [textAt(state, 'reason'), textAt(state, 'message')].filter(Boolean).join(': ').slice(0, TEXT_MAX)
  const unscheduled = listAt(pod, 'status', 'conditions').filter(
    (one) => textAt(one, 'type') === 'PodScheduled' && textAt(one, 'status') === 'False',
  )
  const waiting = ['initContainerStatuses', 'containerStatuses']
    .flatMap((key) => listAt(pod, 'status', key))
    .map((container) => {
      const state = valueAt(container, 'state', 'waiting')
      const error = state && lastError(textAt(container, 'lastState', 'terminated', 'message'))
      return error ? `${textAt(state, 'reason')}: ${error}` : words(state)
    })
  return [...unscheduled.map(words), ...waiting].find(Boolean) ?? null
}

/** Picks the last error of PostgreSQL or the image from the end of a container's log, or else the last line. */
function lastError(log: string): string {
  const lines = log.trim().split('\n').toReversed()
  // PgBouncer's own FATAL line does not name the parameter.
  const ofPooler = lines.find((one) => one.includes('unknown parameter: pgbouncer/'))
  const line =
    ofPooler ?? lines.find((one) => /\b(FATAL|PANIC)\b|^matriarch image:.*expected/.test(one)) ?? lines[0] ?? ''
  // The timestamp is cut off, because a status that differs after each crash would cause an Event each time.
  return line.replace(/^.*?\b(?=(FATAL|PANIC|CRITICAL|ERROR)\b)/, '').slice(0, TEXT_MAX)
}
