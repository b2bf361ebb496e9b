/* These codes are kept apart from verdict.ts, so that the dashboard's bundle does not include the rules and the settings that they import. */
import * as v from 'valibot'
import { or } from '../../cluster/text/schema.ts'

/** The answers to the question whether clients can write. */
export const VERDICTS = {
  writable: { word: 'WRITABLE', canWrite: true },
  'writable-without-store': { word: 'WRITABLE, NO STORE', canWrite: true },
  follows: { word: 'FOLLOWS', canWrite: false },
  'commits-wait': { word: 'COMMITS WAIT', canWrite: false },
  'not-writable': { word: 'NOT WRITABLE', canWrite: false },
  'no-primary': { word: 'NO PRIMARY', canWrite: false },
  'two-primaries': { word: 'TWO PRIMARIES', canWrite: null },
  'not-known': { word: 'NOT KNOWN', canWrite: null },
} as const satisfies Readonly<Record<string, { readonly word: string; readonly canWrite: boolean | null }>>
export type VerdictCode = keyof typeof VERDICTS
/** A code that only a newer agent knows counts as `not-known`. */
export const VerdictCode = or(v.picklist(Object.keys(VERDICTS) as VerdictCode[]), 'not-known')

/** A standby cluster counts too, because it is read-only by design. */
export function servesClients({ code }: Verdict): boolean {
  return code === 'writable' || code === 'follows'
}

export interface Verdict {
  readonly code: VerdictCode
  readonly sentence: string
}
