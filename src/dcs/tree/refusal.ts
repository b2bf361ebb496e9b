import type { StoredValue } from '../../cluster/keys/stored.ts'
import type { Budget } from '../../ports/clock.ts'
import { conditionHolds } from './one-step.ts'
import type { Keys, Tree, Write, WriteOutcome } from './tree.ts'

/**
 * Writes a key. If the write is refused and the adapter's cache of the keys (`copy`) does not show why, the cache is marked as outdated
 * (`contradict`), so that the next read shows the change that caused the refusal. For example, the loser of an election reads again at once, and with
 * a lagging watch it would still see no leader.
 */
export async function checkedWrite(tree: Tree, write: Write, budget: Budget): Promise<WriteOutcome> {
  const outcome = await tree.write(write, budget)
  if (outcome.kind === 'not-applied' && !explainsRefusal(tree.copy, write, outcome.present))
    tree.contradict?.(`${write.key} is not as believed`)
  return outcome
}

/**
 * Whether the cached keys already show why the write was refused. If `copy` is `null`, the answer is no: the adapter may be rebuilding the cache
 * from a listing that is older than the refusal.
 */
function explainsRefusal(copy: Keys | null, { key, when }: Write, present: StoredValue | null): boolean {
  if (copy === null || copy.get(key)?.version !== present?.version) return false
  return !when.some((conditions) => conditions.every((condition) => conditionHolds(condition, copy)))
}
