import { VERDICTS, type VerdictCode } from '../diagnostics/status/verdict.ts'
import type { Model } from './model.ts'

/** A colour never stands alone: a sign goes with it. */
export const TONES = {
  good: { sign: '✔', colour: '#1a7f37' },
  bad: { sign: '✖', colour: '#b3261e' },
  unsure: { sign: '?', colour: '#8a5a00' },
} as const

export function toneOf({ state, silentMs }: Model): keyof typeof TONES {
  return !state || silentMs > 5_000 ? 'unsure' : toneOfVerdict(state.verdict.code)
}

export function toneOfVerdict(code: VerdictCode): keyof typeof TONES {
  if (code === 'follows') return 'good'
  if (code === 'two-primaries') return 'bad'
  const { canWrite } = VERDICTS[code]
  return canWrite === null ? 'unsure' : canWrite ? 'good' : 'bad'
}
