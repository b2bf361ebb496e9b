/**
 * Several members with empty data directories may start at once, and a wiped DCS looks like that of a new cluster. Only one of them may create a
 * database, and it must not replace one that exists. So members race to create the `initialize` key, and the winner gives up if an earlier cluster
 * appears before it has the lock.
 *
 * Invariant: a bootstrap takes the lock only after it has written the keys that describe the cluster, because members copy a leader as soon as they
 * see one.
 */
import { isNofailover } from '../../cluster/keys/tags.ts'
import { isLocked, isSystemIdentifier, leaderMember } from '../../cluster/keys/view.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { minimumSync, syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import type { RequestAnswer } from '../../ports/request-answer.ts'
import { endLongAction } from '../demotion/demotion.ts'
import { reportOutage } from '../failures/store-outage.ts'
import { guardLease } from '../lease/lease.ts'
import { isPrimary } from '../local-server.ts'
import { takeLock } from '../lock/lock.ts'
import { beginOrBusy } from '../long-action.ts'
import type { Bootstrapping, Memory } from '../memory.ts'
import { type CycleResult, fatal, result } from '../messages.ts'
import { checkpointAfterPromotion } from '../promotion/first-checkpoint.ts'
import {
  bootstrapStandbyLeader,
  type CopyScope,
  chooseCloneSource,
  cloneAndFollow,
  copyOfRemote,
  isPromotionAhead,
} from '../recovery/clone.ts'
import { writeSync } from '../sync/key.ts'
import { resetNames } from '../sync/names.ts'
import { isSourceReplaced } from '../upstream.ts'
import { freshCycle, reloadView } from '../view-loading.ts'
import { type Cycle, type Ha, holdsLock, journalAction, journalSeen, type OneCycle, withDcsBudget } from '../world.ts'
import {
  type AttemptFacts,
  type BootstrapObstacle,
  bootstrapObstacle,
  chooseSource,
  nextStep,
  obstacleText,
  stageOf,
  whyAbandonBootstrap,
} from './bootstrap-plan.ts'
import { writeClusterKeys } from './cluster-keys.ts'

export const NO_BOOTSTRAP: Bootstrapping = {
  active: false,
  isSetUp: null,
  missingSince: null,
  systemIdentifier: null,
  joinAborted: false,
}

export function updateBootstrap(memory: Pick<Memory, 'bootstrap'>, changes: Partial<Bootstrapping>): void {
  memory.bootstrap = { ...memory.bootstrap, ...changes }
}

export function setSystemIdentifier(memory: Pick<Memory, 'bootstrap'>, systemIdentifier: string | null): void {
  updateBootstrap(memory, { systemIdentifier })
}

/**
 * Fills an empty data directory with a new cluster or a copy, as bootstrap-plan.ts decides. A copy comes from another `member`, from the `remote`
 * primary of a standby cluster, or from a `backup`, which is any replica method that needs no source server.
 */
export async function fillEmptyDirectory(c: Cycle): Promise<CycleResult> {
  const { view, settings } = c
  if (view.initialize !== null) updateBootstrap(c.memory, { missingSince: null })
  // Without a leader, old data that this member has moved aside may be the last copy. They are reported as a problem now, so that no member creates
  // an empty cluster if the DCS is wiped as well.
  if (!isLocked(view)) await c.copies.reportOldData?.()
  // A base backup fails if its source is promoted meanwhile, so no copy begins while the leader of a synchronous cluster awaits its promotion.
  if (isPromotionAhead(c)) return result('wait-for-leader')
  // A site that rejoins its partner as a standby cluster discards its old data. So a member that still has those data will never lead, and is not
  // waited for.
  const members = view.members.filter(({ data }) => !data.problems.some(({ code }) => code === 'site_rejoin_waits'))
  const copies = {
    member: isLocked(view) ? chooseCloneSource(c) : null,
    remote: copyOfRemote({ name: c.name, settings, view: { ...view, members } }),
    backup: c.copies.needNoSource(settings) ? { source: null, text: '(without leader)' } : null,
  }
  const chosen = chooseSource(stageOf(view), { ...copies, 'new cluster': mayCreateCluster(c) })
  if (chosen === 'new cluster')
    return mustWaitForData(c) ? result('wait-for-leader') : ((await raceForInitialize(c)) ?? reportOutage(c))
  const copy = chosen && copies[chosen]
  if (!copy) return result(settings.standbyCluster ? 'wait-for-standby-leader' : 'wait-for-leader')
  return beginOrBusy(c, longAction('clone', copy.text), result('clone', copy.text), (signal) =>
    // The result `false` brings a backoff. A copy that has failed because its source is no longer the primary needs none.
    cloneAndFollow(c, copy.source, signal).then((isCopied) => isCopied || isSourceReplaced(c, copy.source)),
  )
}

