import { type Json, parseJson } from '../../cluster/text/json.ts'
import { textAt } from './fields.ts'

/** Returns the member key that the pod's agent has published in an annotation. */
export function memberKeyOf(pod: Json | undefined): Json | undefined {
  return parseJson(textAt(pod, 'metadata', 'annotations', 'status'))
}
