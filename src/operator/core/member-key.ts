import { type Json, parseJson } from '../../cluster/text/json.ts'
import { textAt } from './fields.ts'

/** What the agent in this pod has published about its member. */
export function memberKeyOf(pod: Json | undefined): Json | undefined {
  return parseJson(textAt(pod, 'metadata', 'annotations', 'status'))
}
