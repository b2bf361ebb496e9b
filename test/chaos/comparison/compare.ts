// Runs the same rounds against Matriarch and Patroni at the same time, so that both bear the same load of the machine.
import type { Kind } from '../../harness/patroni.ts'
import { FAULTS, type PlannedFault } from '../plan.ts'
import type { Round } from './schedule.ts'
import { hasFailed, type Pair, rowOf } from './score.ts'
import { Side, type SideOptions } from './side.ts'

export interface Comparison {
  readonly pairs: readonly Pair[]
  /** Corruption under Matriarch, and rounds that could not be carried out. */
  readonly problems: readonly string[]
}

export async function compare(rounds: readonly Round[], options: SideOptions, keep: boolean): Promise<Comparison> {
  const { say, signal } = options
  const sides = new Map<Kind, Side>()
  const pairs: Pair[] = []
  const problems: string[] = []
  const discard = async (kind: Kind): Promise<void> => {
    await sides.get(kind)?.close(true)
    sides.delete(kind)
  }
  const ready = async (kind: Kind): Promise<Side> => {
    const side = sides.get(kind) ?? (await Side.start(kind, options))
    sides.set(kind, side)
    if (!(await side.heals())) throw new Error(`${kind} is not healthy before the faults`)
    return side
  }
  const play = async (round: Round): Promise<void> => {
    const players = await onBoth(ready)
    const outcomes = await onBoth((kind) => players[kind].play(round))
    if (signal.aborted) return
    const pair = { round: round.number, faults: describe(round, options.isDemanding), ...outcomes }
    pairs.push(pair)
    say(rowOf(pair))
    await onBoth(async (kind) => (outcomes[kind].neededOperator ? discard(kind) : undefined))
  }
  try {
    for (const round of rounds) {
      if (signal.aborted) break
      await play(round).catch(async (error: unknown) => {
        const problem = `round ${round.number} could not be carried out: ${String(error)}`
        problems.push(problem)
        say(problem)
        await onBoth(discard)
      })
    }
    const findings = signal.aborted ? undefined : await sides.get('matriarch')?.checkIntegrity()
    say(`table hashes, pg_amcheck and pg_checksums: ${findings ? `${findings.length} findings` : 'not run'}`)
    problems.push(...(findings ?? []).map(({ text }) => text))
    return { pairs, problems }
  } finally {
    await onBoth(async (kind) => sides.get(kind)?.close(keep || problems.length > 0 || pairs.some(hasFailed)))
  }
}

/** Waits for both even if one fails, so that nothing is closed while it is in use. */
async function onBoth<T>(work: (kind: Kind) => Promise<T>): Promise<Record<Kind, T>> {
  const [matriarch, patroni] = [work('matriarch'), work('patroni')]
  await Promise.allSettled([matriarch, patroni])
  return { matriarch: await matriarch, patroni: await patroni }
}

function describe({ faults, serverDefault, hasSubtransactions }: Round, isDemanding: boolean): string {
  const site = isDemanding ? [serverDefault, hasSubtransactions && 'subtransactions'].filter(Boolean) : []
  return [...faults.map(describeFault), ...site].join(', ')
}

function describeFault({ kind, on, forMs, isAfterPrevious }: PlannedFault): string {
  const target = FAULTS[kind].target === 'store' ? '' : `${on}, `
  return `${isAfterPrevious ? 'then ' : ''}${kind} (${target}${Math.round(forMs / 1000)} s)`
}
