/**
 * Gives a member a new copy of the database, with pg_basebackup or another replica method. This file chooses the source, checks that it can deliver
 * before any old data are given up, makes the copy and starts it as a standby.
 */
import { isCloneSource } from '../../cluster/keys/member.ts'
import { isSystemIdentifier, leaderMember } from '../../cluster/keys/view.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { isWalUnreadable } from '../../cluster/wal/wal-end.ts'
import type { CopyRequest, OldDataFate } from '../../ports/postgres-data.ts'
import { successorOf, type Upstream, upstreamName } from '../../ports/upstream.ts'
import { mayHoldRealData } from '../data/data-verdict.ts'
import { recordNoDivergence, resetForNewData, sourceAndTimelineOf } from '../data/divergence.ts'
import { type IncompleteWalScope, NEW_COPY, setIncompleteWalMarker } from '../data/incomplete-wal.ts'
import { isCountedBySyncKey } from '../data/wal-check-plan.ts'
import { chooseUpstream, remoteMember } from '../upstream.ts'
import { freshCycle, type StoreReader } from '../view-loading.ts'
import { type Cycle, type Ha, holdsLock, journalAction } from '../world.ts'

export interface CloneSource {
  readonly source: Upstream
  /** Names the source in the log. */
  readonly text: string
}

/**
 * Whether the leader of a synchronous cluster has yet to be promoted. No copy begins then, because a base backup fails at its end if its source
 * was promoted meanwhile.
 */
export function isPromotionAhead({ view, settings }: Pick<Cycle, 'view' | 'settings'>): boolean {
  return syncMode(settings) !== 'off' && leaderMember(view)?.data.role === 'replica'
}

/**
 * An empty member copies from any running member with the tag `clonefrom`, or else from the leader. It prefers its own site, so a leader in that site
 * comes before a `clonefrom` member elsewhere.
 */
export function chooseCloneSource(c: Pick<Cycle, 'name' | 'view' | 'random' | 'identity'>): CloneSource | null {
  const leader = leaderMember(c.view)
  const offered = c.view.members
    .filter((member) => member.name !== c.name && member.name !== leader?.name && isCloneSource(member))
    // A copy from a primary that has been replaced is retried without a backoff, so the retry must not choose that primary again. `successorOf` is
    // `null` for any other member.
    .filter((member) => successorOf({ kind: 'member', member }, c.view) === null)
  const { site } = c.identity()
  const local = offered.filter(({ data }) => data.site === site)
  const isLeaderLocal =
    leader !== null && leader.data.site === site && leader.name !== c.name && leader.data.connUrl !== null
  const choice = local.length > 0 || isLeaderLocal ? local : offered
  const replica = choice[Math.floor(c.random.next() * choice.length)]
  const member = replica ?? leader
  if (!member || member.data.connUrl === null || member.name === c.name) return null
  return { source: { kind: 'member', member }, text: `from ${replica ? 'replica' : 'leader'} '${member.name}'` }
}

/**
 * If no member of a standby cluster has data left, a member copies the remote primary, which has everything, instead of waiting for a
 * leader that cannot come. As long as another member has data, that member will lead.
 */
export function copyOfRemote(c: Pick<Cycle, 'name' | 'view' | 'settings'>): CloneSource | null {
  const { initialize, members } = c.view
  const nobodyHasData = members.every(({ name, data }) => name === c.name || data.role === 'uninitialized')
  const source = remoteMember(c)
  if (!source || !c.settings.standbyCluster?.host || !isSystemIdentifier(initialize) || !nobodyHasData) return null
  return { source, text: cloneText(source, null) }
}

/** What a member needs to copy another member. */
export type CopyScope = StoreReader &
  IncompleteWalScope &
  Pick<Ha, 'copies' | 'identity' | 'log' | 'dataDirectory' | 'lifecycle'>

interface CloneOptions {
  /** The copy uses pg_basebackup, whatever `create_replica_methods` says. */
  readonly basebackupOnly?: boolean
  /** The copy would delete or overwrite this member's data, so the source must answer even for a replica method that needs none. */
  readonly destroysData?: boolean
}

/** Unless `basebackupOnly` is set, a standby cluster copies with its own replica methods, whatever the source is (spec postgres.md 5.2). */
function cloneRequest(ha: Pick<Ha, 'memory'>, source: Upstream | null, options: CloneOptions = {}): CopyRequest {
  const methods = ha.memory.settings.standbyCluster?.createReplicaMethods
  const initialize = ha.memory.store.view?.initialize ?? null
  const systemIdentifier = isSystemIdentifier(initialize) ? initialize : null
  return {
    source,
    systemIdentifier,
    ...(methods ? { methods: methods.length > 0 ? methods : ['basebackup'] } : {}),
    ...options,
  }
}

/**
 * Checks that the source can deliver a copy, before a member gives up its data for one. The source may just have lost its own data while its
 * lease still runs, and then this member has the only data left.
 * @returns the obstacle, in words for the log and the operator; `null`: none is known
 */
