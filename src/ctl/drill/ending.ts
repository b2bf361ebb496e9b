// The last two steps of `matriarchctl drill`: it reads which of the test clients' rows have survived, and drops their table. Both also run after
// Ctrl-C, so only their deadlines end them.
import { lockOwner } from '../../cluster/keys/view.ts'
import { type Clock, pollUntil } from '../../ports/clock.ts'
import type { Keywords } from '../sql/client.ts'
import { serversOf } from './plan.ts'
import type { FinalRows } from './record.ts'
import type { DrillTable } from './table.ts'
import type { StoreWatch } from './watch.ts'

export const ENDING_MS = 15_000

export interface DrillEndParts {
  readonly clock: Pick<Clock, 'now' | 'sleep'>
  readonly watch: Pick<StoreWatch, 'read' | 'view' | 'failure'>
  readonly table: Pick<DrillTable, 'rows' | 'drop'>
  readonly login: Keywords
}

const POLLING = { everyMs: 500, limitMs: ENDING_MS, signal: new AbortController().signal }

/**
 * Reads the drill's rows from the holder of the leader lock. A deposed primary may still have rows that the cluster has lost, so its answer must
 * not count.
 */
export async function readFinalRows({ clock, watch, table, login }: DrillEndParts): Promise<FinalRows> {
  let reason = ''
  const once = async (): Promise<FinalRows | string> => {
    const view = await watch.read(POLLING.signal)
    if (!view) return `the DCS did not say which member leads: ${watch.failure}`
    const member = lockOwner(view)
    const server = member === null ? undefined : serversOf({ view }, login).get(member)
    if (member === null || !server) return 'the cluster has no leader'
    const rows = await table.rows(server)
    if ('kind' in rows) return `the leader ${member} could not be read: ${rows.message}`
    const after = await watch.read(POLLING.signal)
    return after && lockOwner(after) === member
      ? { kind: 'read', member, rows }
      : `${member} may have lost the leader lock`
  }
  const read = await pollUntil(clock, POLLING, async () => {
    const result = await once()
    if (typeof result !== 'string') return result
    reason = result
    return null
  })
  return read ?? { kind: 'unread', reason }
}

/** @returns why the table is still there, or `null` if the leader has dropped it */
export async function dropTable({ clock, watch, table, login }: DrillEndParts): Promise<string | null> {
  let reason = 'the cluster has no leader'
  const isDropped = await pollUntil(clock, POLLING, async () => {
    // In failsafe mode the last known leader takes writes without the DCS.
    const view = (await watch.read(POLLING.signal)) ?? watch.view
    const server = serversOf({ view }, login).get(lockOwner(view) ?? '')
    if (!server) return false
    const failure = await table.drop(server)
    reason = failure?.message ?? reason
    return failure === null
  })
  return isDropped ? null : reason
}
