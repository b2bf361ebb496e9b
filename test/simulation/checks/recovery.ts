/**
 * Invariant: when the faults have ended and a safe leader exists, a commit is acknowledged within `writesBoundMs`, and every
 * remaining member streams within `healingBoundMs`. An operator helps only a member whose settings leave it no way back.
 *
 * Whether a safe leader exists is judged from the disks and the keys, not by the election rules under test.
 */
import { clusterTimeline } from '../../../src/cluster/keys/history.ts'
import { isSyncLeader, isSyncMember } from '../../../src/cluster/keys/sync-state.ts'
import { isNofailover, isNosync, replicatefrom } from '../../../src/cluster/keys/tags.ts'
import { failsafeMembers, memberNamed, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../src/cluster/settings/settings.ts'
import { untilWithReinit } from '../faults/reinit.ts'
import { commonPoint } from '../pg/wal.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { illness } from './health.ts'

function ttlMs({ options }: World): number {
  return Number(options.dynamicConfig['ttl']) * 1000
}

/** This covers the old lease, one wait of the election, and a crash recovery, replay and copy of the standby that commits wait for. */
export function writesBoundMs(world: World): number {
  return 2 * ttlMs(world) + 30_000
}

/** This covers the lease, some cycles, and the restarts and copies. */
export function healingBoundMs(world: World): number {
  return 3 * ttlMs(world) + 150_000
}

/** @param lost a host that never returns */
export async function mustRecover(world: World, lost: Host | null): Promise<void> {
  const { scheduler, writer, violations, coverage } = world
  const since = scheduler.now
  world.trace.add('world', `--- all faults are over${lost ? `, ${lost.name} stays away` : ''}`)
  const writes = await untilWithReinit(world, () => writer.lastAckAt > since, writesBoundMs(world))
  const leftMs = since + healingBoundMs(world) - scheduler.now
  const isWhole = writes && (await untilWithReinit(world, () => illness(world, lost) === null, leftMs))
  if (violations.found.length > 0) return
  const obstacle = isWhole ? null : whyNoSafeLeader(world, lost)
  coverage.recovery(obstacle ?? (isWhole ? 'recovered' : 'failed'))
  if (isWhole || obstacle !== null) return
  const seconds = Math.round((scheduler.now - since) / 1000)
  violations.report('recovers', `${writes ? 'not whole' : 'no commit'} after ${seconds} s: ${illness(world, lost)}`)
}

function whyNoSafeLeader(world: World, lost: Host | null): string | null {
  const view = viewFromKeys(world.store.tree.keys)
  const { sync, status } = view
  const settings = clusterSettings(view.config?.document ?? {}, DEFAULT_TIMING)
  const left = [...world.hosts.values()].filter((host) => host !== lost)
  const isStrict = settings.synchronousMode !== 'off' && settings.synchronousModeStrict
  if (isStrict && left.filter(({ tags }) => !isNosync(tags)).length < 2) return 'strict mode has no standby left'
  // Kubernetes keeps the pod of a lost node until it evicts it, and `replicatefrom` holds while its member exists.
  if (lost && memberNamed(view, lost.name) && left.some(({ tags }) => replicatefrom(tags) === lost.name))
    return 'a standby cascades from a lost member that keeps its key'
  if (left.some(({ server }) => server.isWritable)) return null
  const intact = left.filter(isIntact)
  const oldest = settings.checkTimeline ? clusterTimeline(view.history) : 0
  const allowed = intact.filter(
    ({ tags, server }) => !isNofailover(tags) && (server.files?.position.branch.timeline ?? 0) >= oldest,
  )
  if (allowed.length === 0) return 'no member with usable data may lead'
  if (settings.failsafeMode && lost && allowed.some(({ name }) => !(name in (failsafeMembers(view) ?? { [name]: '' }))))
    return 'the lost member may be a primary in failsafe mode'
  if (settings.synchronousMode === 'off' || sync.leader === null) {
    const needed = status.lastLsn - (status.shutdownLsn === undefined ? settings.maximumLagOnFailover : 0)
    return allowed.some((host) => sharedWithNewest(host, [...world.hosts.values()]) >= needed)
      ? null
      : 'all members lag too much'
  }
  if (allowed.some(({ name }) => isSyncLeader(sync, name))) return null
  const voters = intact.filter(({ name }) => isSyncMember(sync, name))
  const hasCandidate = allowed.some(
    (host) => (settings.synchronousMode === 'quorum' || voters.includes(host)) && !needsRewind(host, voters),
  )
  return hasCandidate && voters.length > sync.quorum ? null : 'too few members of the sync key can vote'
}

/** How much a member has of the history of the newest timeline. */
function sharedWithNewest({ server: { files } }: Host, hosts: readonly Host[]): number {
  const [newest] = hosts
    .flatMap(({ server }) => server.files?.position ?? [])
    .sort((a, b) => b.branch.timeline - a.branch.timeline || b.lsn - a.lsn)
  return (files && newest && commonPoint(files.position, newest)?.lsn) ?? 0
}

/** Whether the host has diverged from the newest timeline among these voters. It then cannot rejoin without a primary, because pg_rewind needs one. */
function needsRewind(host: Host, voters: readonly Host[]): boolean {
  return sharedWithNewest(host, [host, ...voters]) !== host.server.files?.position.lsn
}

/** Whether the host's server can open without a primary, and is not a new copy that may lack commits that the member confirmed with its old data. */
function isIntact({ server: { files } }: Host): boolean {
  return files !== null && !files.damaged && files.opensAfter === null && files.doubt?.kind !== 'copy'
}