export async function obstacleToCopy(
  ha: Pick<Ha, 'memory' | 'copies'>,
  source: Upstream,
  options: CloneOptions,
  signal: AbortSignal,
): Promise<string | null> {
  const obstacle = await ha.copies.obstacle(cloneRequest(ha, source, options), signal)
  return obstacle === null ? null : `no copy can be made from ${upstreamName(source)} now: ${obstacle}`
}

/**
 * Decides whether a new copy overwrites the old data, sets them aside or is refused. Data that may hold commits which the leader lacks are never
 * deleted.
 */
export function fateOfOldData(
  ha: Pick<Ha, 'memory' | 'copies'>,
  source: Upstream,
  { keepsOldData = false, ...options }: CloneOptions & { readonly keepsOldData?: boolean },
  signal: AbortSignal,
): Promise<OldDataFate> {
  const { divergence, wal } = ha.memory
  const retention = {
    mayHoldRealData:
      keepsOldData || mayHoldRealData(divergence.lastVerdict?.verdict) || isWalUnreadable(wal.incomplete),
  }
  return ha.copies.fateOfOldData({ ...cloneRequest(ha, source, options), ...retention }, signal)
}

export function cloneText(source: Upstream | null, leaderName: string | null): string {
  if (!source) return '(without leader)'
  if (source.kind === 'remote')
    return `clone from remote member ${source.standbyCluster.host ?? ''}:${source.standbyCluster.port ?? ''}`
  return `from ${source.member.name === leaderName ? 'leader' : 'replica'} '${source.member.name}'`
}

/**
 * Runs the replica methods and starts the copy as a standby. A failed copy is removed, unless it was cancelled or its files may be the last copy of
 * the database.
 * @param source `null` for a method that needs no source server
 * @returns whether the copy has succeeded
 */
export async function cloneAndFollow(
  ha: CopyScope,
  source: Upstream | null,
  signal: AbortSignal,
  options: CloneOptions = {},
): Promise<boolean> {
  const { memory, copies, log, dataDirectory, lifecycle } = ha
  const leaderName = memory.store.view?.leader?.name ?? null
  const text = cloneText(source, leaderName)
  resetForNewData(memory)
  // In the synchronous modes the copy may lack commits that this member has confirmed.
  const marker = syncMode(memory.settings) === 'off' ? null : NEW_COPY
  const request = cloneRequest(ha, source, options)
  const cloned = await copies.make({ ...request, incomplete: marker }, signal)
  journalAction(ha, 'clone', { source: text, cloned })
  if (!cloned) {
    log.error(`failed to bootstrap ${text}`)
    if (!(await mayBeLastCopy(ha, request, signal)) && !signal.aborted) await dataDirectory.remove()
    return false
  }
  log.info(`bootstrapped ${text}`)
  // A fresh copy cannot have diverged from its source, so it is recorded as compared. A real comparison would only delay the first cycle, and the
  // member cannot vote until that cycle has ended.
  if (source) recordNoDivergence(memory, sourceAndTimelineOf(source))
  dataDirectory.forgetSystemIdentifier()
  const fresh = await freshCycle(ha, signal)
  // The marker stays only if the `sync` key counts on this member. That key names a member, not its disk, so the new copy may lack commits that this
  // member confirmed with its old data directory.
  const isInSyncKey = fresh ? isCountedBySyncKey(fresh, ha.name) : syncMode(memory.settings) !== 'off'
  await setIncompleteWalMarker(ha, isInSyncKey ? NEW_COPY : null)
  const upstream = fresh ? chooseUpstream(fresh) : source
  const role = fresh?.settings.standbyCluster && holdsLock(fresh) ? 'standby_leader' : 'replica'
  await lifecycle.follow({ upstream, role, timeoutMs: null, reload: false }, signal)
  return true
}

/**
 * Whether the files that a failed copy has left may be the last copy of the database. A method with `keep_data` may fail before it has changed the
 * old data. If the source cannot deliver a copy now either, those files are kept, and the marker of an unfinished copy prevents a start of PostgreSQL
 * on them.
 */
async function mayBeLastCopy(ha: CopyScope, request: CopyRequest, signal: AbortSignal): Promise<boolean> {
  if (!request.source || signal.aborted || (await ha.dataDirectory.inspect()).kind !== 'present') return false
  return (await ha.copies.obstacle({ ...request, destroysData: true }, signal)) !== null
}

/** Creates the first member of a standby cluster as a copy of the remote primary. */
export async function bootstrapStandbyLeader(
  c: Pick<Cycle, 'settings' | 'memory' | 'copies' | 'lifecycle' | 'log' | 'postgres'>,
  signal: AbortSignal,
): Promise<boolean> {
  const source = remoteMember(c)
  if (!source) return false
  const cloned = await c.copies.make(cloneRequest(c, source), signal)
  if (cloned) {
    c.log.info(`bootstrapped ${cloneText(source, null)}`)
    await c.lifecycle.follow({ upstream: source, role: 'standby_leader', timeoutMs: null, reload: false }, signal)
    c.postgres.setRole('standby_leader')
  } else c.log.error(`failed to bootstrap ${cloneText(source, null)}`)
  return cloned
}
