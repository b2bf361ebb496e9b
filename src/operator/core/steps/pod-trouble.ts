import type { Json, JsonObject } from '../../../cluster/json.ts'
import { listAt, textAt, valueAt } from '../fields.ts'

const TEXT_MAX = 300

/** Why Kubernetes does not run a pod, in its own words: no node has room, the image is not found. `null`: it names no reason. */
export function podTrouble(pod: JsonObject): string | null {
  const words = (state: Json | undefined): string =>
    [textAt(state, 'reason'), textAt(state, 'message')].filter(Boolean).join(': ').slice(0, TEXT_MAX)
  const unscheduled = listAt(pod, 'status', 'conditions').filter(
    (one) => textAt(one, 'type') === 'PodScheduled' && textAt(one, 'status') === 'False',
  )
  const waiting = ['initContainerStatuses', 'containerStatuses']
    .flatMap((key) => listAt(pod, 'status', key))
    .map((container) => valueAt(container, 'state', 'waiting'))
  return [...unscheduled, ...waiting].map(words).find(Boolean) ?? null
}
