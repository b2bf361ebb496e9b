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

type Scope = Pick<Cycle, 'view' | 'settings' | 'name' | 'identity' | 'memory' | 'clock'>

/**
 * The server that this member should follow, which is never its own; `null`: there is no upstream. A standby leader follows the remote primary. Any
 * other standby follows the first of these that exists:
 * 1. In an election, the standby with more WAL from which it catches up before it competes for the lock.
 * 2. The member that its tag `replicatefrom` names.
 * 3. The leader.
 * 4. While the lock is free, the last leader, as long as that server still takes writes.
 */
export function chooseUpstream(c: Scope, { isStart = false } = {}): Upstream | null {
  const { tags } = c.identity()
  if (isNostream(tags)) return null
  // A pause can leave a standby cluster without a leader. A running server is then not pointed at the remote primary. A server that is being
  // started is, because after a rewind it needs WAL before it can accept connections.
  const isLeaderless = !isLocked(c.view) && (isStart || !c.settings.paused)
  if (c.settings.standbyCluster && (holdsLock(c) || isLeaderless)) return remoteMember(c)
  const taggedName = replicatefrom(tags)
  const source = taggedName === c.name ? null : memberNamed(c.view, taggedName)
  const cascadeSource = source && isOldPrimary(c.view, source) ? null : source
  const standbyAhead = isLocked(c.view) ? null : memberNamed(c.view, c.memory.freeLock.catchUpFrom)
  const member = standbyAhead ?? cascadeSource ?? leaderMember(c.view) ?? lastLeader(c)
  if (!member || member.name === c.name || mustNotStream(c)) return null
  // The standby that is ahead may have no replication slot for this member.
  return withStandbyCommands(c, { kind: 'member', member, ...(standbyAhead ? { withoutSlot: true } : {}) })
}

/**
 * Whether this standby gets no upstream, because the leader's history may differ from the local one although both have the same timeline ID
 * (data/reused-timeline.ts). Once a comparison has proven that, the standby does not stream. An unproven suspicion stops it only up to `reuse.until`,
 * and not during an election, in which a candidate may wait for this standby.
 */
function mustNotStream({ view, settings, memory, clock }: Scope): boolean {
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

/** The member whose lock is gone, if its server still runs as a primary. */
function lastLeader(c: Scope): Member | null {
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
  const { restoreCommand, archiveCleanupCommand } = standbyCluster
  return {
    ...upstream,
    ...(restoreCommand !== null && { restoreCommand }),
    ...(archiveCleanupCommand !== null && { archiveCleanupCommand }),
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
