import type { StoredValue } from '../../cluster/keys/stored.ts'
import type { Budget } from '../../ports/clock.ts'
import { conditionHolds } from './conditions.ts'
import type { Keys, Tree, Write, WriteOutcome } from './tree.ts'

/**
 * Writes a key. If the write is refused and the cached keys do not show why, the cache is invalidated, so that the next read shows the change that
 * caused the refusal. For example, the loser of an election reads again at once, and with a lagging watch it would still see no leader.
 */
export async function checkedWrite(tree: Tree, write: Write, budget: Budget): Promise<WriteOutcome> {
  const outcome = await tree.write(write, budget)
  if (outcome.kind === 'not-applied' && !explainsRefusal(tree.cachedKeys, write, outcome.present))
    tree.invalidateCache?.(`${write.key} is not as believed`)
  return outcome
}

/**
 * Whether the cached keys already show why the write was refused. Without a cache the answer is no: the adapter may be rebuilding the cache
 * from a listing that is older than the refusal.
 */
function explainsRefusal(cachedKeys: Keys | null, { key, onlyIf }: Write, present: StoredValue | null): boolean {
  if (cachedKeys === null || cachedKeys.get(key)?.version !== present?.version) return false
  return !onlyIf.some((conditions) => conditions.every((condition) => conditionHolds(condition, cachedKeys)))
}
