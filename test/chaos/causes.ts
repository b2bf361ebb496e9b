import type { Claim } from './claims.ts'
import type { FaultRecord } from './history.ts'
import type { FaultName } from './plan.ts'

const NAMED_WITHIN_MS = 5_000
const SILENT = /has not answered/
const NO_STORE = /heard nothing from the DCS/

/**
 * What the dashboard must say about the member under each fault. The faults that are left out have no lasting cause: the
 * cluster keeps working with one DCS server less or a slow link, and a killed postmaster is back before the next poll.
 */
export const CAUSES: Readonly<Partial<Record<FaultName, RegExp>>> = {
  'cut-off': SILENT,
  'cut-off-sending': SILENT,
  'cut-off-receiving': SILENT,
  'cut-from-members': SILENT,
  'kill-agent': SILENT,
  'kill-host': SILENT,
  'freeze-agent': SILENT,
  'freeze-host': SILENT,
  'cut-from-store': NO_STORE,
  'cut-from-store-one-way': NO_STORE,
  'freeze-store-majority': NO_STORE,
  'freeze-postmaster': /PostgreSQL (does not answer|takes no new)/,
  'freeze-postgres': /PostgreSQL (does not answer|takes no new)/,
  'hang-disk': /disk/,
  'read-only-disk': /read-only/i,
  'clock-step': /its clock is/,
  'full-disk': /disk/,
}

export interface Naming {
  readonly kind: string
  /** The time until all other members had named the cause, or `null` if one did not while the fault lasted. */
  readonly afterMs: number | null
}

/**
 * Measures how soon the members' dashboards reported the cause of each fault. A fault counts only if it lasted at least `NAMED_WITHIN_MS` and
 * overlapped with no other.
 */
export function namings(faults: readonly FaultRecord[], claims: readonly Claim[]): readonly Naming[] {
  const tellers = [...new Set(claims.map(({ teller }) => teller))]
  return faults.flatMap(({ number, kind, on, from, to, stores }) => {
    const words = CAUSES[kind as FaultName]
    const isAlone = faults.every((other) => other.number === number || other.to <= from || other.from >= to)
    if (!words || !isAlone || to - from < NAMED_WITHIN_MS) return []
    const victim = stores.length > 0 ? null : on.split(' ')[0]
    const naming = claims.filter(
      ({ answeredAt, problems }) =>
        answeredAt > from &&
        answeredAt <= to &&
        problems.some(({ member, text }) => (victim === null || member === victim) && words.test(text)),
    )
    const times = tellers
      .filter((teller) => teller !== victim)
      .map((teller) => naming.find((claim) => claim.teller === teller)?.answeredAt ?? Number.POSITIVE_INFINITY)
    const afterMs = Math.max(...times) - from
    return [{ kind, afterMs: Number.isFinite(afterMs) ? afterMs : null }]
  })
}

/** Prints how many faults the dashboards reported in time, then a line for each kind of fault with the seconds until each was reported. */
export function namingReport(all: readonly Naming[]): string {
  const count = (some: readonly Naming[]): string =>
    `${some.filter(({ afterMs }) => afterMs !== null && afterMs <= NAMED_WITHIN_MS).length} of ${some.length}`
  const lines = [...new Set(all.map(({ kind }) => kind))].sort().map((kind) => {
    const these = all.filter((one) => one.kind === kind)
    const times = these.map(({ afterMs }) => (afterMs === null ? 'never' : (afterMs / 1000).toFixed(1)))
    return `  ${kind}: ${count(these)} (${times.join(' ')})`
  })
  return [`cause named within 5 s: ${count(all)} faults`, ...lines].join('\n')
}
