import * as v from 'valibot'
import { parseJson } from '../../../cluster/text/json.ts'
import { type Output, object, or, orAbsent, read } from '../../../cluster/text/schema.ts'

/** The kubectl plugin requests a switchover in an annotation of the manifest. The operator replaces the request with its answer. */
export const SWITCHOVER_REQUEST = 'operator.matriarch/switchover'
export const SWITCHOVER_ANSWER = 'operator.matriarch/switchover-answer'

const pod = v.pipe(v.string(), v.nonEmpty())
const isSet = or(v.boolean(), false)

/** The request also names the old leader (`from`), so that a request which is read late or twice does not switch over from a later leader. */
const REQUEST = object({ from: pod, to: pod, allowSlotLoss: isSet, allowUnfit: isSet })

/** `isUnknown`: the old leader has not reported the result, because a drain ends its pod as soon as it has handed over. */
const ANSWER = object({ isDone: v.boolean(), text: or(v.string(), ''), isUnknown: orAbsent(v.boolean()) })
export type SwitchoverAnswer = Output<typeof ANSWER>

export const parseSwitchoverRequest = (text: string): Output<typeof REQUEST> | null => read(REQUEST, parseJson(text))
export const parseSwitchoverAnswer = (text: string): SwitchoverAnswer | null => read(ANSWER, parseJson(text))