function mayCreateCluster({ bootstrap, identity }: Pick<Ha, 'bootstrap' | 'identity'>): boolean {
  return bootstrap.isConfigured() && !isNofailover(identity().tags)
}

/**
 * A wiped DCS looks like that of a new cluster. A member with the old cluster's data writes `initialize` again within a cycle. A new
 * cluster that began before that would take the key, and the old members could not join it. So a member that has lost its data waits while
 * another member may have some, and for `ttl` if it knows that there was a cluster.
 */
function mustWaitForData(c: Cycle): boolean {
  const { memory, settings, clock } = c
  const obstacle = signOfEarlierData(c)
  // The configuration is judged last, because a member of an existing cluster must not be told to change its passwords.
  const refusal = obstacle ? null : c.bootstrap.refusal(Boolean(settings.standbyCluster))
  const problem = obstacle?.problem ?? (refusal === null ? null : ({ case: 'refused', because: refusal } as const))
  c.problems.report('bootstrap_waits', problem, (text) => c.log.warning(text))
  const wasInitialized = isSystemIdentifier(memory.store.lastLeaderView?.initialize ?? null)
  const missingSince = memory.bootstrap.missingSince ?? (wasInitialized ? clock.now() : null)
  updateBootstrap(memory, { missingSince })
  const mustWait = missingSince !== null && elapsedMs(missingSince, clock.now()) < settings.ttlMs
  if (!obstacle && !mustWait) return refusal !== null
  // An absent member is no sign of data.
  if (obstacle?.kind !== 'absent')
    journalSeen(c, 'no initialize key, yet there may be data', { member: obstacle?.member ?? null })
  return true
}

/** What the search for signs of an earlier cluster needs. */
type EarlierDataScope = Pick<Cycle, 'name' | 'view' | 'bootstrap' | 'problems' | 'dcs'>

function signOfEarlierData({ name, view, bootstrap, problems, dcs }: EarlierDataScope): BootstrapObstacle | null {
  return bootstrapObstacle({
    name,
    members: view.members,
    listed: bootstrap.listedMembers() ?? dcs.partnerAgents?.() ?? [],
    ownProblems: problems.list,
  })
}

/** Serves `matriarchctl bootstrap`. The operator vouches only that the absent members have no data, so all other checks still apply. */
export function bootstrapOnRequest(
  ha: BootstrapScope & Pick<Ha, 'mutex' | 'wake'>,
  signal: AbortSignal,
): Promise<RequestAnswer> {
  return ha.mutex.run(async () => {
    const c = await freshCycle(ha, signal)
    if (!c) return { ok: false, text: 'The DCS does not answer' }
    const refusal = await refusalOfRequest(c)
    if (refusal !== null) return { ok: false, text: `No new cluster is created: ${refusal}` }
    c.log.warning('Creating a new cluster on request, without waiting for absent members')
    const text = (await raceForInitialize(c))?.text ?? 'The DCS does not answer'
    c.wake()
    return { ok: c.memory.bootstrap.active, text }
  })
}

async function refusalOfRequest(
  c: EarlierDataScope & Pick<Cycle, 'settings' | 'identity' | 'actions' | 'dataDirectory'>,
): Promise<string | null> {
  if (stageOf(c.view) !== 'absent') return 'the cluster exists, or is being created'
  if (c.settings.paused) return 'the cluster is paused'
  if (!mayCreateCluster(c)) return `${c.name} has no section bootstrap, or has the tag nofailover`
  if (c.actions.running) return `${c.actions.running.text} is in progress`
  if ((await c.dataDirectory.inspect()).kind !== 'empty') return `the data directory of ${c.name} is not empty`
  const obstacle = signOfEarlierData(c)
  return obstacle?.kind === 'data' ? obstacleText(obstacle) : c.bootstrap.refusal(Boolean(c.settings.standbyCluster))
}

