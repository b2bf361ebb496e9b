import { isVoter } from '../../../src/cluster/keys/sync-state.ts'
import { isNofailover, isNosync } from '../../../src/cluster/keys/tags.ts'
import { viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../src/cluster/settings/settings.ts'
import { includes, type WalPosition } from '../pg/wal.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { holderOf, primaryOf, type Scene } from './fault.ts'
import { powerFailure, standbysOf } from './hosts.ts'
import { bootHost, crashHost } from './processes.ts'

/** This is longer than two cycles at any `loop_wait` of the swarm, so the `sync` key and the slots are then those of the healed cluster. */
const SETTLE_MS = 25_000
const POWER_OFF_MS = 60_000

/**
 * The primary of a healthy cluster fails while nothing else is wrong. So the checks are stricter than with random faults: a successor must appear,
 * and must have all the WAL that any standby had. The primary stays away, or returns at once with an older disk.
 */
export async function drill(scene: Scene, boundMs: number): Promise<void> {
  const { world, rng } = scene
  await world.run(SETTLE_MS)
  const primary = primaryOf(world)
  const { files } = primary?.server ?? {}
  if (!primary || !files || world.remote) return
  if (rng.chance(1 / 3)) {
    // The power failure is played here too, because with random faults the primary's host usually returns before the others have elected a leader.
    const restorePower = powerFailure(scene)
    await world.run(POWER_OFF_MS)
    return restorePower?.()
  }
  const snapshot = rng.chance(0.5) ? { ...files } : null
  await world.run(rng.between(1000, 5000))
  const standbys = standbysOf(scene, primary)
  const reconnect = world.network.cutBothWays(primary.name, rng.pick(standbys).name)
  await world.run(rng.between(0, 1000))
  crashHost(world, primary)
  reconnect()
  await world.run(rng.between(100, 4000))
  const best = standbys.flatMap(({ server }) => server.files?.position ?? []).reduce((a, b) => (a.lsn < b.lsn ? b : a))
  if (hasSuccessor(scene, standbys, best)) {
    if (snapshot) {
      world.trace.add(primary.name, '!!! its disk is reverted to a snapshot')
      primary.server.files = snapshot
      bootHost(world, primary)
    }
    await expectSuccessor(scene, best, boundMs)
  }
  bootHost(world, primary)
}

function hasSuccessor({ world }: Scene, standbys: readonly Host[], best: WalPosition): boolean {
  const { config, sync, status } = viewFromKeys(world.store.tree.keys)
  const { synchronousMode, maximumLagOnFailover } = clusterSettings(config?.document ?? {}, DEFAULT_TIMING)
  const mayLead = ({ name, tags }: Host): boolean =>
    !isNofailover(tags) && (synchronousMode !== 'on' || isVoter(sync, name))
  const hasVoters = synchronousMode === 'off' || sync.voters.length > 0
  return hasVoters && standbys.some(mayLead) && status.lastLsn - best.lsn <= maximumLagOnFailover
}

/** The new primary. In strict mode a leader without any possible standby stays read-only, and counts as the successor all the same. */
function successorOf(world: World): Host | null {
  const holder = holderOf(world)
  const isAlone = [...world.hosts.values()].every((host) => host === holder || !host.isUp || isNosync(host.tags))
  const isStrict = world.options.dynamicConfig['synchronous_mode_strict'] === true
  return isStrict && isAlone && holder?.isUp ? holder : primaryOf(world)
}

async function expectSuccessor({ world }: Scene, best: WalPosition, boundMs: number): Promise<void> {
  await world.until(() => successorOf(world) !== null, boundMs)
  const { files, host } = successorOf(world)?.server ?? {}
  if (world.violations.found.length > 0) return
  if (!files) world.violations.report('fails over', `no primary after ${boundMs / 1000} s, although all standbys run`)
  else if (!includes(files.position, best))
    world.violations.report('fails over', `${host} opens without WAL that a running standby has, up to ${best.lsn}`)
}
