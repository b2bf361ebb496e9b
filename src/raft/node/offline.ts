import { randomBytes } from 'node:crypto'
import { KeyValues } from '../kv/key-values.ts'
import { GROUP_KEY } from '../replica/group.ts'
import { makeNodeId } from '../replica/identity.ts'
import { refoundingSnapshot, replacedGroups } from '../replica/refounding.ts'
import { keepCopy } from '../storage/files.ts'
import { Storage } from '../storage/storage.ts'
import { folderOf, type NodeOptions } from './options.ts'
import { portObstacle } from './port.ts'

/**
 * Makes a stopped member the only voter of a new group that starts with `keys`, for `matriarchctl recover --from-backup`. If the member has a log,
 * the new group replaces the group of that log.
 * @returns the reason for a failure, or `null` on success
 */
export async function createGroupOffline(
  options: NodeOptions,
  keys: Readonly<Record<string, string>>,
): Promise<string | null> {
  const portProblem = await portObstacle(options.bind)
  if (portProblem !== null) return portProblem
  const [group, idSuffix] = [randomBytes(8).toString('hex'), randomBytes(6).toString('hex')]
  const folder = folderOf(options)
  const opened = await Storage.open(folder, makeNodeId(options.selfAddress, idSuffix))
  if (opened.kind === 'unusable') return opened.text
  const { storage, restored } = opened
  try {
    const kvs = new KeyValues(restored.snapshot?.data || null)
    const replaces = [kvs.get(GROUP_KEY)?.value ?? [], replacedGroups({ kvs }) ?? []].flat()
    const lastIndex = restored.entries.at(-1)?.index ?? restored.snapshot?.index ?? 0
    const failed = lastIndex > 0 ? await keepCopy(folder, `before-${group}`) : null
    if (failed !== null) return failed
    const { term } = restored.hardState
    const snapshot = refoundingSnapshot(storage.id, term, { group, replaces, learners: [], lastIndex, keys })
    await storage.save({ snapshot, entries: [], hardState: { term: term + 1, vote: null } })
    return null
  } finally {
    await storage.close()
  }
}
