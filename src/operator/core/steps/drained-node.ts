import type { JsonObject } from '../../../cluster/text/json.ts'
import { listAt, textAt, valueAt } from '../fields.ts'
import { listOf, type Settings } from '../settings.ts'

/** `kubectl drain` cordons a node; autoscalers only taint it. */
export function isDrained(node: JsonObject, settings: Pick<Settings, 'drain_taints'>): boolean {
  const taints = listOf(settings.drain_taints)
  return (
    valueAt(node, 'spec', 'unschedulable') === true ||
    listAt(node, 'spec', 'taints').some((taint) => taints.includes(textAt(taint, 'key')))
  )
}
