/** Turns a conditional write of one key into the steps of a ZooKeeper transaction (`multi`). */
import { KEYS } from '../../cluster/keys/view.ts'
import type { Condition, Write } from '../tree/tree.ts'
import { BLANK, isBlankable, type Node } from './nodes.ts'
import { type AclEntry, ANY_VERSION, type Step } from './wire/protocol.ts'

interface WriteContext {
  readonly path: (key: string) => string
  /** This agent's session, which owns the ephemeral znodes that it creates. */
  readonly session: bigint | null
  readonly acl: readonly AclEntry[]
}

/**
 * The persistent znode whose version protects a revocation of the lock in fast failover.
 *
 * A conditional deletion compares only the version of a znode, and that starts at 0 again when the znode is created anew. So a deletion that arrives
 * late could match the next leader's znode. To prevent that, a write with `strictVersion` leaves the leader's znode at a version above 0, which a
 * newly created znode does not have. It also raises the version of the znode named here, which never starts again. A deletion with `strictVersion`
 * checks the versions of both znodes.
 */
export const REVOCATION_GUARD_KEY = KEYS.initialize

/**
 * The steps of a write whose `conditions` hold for the znodes as they were `found`. ZooKeeper refuses all steps if one of these znodes has
 * changed since.
 */
export function stepsFor(
  { key, newValue, strictVersion }: Pick<Write, 'key' | 'newValue' | 'strictVersion'>,
  conditions: readonly Condition[],
  found: ReadonlyMap<string, Node>,
  { path, session, acl }: WriteContext,
): readonly Step[] {
  const others = new Set(conditions.map((condition) => condition.key).filter((other) => other !== key))
  const checks = [...others].flatMap((other) => unchanged(path(other), found.get(other), acl))
  const guardNode = strictVersion && found.get(REVOCATION_GUARD_KEY)
  if (guardNode) {
    const seen = { path: path(REVOCATION_GUARD_KEY), version: guardNode.stat.version }
    checks.push(newValue ? { kind: 'set', text: guardNode.text, ...seen } : { kind: 'check', ...seen })
  }
  const node = found.get(key)
  const isGuarded = conditions.some((condition) => condition.key === key)
  const version = node && isGuarded ? node.stat.version : ANY_VERSION
  const at = path(key)
  if (newValue === null) {
    if (!node) return checks
    if (isBlankable(key)) return [...checks, { kind: 'set', path: at, text: BLANK, version }]
    return [...checks, { kind: 'delete', path: at, version }]
  }
  const owner = newValue.onSession && session !== null ? session : 0n
  // A znode cannot move to another session, so it is deleted and created again.
  const deleteFirst: Step[] = node && node.stat.owner !== owner ? [{ kind: 'delete', path: at, version }] : []
  if (!node || deleteFirst.length > 0) {
    const versionBump: Step[] = strictVersion
      ? [{ kind: 'set', path: at, text: newValue.text, version: ANY_VERSION }]
      : []
    return [
      ...checks,
      ...deleteFirst,
      { kind: 'create', path: at, text: newValue.text, ephemeral: owner !== 0n, acl },
      ...versionBump,
    ]
  }
  // An unchanged znode is only checked, because Patroni members run a cycle for each write of the leader's znode, even one that changes nothing.
  if (newValue.onSession && node.text === newValue.text && !strictVersion)
    return [...checks, { kind: 'check', path: at, version }]
  return [...checks, { kind: 'set', path: at, text: newValue.text, version }]
}

/** ZooKeeper cannot check that a znode is missing, but the znode can be created and deleted in the same step. */
function unchanged(path: string, node: Node | undefined, acl: readonly AclEntry[]): readonly Step[] {
  if (node) return [{ kind: 'check', path, version: node.stat.version }]
  return [
    { kind: 'create', path, text: '', ephemeral: false, acl },
    { kind: 'delete', path, version: ANY_VERSION },
  ]
}
