import { isSystemIdentifier, KEYS, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../src/cluster/settings/settings.ts'
import { printJson } from '../../../src/cluster/text/json.ts'
import { REMOTE } from '../world/remote.ts'
import type { World } from '../world/world.ts'
import { primaryOf } from './fault.ts'
import { endPause, orderFailover } from './operator.ts'

/**
 * Does what an operator would do after the faults, where no program can decide. It ends a leftover pause, corrects a wrong
 * `standby_cluster`, and removes the data of another cluster.
 */
export function putRight(world: World): void {
  endPause(world)
  endStandbyConfusion(world)
  removeForeignData(world)
}

/**
 * Orders a failover to the best copy, as the operator on call would, even if that member's tags forbid it. The members elect no leader when nothing
 * shows that any of them has enough WAL: the DCS was restored or wiped, a disk was lost, or all lag by more than `maximum_lag_on_failover`.
 * @returns whether there was a failover to order
 */
export function sayWhichCopyCounts(world: World): boolean {
  const best = bestCopy(world)
  if (!best || world.remote || primaryOf(world)) return false
  if (!world.exemptions.allows('healing alone') && !isTooFarBehind(world, best.at.lsn)) return false
  const { host } = best
  const { nofailover: _, failover_priority: __, ...tags } = host.tags
  host.tags = tags
  orderFailover(world, host)
  return true
}

function bestCopy(world: World) {
  const copies = [...world.hosts.values()].flatMap((host) =>
    host.server.files && !host.server.files.damaged ? [{ host, at: host.server.files.position }] : [],
  )
  const [best] = copies.sort((a, b) => b.at.branch.timeline - a.at.branch.timeline || b.at.lsn - a.at.lsn)
  return best ?? null
}

/** Whether even the best copy would lose more than the cluster's own limit allows, so that only an operator may decide. */
function isTooFarBehind(world: World, lsn: number): boolean {
  const { config, status } = viewFromKeys(world.store.tree.keys)
  if (!config?.valid) return false
  const { maximumLagOnFailover } = clusterSettings(config.document, DEFAULT_TIMING)
  return status.lastLsn - lsn > (status.shutdownLsn === undefined ? maximumLagOnFailover : 0)
}

/** A restored DCS may have brought `standby_cluster` back, or taken it away. The operator then repeats the change. */
function endStandbyConfusion(world: World): void {
  const { config } = viewFromKeys(world.store.tree.keys)
  if (!config?.valid) return
  const { standby_cluster: standby, ...rest } = config.document
  if ((standby !== undefined) === (world.remote !== null)) return
  world.trace.add('store', `!!! this is ${world.remote ? 'a' : 'no'} standby cluster after all`)
  world.handsIn(['two writers', 'lost rows', 'timeline twice', 'mixed histories'])
  const document = world.remote ? { ...rest, standby_cluster: { host: REMOTE, port: 5432 } } : rest
  world.store.tree.put(KEYS.config, printJson(document), null, null)
}

/**
 * If the DCS was wiped while the only running member had no data, that member has created a new cluster, and the others refuse to start
 * beside it. An operator has to say which cluster stays. Here it is the one in the DCS.
 */
function removeForeignData(world: World): void {
  const { initialize } = viewFromKeys(world.store.tree.keys)
  if (!isSystemIdentifier(initialize) || !world.exemptions.allows('two clusters')) return
  for (const { server, name } of world.hosts.values()) {
    if (!server.files || server.files.systemIdentifier === initialize) continue
    world.trace.add(name, '!!! its data are of another cluster, and are removed')
    world.handsIn(['lost rows'])
    server.kill()
    server.files = null
  }
}