/**
 * Whether this member's bootstrap must be abandoned, even in the middle of a step, because there is a sign of another cluster. Because each cycle
 * calls this, it also clears the problem `bootstrap_waits` once a cluster exists.
 */
export function mustYieldBootstrap(c: EarlierDataScope & Pick<Cycle, 'memory' | 'settings'>): boolean {
  if (isSystemIdentifier(c.view.initialize) || isLocked(c.view)) c.problems.report('bootstrap_waits', null)
  return c.memory.bootstrap.active && !holdsLock(c) && !c.settings.standbyCluster && whyToAbandon(c) !== null
}

function whyToAbandon(c: EarlierDataScope & Pick<Cycle, 'memory' | 'settings'>): string | null {
  // The members of a standby cluster all copy the same remote data.
  const earlierData = c.settings.standbyCluster ? null : signOfEarlierData(c)
  const system = c.memory.bootstrap.systemIdentifier
  return whyAbandonBootstrap({ view: c.view, holdsLock: holdsLock(c), system, earlierData })
}

/** What the member that creates a new cluster needs. */
type BootstrapScope = CopyScope & Pick<Ha, 'bootstrap' | 'actions' | 'configuration' | 'postgres'>

/** Begins the bootstrap if this member is the one that creates the `initialize` key. @returns `null` if the DCS does not answer */
async function raceForInitialize(c: BootstrapScope & Pick<Cycle, 'settings' | 'signal'>): Promise<CycleResult | null> {
  const { memory, settings, dcs, bootstrap } = c
  // An empty `initialize` key claims the bootstrap. The system identifier replaces that value once the cluster is set up.
  const won = await withDcsBudget(c, (budget) => dcs.writeInitialize('', { createOnly: true }, budget))
  if (won.kind === 'unknown') return null
  if (won.kind === 'refused') return result('initialize-lost')
  updateBootstrap(memory, { active: true, isSetUp: null, systemIdentifier: null })
  c.problems.report('bootstrap_waits', null)
  journalAction(c, 'win initialize')
  if (settings.standbyCluster) {
    const begun = result('bootstrap-standby-leader')
    return beginOrBusy(c, longAction('bootstrap_standby_leader'), begun, async (signal) => {
      updateBootstrap(memory, { isSetUp: await bootstrapStandbyLeader(c, signal) })
    })
  }
  return beginOrBusy(c, longAction('bootstrap'), result('bootstrap'), async (signal) => {
    // Until the new cluster has the lock it may be abandoned for an earlier cluster, so no client's commit may be acknowledged.
    await resetNames({ ...c, signal }, 'hold commits')
    if (!(await bootstrap.create(signal))) updateBootstrap(memory, { isSetUp: false })
  })
}

/** Takes the next step of this member's bootstrap. */
export async function continueBootstrap(c: Cycle): Promise<CycleResult> {
  const facts = await attemptFacts(c)
  switch (nextStep(facts)) {
    case 'give up':
      return giveUp(c, facts.rival)
    case 'await recovery':
      return result('bootstrap-recovering')
    case 'set up':
      c.postgres.setRole('primary')
      return beginOrBusy(c, longAction('post_bootstrap'), result('post-bootstrap'), async (signal) => {
        updateBootstrap(c.memory, { isSetUp: await c.bootstrap.finish(signal) })
      })
    case 'publish':
      return publishNewCluster(c, c.memory.bootstrap.systemIdentifier ?? '')
  }
}

