/**
 * Chooses the server that a standby streams from (its upstream), and the one that it is rewound from. That is usually the leader. Tags, a standby
 * cluster or an election in progress can make it another.
 */
import type { Member } from '../cluster/keys/member.ts'
import { isSyncLeader } from '../cluster/keys/sync-state.ts'
import { isNostream, replicatefrom } from '../cluster/keys/tags.ts'
import { type ClusterView, isLocked, leaderMember, lockOwner, memberNamed } from '../cluster/keys/view.ts'
import { successorOf, type Upstream } from '../ports/upstream.ts'
import { livingPrimary } from './leadership/facts/free-lock.ts'
import { type Cycle, holdsLock } from './world.ts'

/**
 * The server that this member should follow, which is never its own. While the lock is free, the member follows the last leader as long as that
 * server still takes writes. `null`: there is no upstream.
 */
export function chooseUpstream(
  c: Pick<Cycle, 'view' | 'settings' | 'name' | 'identity' | 'memory' | 'clock'>,
  { isStart = false } = {},
): Upstream | null {
  const { tags } = c.identity()
  if (isNostream(tags)) return null
  // A pause can leave a standby cluster without a leader. A running server is then not pointed at the remote primary. A server that is being
  // started is, because after a rewind it needs WAL before it can accept connections.
  const isLeaderless = !isLocked(c.view) && (isStart || !c.settings.paused)
  if (c.settings.standbyCluster && (holdsLock(c) || isLeaderless)) return remoteMember(c)
  const cascade = replicatefrom(tags)
  const source = cascade === c.name ? null : memberNamed(c.view, cascade)
  const named = source && isOldPrimary(c.view, source) ? null : source
  const ahead = isLocked(c.view) ? null : memberNamed(c.view, c.memory.freeLock.catchUpFrom)
  const member = ahead ?? named ?? leaderMember(c.view) ?? lastLeader(c)
  if (!member || member.name === c.name || isWithheld(c)) return null
  return withStandbyCommands(c, { kind: 'member', member, ...(ahead ? { withoutSlot: true } : {}) })
}

/**
 * Whether the cluster may have another history under the number of the local timeline (data/reused-timeline.ts). On a mere sign, the standby still
 * streams during an election, because a candidate may wait for it.
 */
function isWithheld({ view, settings, memory, clock }: Pick<Cycle, 'view' | 'settings' | 'memory' | 'clock'>): boolean {
  const { reuse } = memory.divergence
  if (reuse === null || settings.paused || settings.standbyCluster) return false
  return reuse.isProven || (isLocked(view) && reuse.until !== null && clock.now() < reuse.until)
}

/**
 * Whether the given member is the primary that the lock holder replaces. That primary may only have been frozen and may wake up. A standby must not
 * stream from it, even if `replicatefrom` names it, because the standby would confirm its commits.
 */
function isOldPrimary(view: ClusterView, { name, data }: Member): boolean {
  return isLocked(view) && lockOwner(view) !== name && (data.role === 'primary' || isSyncLeader(view.sync, name))
}

function lastLeader(c: Pick<Cycle, 'view' | 'settings' | 'memory' | 'clock'>): Member | null {
  const server = isLocked(c.view) ? null : livingPrimary(c)?.server
  return server?.kind === 'member' ? server.member : null
}

/** The remote primary that a standby cluster replicates from. */
export function remoteMember(c: Pick<Cycle, 'settings'>): Upstream | null {
  const { standbyCluster } = c.settings
  return standbyCluster && { kind: 'remote', name: 'remote_member', standbyCluster }
}

/** A server of which only the address is known. */
export function serverAt(name: string, { host, port }: { readonly host: string; readonly port: string }): Upstream {
  const standbyCluster = {
    host,
    port,
    primarySlotName: null,
    createReplicaMethods: [],
    restoreCommand: null,
    archiveCleanupCommand: null,
    recoveryMinApplyDelay: null,
  }
  return { kind: 'remote', name, standbyCluster }
}

/** Members inside a standby cluster use its restore and clean-up commands. */
export function withStandbyCommands(c: Pick<Cycle, 'settings'>, upstream: Upstream): Upstream {
  const { standbyCluster } = c.settings
  if (!standbyCluster || upstream.kind === 'remote') return upstream
  return {
    ...upstream,
    ...(standbyCluster.restoreCommand !== null ? { restoreCommand: standbyCluster.restoreCommand } : {}),
    ...(standbyCluster.archiveCleanupCommand !== null
      ? { archiveCleanupCommand: standbyCluster.archiveCleanupCommand }
      : {}),
  }
}

/**
 * Whether the source is a primary that another member has replaced. A rewind or copy that has failed with it gets no backoff, because the
 * next attempt has another source.
 */
export function isSourceReplaced({ memory }: Pick<Cycle, 'memory'>, source: Upstream | null): boolean {
  return successorOf(source, memory.store.view) !== null
}

/** Where a rewind or reinitialization would copy from: the remote primary in a standby cluster, else the leader. */
export function divergenceSource(c: Pick<Cycle, 'view' | 'settings' | 'name'>): Upstream | null {
  if (c.settings.standbyCluster) return remoteMember(c)
  const member = leaderMember(c.view)
  if (!member || member.name === c.name || member.data.connUrl === null) return null
  return { kind: 'member', member }
}
