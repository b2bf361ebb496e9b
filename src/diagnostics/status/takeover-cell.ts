import type { MemberState } from './state.ts'

/** The answer under "Could take over". A yes keeps its reservation, such as a missing logical slot. */
export function takeoverCell(takeover: MemberState['takeover']): string {
  if (takeover === null) return ''
  return takeover.can ? `yes${/, but .*/.exec(takeover.words)?.[0] ?? ''}` : `no: ${takeover.words}`
}
