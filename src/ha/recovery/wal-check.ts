import { withBudget } from '../../ports/clock.ts'
import { askMembers } from '../leadership/ask-members.ts'
import { otherMembers } from '../leadership/known-members.ts'
import type { Cycle } from '../world.ts'
import { noteWalOnDisk } from './start.ts'
import { checkWal } from './wal-check-plan.ts'
import { type DoubtScope, setDoubt } from './wal-doubt.ts'

export type WalCheckScope = DoubtScope & Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'journal' | 'peers'>

/** Reading WAL is several times faster than replaying it. Only a delayed replica has more than this allows. */
const MEASURE_LIMIT_MS = 60_000

/**
 * Measures the WAL of the stopped server and compares it with what is known of it elsewhere. It runs as part of a long action.
 * @param asksMembers for a start that writes WAL, unless this agent has had the lock without a break
 * @returns whether the server may recover as a primary
 */
export async function checkWalBeforeStart(
  c: WalCheckScope,
  asksMembers: boolean,
  signal: AbortSignal,
): Promise<boolean> {
  const { view, settings, name, memory, recovery, clock, log } = c
  const wal = await withBudget(clock, MEASURE_LIMIT_MS, signal, (budget) => recovery.measureWal(null, budget.signal))
  if (wal === null) return true
  noteWalOnDisk(memory, wal)
  const others = otherMembers({ view, settings, name, lockedView: memory.store.lockedView })
  const addresses = asksMembers ? others.flatMap(({ address }) => address ?? []) : []
  const answers = await askMembers({ ...c, signal }, addresses)
  const { objection, doubt } = checkWal({ view, settings, name, wal, answers })
  const isMended = memory.wal.doubt?.kind === 'unreadable'
  if (doubt !== null || isMended) await setDoubt(c, doubt)
  if (objection !== null && asksMembers) log.warning(`PostgreSQL recovers as a standby, because ${objection}`)
  return objection === null
}
