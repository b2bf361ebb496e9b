import { printStandbyNames, STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { minimumSync, syncMode } from '../../cluster/settings/settings.ts'
import { later } from '../../cluster/time.ts'
import { keepsStandbys } from '../admission/rule.ts'
import { observation } from '../local-server.ts'
import type { Cycle } from '../world.ts'
import { isQuorumActive } from './active.ts'
import { excludeForeignSenders } from './foreign-senders.ts'
import { deleteSync, knownSync, votersOf, writeSync } from './key.ts'
import { awaitEnforcement, isEnforcing, setNames } from './names.ts'
import { revokeAfterOverride } from './override.ts'
import { priorityStep } from './priority.ts'
import { quorumStep } from './quorum.ts'
import type { SyncScope } from './scope.ts'
import { watchStandbys } from './stalled-standbys.ts'
import { awaitedMs } from './strict.ts'
import { mayEndInTornRecord, nameStreamingVoters } from './torn-fork.ts'

const POLL_MS = 30
const POLL_MAX_MS = 500

/** Keeps `sync` and synchronous_standby_names in step with the replicas, once a cycle (spec ha.md 16.1). */
export async function syncStep(c: SyncScope & Pick<Cycle, 'alarm'>): Promise<void> {
  const mode = syncMode(c.settings)
  if (mode === 'off') return disable(c)
  if (!(await revokeAfterOverride(c)) || !(await excludeForeignSenders(c))) return
  await watchStandbys(c)
  const seen = await observation(c)
  // The fork is known only when the promotion has ended.
  if (seen?.inRecovery && seen.synchronousStandbyNames.includes(STRICT_PLACEHOLDER)) return
  await nameStreamingVoters(c)
  await (mode === 'quorum' ? quorumStep(c) : priorityStep(c))
  // No event tells that a standby has begun to stream, and commits may wait until it is named.
  const waitedMs = awaitedMs(c)
  if (waitedMs !== null && keepsStandbys(c, c.memory.sync.crashedLeader))
    c.alarm.set(later(c.clock.now(), Math.min(POLL_MS + waitedMs / 4, POLL_MAX_MS)))
}

type Promoting = SyncScope & Pick<Cycle, 'recovery'>
type Preparation = 'ready' | 'refused' | 'not enforced'

/** Makes sure that no commit is acknowledged under rules of the leader before (spec ha.md 16.5, 17.3). */
export async function prepareSyncForPromotion(c: Promoting): Promise<Preparation> {
  const mode = syncMode(c.settings)
  if (mode === 'off') {
    await disable(c)
    return 'ready'
  }
  if (expectsStandbys(c)) return mode === 'quorum' ? prepareQuorum(c) : preparePriority(c)
  // Names would hold commits until the checkpointer has handled their removal, which can take a whole checkpoint.
  if (!(await promiseNothing(c))) return 'refused'
  await setNames(c, null)
  return 'ready'
}

/** Without strict mode a leader expects no standby if none is left, or if it has already waited for them in vain. */
function expectsStandbys(c: Promoting): boolean {
  const { awaitedSince, crashedLeader } = c.memory.sync
  return minimumSync(c.settings) > 0 || (awaitedSince !== null && keepsStandbys(c, crashedLeader))
}

/** With this `sync` key no other member takes over automatically, so a failover loses no commit that only this server has. */
async function promiseNothing(c: Promoting): Promise<boolean> {
  return (await writeSync(c, c.name, new NameSet(), 0)) === 'done'
}

/**
 * The new primary's first commit waits for as many of the others as could otherwise elect somebody else. The key is its own
 * before that: whom it names needs no votes, and the leader of yesterday may be back before the new one has written it; and
 * without any key everybody may take over, whatever was acknowledged.
 */
async function prepareQuorum(c: Promoting): Promise<Preparation> {
  const sync = knownSync(c)
  const everybody = sync.leader === null ? new NameSet() : votersOf(sync).with([sync.leader])
  const quorum = isQuorumActive(c) ? sync.quorum : 0
  const others = everybody.without([c.name])
  if (sync.leader !== c.name && (await writeSync(c, c.name, others, quorum)) !== 'done') return 'refused'
  const outsider = others.size === everybody.size ? 1 : 0
  const count = Math.max(everybody.size - quorum - 1 + outsider, minimumSync(c.settings))
  return announce(c, 'quorum', others, Math.min(count, Math.max(others.size, minimumSync(c.settings))))
}

async function preparePriority(c: Promoting): Promise<Preparation> {
  const sync = knownSync(c)
  const before = sync.leader === null ? new NameSet() : votersOf(sync).with([sync.leader])
  // Any one voter of a quorum may lack commits, and in this key it could lead without votes.
  const names = sync.quorum === 0 ? before.without([c.name]) : new NameSet()
  if ((await writeSync(c, c.name, names, 0)) !== 'done') return 'refused'
  return announce(c, 'priority', names, Math.max(names.size, minimumSync(c.settings)))
}

async function announce(
  c: Promoting,
  kind: 'priority' | 'quorum',
  names: NameSet,
  count: number,
): Promise<Preparation> {
  const members = count > 0 && (await mayEndInTornRecord(c)) ? [] : names.names()
  const text = printStandbyNames({ kind, count, members }, c.sql.serverVersion)
  const hadNames = isEnforcing(c, await observation(c))
  await setNames(c, text)
  const isStrict = minimumSync(c.settings) > 0
  if (text === null || hadNames || (await awaitEnforcement(c, isStrict))) return 'ready'
  if (isStrict) return 'not enforced'
  c.log.warning(
    'PostgreSQL may not wait for standbys yet, as during a restartpoint. The sync key names none until it does',
  )
  return (await promiseNothing(c)) ? 'ready' : 'refused'
}

/**
 * The leader of a standby cluster follows the remote primary: what the key promised of this cluster's own commits is over,
 * and were it left, it would bar every copy but those of that time from being promoted later.
 */
export async function forgetPromises(
  c: Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'dcs' | 'log'>,
): Promise<void> {
  if (knownSync(c).leader === null || (await deleteSync(c)) !== 'done') return
  c.log.info('Deleted the sync key of the time before this was a standby cluster')
}

async function disable(
  c: Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'configuration' | 'dcs' | 'log'>,
): Promise<void> {
  if (knownSync(c).leader === null) return setNames(c, null)
  if ((await deleteSync(c)) !== 'done') return
  await setNames(c, null)
  c.log.info('Disabled synchronous replication')
}