async function attemptFacts(c: Cycle): Promise<AttemptFacts> {
  const { memory, dataDirectory, postgres } = c

  const { isSetUp } = memory.bootstrap
  const setup = isSetUp === null ? 'due' : isSetUp ? 'done' : 'failed'
  // `whyToAbandon` takes an `initialize` key with this member's system identifier for this bootstrap's own write. But a restored backup can have the
  // same identifier as an existing cluster that the bootstrap must yield to. So the identifier is read only after the check for such a cluster.
  if (setup === 'done' && !mustYieldBootstrap(c)) {
    dataDirectory.forgetSystemIdentifier()
    setSystemIdentifier(memory, await dataDirectory.systemIdentifier(c.signal))
  }
  const rival = setup === 'done' || mustYieldBootstrap(c) ? whyToAbandon(c) : null
  if (!postgres.isAlive()) return { rival, setup, server: 'down' }
  const isRecovering = rival === null && setup === 'due' && !(await isPrimary(c))
  return { rival, setup, server: isRecovering ? 'recovering' : 'up' }
}

/**
 * Writes the new cluster's keys to the DCS. Each write can be repeated, and the lock comes last. Members copy a leader as soon as they see
 * one, and without the `sync` key such a copy could take over although it lacks acknowledged commits.
 */
async function publishNewCluster(c: Cycle, identifier: string): Promise<CycleResult> {
  const { memory, settings, callbacks, postgres, name, clock } = c
  if (!(await c.fence.activate(later(clock.now(), settings.ttlMs), settings.ttlMs)))
    return giveUp(
      c,
      'The watchdog or the lease guard could not be activated, so this member cannot lead the new cluster',
    )
  // With `all`, the keys that the view already shows are written too, so that a write that got no answer is repeated.
  const keysWritten = await writeClusterKeys(c, 'all')
  if (keysWritten === 'refused') return result('initialize-lost')
  const isSynchronous = syncMode(settings) !== 'off'
  // The first `sync` key names this member as the leader, without standbys and with a quorum of 0.
  const isPublished =
    keysWritten === 'done' &&
    (!isSynchronous || (await writeSync(c, new NameSet(), 0)) === 'done') &&
    (await takeLock(c)) === 'done'
  // Commits on the server wait meanwhile. The next cycle repeats these writes, or demotes the server if the DCS is still unreachable.
  if (!isPublished) return reportOutage(c)
  updateBootstrap(memory, { active: false })
  await guardLease(c)
  await reloadView(c)
  // In strict mode commits go on waiting until there is a synchronous standby.
  await resetNames(c, isSynchronous && minimumSync(settings) > 0 ? 'hold commits' : 'release commits')
  await checkpointAfterPromotion(c)
  callbacks.fire('on_start', postgres.role)
  journalAction(c, 'open new cluster', { systemIdentifier: identifier, leader: leaderMember(c.view)?.name ?? name })
  // The next cycle runs at once.
  c.alarm.set(clock.now())
  return result('initialized')
}

/**
 * Abandons this member's bootstrap, and leaves nothing behind that would block another attempt. The server stops first, so that the next member's
 * cluster never runs beside it. During that stop a member with data may write its system identifier to `initialize`, so the DCS is read again before
 * that key is deleted.
 */
async function giveUp(c: BootstrapScope & OneCycle, reason: string | null): Promise<CycleResult> {
  const { log } = c
  if (reason !== null) log.error(reason)
  // An empty `initialize` key that appears only during the stop was created by another member.
  const wasClaimed = c.view.initialize === ''
  await endLongAction(c)
  await c.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: c.settings.retryTimeoutMs }, c.signal)
  if (wasClaimed && (await reloadView(c)) && c.view.initialize === '') {
    log.info('The bootstrap has failed, so the initialize key is deleted and any member may try again')
    await withDcsBudget(c, (budget) => c.dcs.deleteInitialize(budget))
  }
  // The data directory is renamed to `<name>.failed`. If that fails, `abandon` deletes the data, or marks them so that no agent starts them.
  await c.dataDirectory.moveAside()
  // Data whose system identifier is already in `initialize` are spared that: they are set up, and no other bootstrap could take their place.
  if (c.view.initialize === null || c.view.initialize !== c.memory.bootstrap.systemIdentifier)
    await c.bootstrap.abandon()
  updateBootstrap(c.memory, { active: false })
  log.error('No cluster was created, and the agent exits. Correct the error above, and start it again')
  return fatal('bootstrap-failed')
}
