import { parseJson } from '../../../cluster/text/json.ts'
import { textAt, valueAt } from '../fields.ts'

/** The kubectl plugin requests a switchover in an annotation of the manifest. The operator replaces the request with its answer. */
export const SWITCHOVER_REQUEST = 'operator.matriarch/switchover'
export const SWITCHOVER_ANSWER = 'operator.matriarch/switchover-answer'

/** The request also names the old leader (`from`), so that a request which is read late or twice does not switch over from a later leader. */
export interface SwitchoverRequest {
  readonly from: string
  readonly to: string
  readonly allowSlotLoss: boolean
  readonly allowUnfit: boolean
}

export interface SwitchoverAnswer {
  readonly isDone: boolean
  readonly text: string
  /** The old leader has not reported the result, because a drain ends its pod as soon as it has handed over. */
  readonly isUnknown?: boolean
}

export function parseSwitchoverRequest(annotation: string): SwitchoverRequest | null {
  const document = parseJson(annotation)
  const [from, to] = [textAt(document, 'from'), textAt(document, 'to')]
  const allows = (field: string): boolean => valueAt(document, field) === true
  return from === '' || to === ''
    ? null
    : { from, to, allowSlotLoss: allows('allowSlotLoss'), allowUnfit: allows('allowUnfit') }
}

export function parseSwitchoverAnswer(annotation: string): SwitchoverAnswer | null {
  const document = parseJson(annotation)
  const isDone = valueAt(document, 'isDone')
  if (typeof isDone !== 'boolean') return null
  return { isDone, text: textAt(document, 'text'), isUnknown: valueAt(document, 'isUnknown') === true }
}
