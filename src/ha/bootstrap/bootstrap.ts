import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import { isLocked, isSystemIdentifier, leaderMember } from '../../cluster/keys/view.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { minimumSync, syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import type { RequestAnswer } from '../../ports/request-answer.ts'
import { isPrimary } from '../local-server.ts'
import { guardLease } from '../lock/lease.ts'
import { takeLock } from '../lock/lock.ts'
import { storeOutage } from '../lock/store-outage.ts'
import { beginOrBusy } from '../long-action.ts'
import type { Memory } from '../memory.ts'
import { type CycleResult, fatal, result } from '../messages.ts'
import { checkpointAfterPromotion } from '../promotion/first-checkpoint.ts'
import {
  bootstrapStandbyLeader,
  chooseCloneSource,
  cloneAndFollow,
  copyOfRemote,
  isPromotionAhead,
} from '../recovery/clone.ts'
import type { Bootstrapping } from '../state/bootstrapping.ts'
import { writeSync } from '../sync/key.ts'
import { setNames } from '../sync/names.ts'
import { freshCycle, reloadView, type StoreReader } from '../view-loading.ts'
import { type Cycle, did, type Ha, holdsLock, inStore, saw } from '../world.ts'
import { type BootstrapObstacle, bootstrapObstacle } from './earlier-data.ts'

export const NO_BOOTSTRAP: Bootstrapping = {
  active: false,
  result: null,
  missingSince: null,
  systemIdentifier: null,
  joinAborted: false,
}

function change(memory: Pick<Memory, 'bootstrap'>, changes: Partial<Bootstrapping>): void {
  memory.bootstrap = { ...memory.bootstrap, ...changes }
}

export function noteSystemIdentifier(memory: Pick<Memory, 'bootstrap'>, systemIdentifier: string | null): void {
  change(memory, { systemIdentifier })
}

export function noteJoinAborted(memory: Pick<Memory, 'bootstrap'>): void {
  change(memory, { joinAborted: true })
}

/** Nothing in the data directory: make a new cluster, or copy one (spec ha.md 4.1). */
export async function fillEmptyDirectory(c: Cycle): Promise<CycleResult> {
  const { view, settings, bootstrap, copies, identity } = c
  const nofailover = isNofailover(identity().tags)
  if (view.initialize !== null) change(c.memory, { missingSince: null })
  if (!isLocked(view) && view.initialize === null && !nofailover && bootstrap.isConfigured())
    return mustWaitForData(c) ? result('wait-for-leader') : ((await raceForInitialize(c)) ?? storeOutage(c))
  if (isPromotionAhead(c)) return result('wait-for-leader')
  const source = isLocked(view) ? chooseCloneSource(c) : copyOfRemote(c)
  if (source) {
    return beginOrBusy(c, longAction('clone', source.text), result('clone', source.text), (signal) =>
      cloneAndFollow(c, source.source, signal),
    )
  }
  if (copies.areMadeWithoutSource(settings) && view.initialize !== '') {
    const text = '(without leader)'
    return beginOrBusy(c, longAction('clone', text), result('clone', text), (signal) => cloneAndFollow(c, null, signal))
  }
  return settings.standbyCluster ? result('wait-for-standby-leader') : result('wait-for-leader')
}

/**
 * A store that was wiped looks like one of a new cluster. Who has the data of the old one writes `initialize` again within a
 * cycle; a new cluster begun before that would take its name, and nobody could join it. So a member that has lost its data
 * waits while another one may have some, and for `ttl` where it knows that there was a cluster.
 */
function mustWaitForData(c: DataLook & Pick<Cycle, 'settings' | 'memory' | 'clock' | 'journal' | 'log'>): boolean {
  const { memory, settings, clock } = c
  const obstacle = obstacleIn(c)
  const reason = obstacle && `No new cluster is created: ${obstacle.text}`
  if (c.problems.report('bootstrap_waits', reason)) c.log.warning(String(reason))
  const wasInitialized = isSystemIdentifier(memory.store.lockedView?.initialize ?? null)
  const missingSince = memory.bootstrap.missingSince ?? (wasInitialized ? clock.now() : null)
  change(memory, { missingSince })
  const mustWait = missingSince !== null && elapsedMs(missingSince, clock.now()) < settings.ttlMs
  if (!obstacle && !mustWait) return false
  if (obstacle?.kind !== 'absent')
    saw(c, 'no initialize key, yet there may be data', { member: obstacle?.member ?? null })
  return true
}

type DataLook = Pick<Cycle, 'name' | 'view' | 'bootstrap' | 'problems'>

function obstacleIn({ name, view, bootstrap, problems }: DataLook): BootstrapObstacle | null {
  return bootstrapObstacle({
    name,
    members: view.members,
    listed: bootstrap.listedMembers(),
    ownProblems: problems.list,
  })
}

/** `matriarchctl bootstrap`: the operator vouches for the absent members, and for nothing else. */
export function bootstrapOnRequest(
  ha: StoreReader & Founder & Pick<Ha, 'mutex' | 'wake' | 'identity' | 'dataDirectory'>,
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
  c: DataLook & Pick<Cycle, 'settings' | 'identity' | 'actions' | 'dataDirectory'>,
): Promise<string | null> {
  if (isLocked(c.view) || c.view.initialize !== null) return 'the cluster exists, or is being created'
  if (c.settings.paused) return 'the cluster is paused'
  if (!c.bootstrap.isConfigured() || isNofailover(c.identity().tags))
    return `${c.name} has no section bootstrap, or has the tag nofailover`
  if (c.actions.running) return `${c.actions.running.text} is in progress`
  if ((await c.dataDirectory.look()).kind !== 'empty') return `the data directory of ${c.name} is not empty`
  const obstacle = obstacleIn(c)
  return obstacle?.kind === 'data' ? obstacle.text : null
}

/**
 * Until it has the lock a new cluster holds nothing of value, so it gives way to any sign of an earlier one, in the middle
 * of a step too. `null`: there is none.
 */
export async function yieldToEarlierCluster(
  c: DataLook & Undoing & Pick<Cycle, 'problems' | 'actions'>,
): Promise<CycleResult | null> {
  const { view, memory } = c
  const isInitialized = isSystemIdentifier(view.initialize)
  if (isInitialized || isLocked(view)) c.problems.report('bootstrap_waits', null)
  // The members of a standby cluster all copy the same remote data.
  if (!memory.bootstrap.active || c.settings.standbyCluster || holdsLock(c)) return null
  const obstacle = isInitialized ? null : obstacleIn(c)
  if (isLocked(view) || (isInitialized && view.initialize !== memory.bootstrap.systemIdentifier))
    c.log.error('Another member has initialized the cluster meanwhile')
  else if (obstacle?.kind === 'data') c.log.error(`Cancelling bootstrap: ${obstacle.text}`)
  else return null
  await c.lifecycle.cancelStart()
  await c.actions.cancel()
  return cancelBootstrap(c)
}

type Founder = Pick<
  Ha,
  | 'memory'
  | 'dcs'
  | 'bootstrap'
  | 'clock'
  | 'problems'
  | 'journal'
  | 'actions'
  | 'configuration'
  | 'copies'
  | 'lifecycle'
  | 'log'
  | 'postgres'
>

/** Exactly one member may initialize: the one that creates the key. `null`: the DCS does not answer. */
async function raceForInitialize(c: Founder & Pick<Cycle, 'settings' | 'signal'>): Promise<CycleResult | null> {
  const { memory, settings, dcs, bootstrap } = c
  const won = await inStore(c, (budget) => dcs.writeInitialize('', { createOnly: true }, budget))
  if (won.kind === 'unknown') return null
  if (won.kind === 'refused') return result('initialize-lost')
  change(memory, { active: true, result: null, systemIdentifier: null })
  c.problems.report('bootstrap_waits', null)
  did(c, 'win initialize')
  if (settings.standbyCluster) {
    return beginOrBusy(
      c,
      longAction('bootstrap_standby_leader'),
      result('bootstrap-standby-leader'),
      async (signal) => {
        change(memory, { result: await bootstrapStandbyLeader(c, signal) })
      },
    )
  }
  return beginOrBusy(c, longAction('bootstrap'), result('bootstrap'), async (signal) => {
    // Until it has the lock it may give way to an earlier cluster, so no client's commit may be acknowledged.
    await setNames({ ...c, signal }, STRICT_PLACEHOLDER)
    if (!(await bootstrap.create(signal))) change(memory, { result: false })
  })
}

/** The initialization under way, between its steps (spec ha.md 4.3). */
export async function continueBootstrap(c: Cycle): Promise<CycleResult> {
  const { memory, postgres, bootstrap, fence, log, clock } = c
  if (!postgres.isAlive() || memory.bootstrap.result === false) return cancelBootstrap(c)
  if (memory.bootstrap.result === null) {
    if (!(await isPrimary(c))) return result('bootstrap-recovering')
    postgres.becomes('primary')
    return beginOrBusy(c, longAction('post_bootstrap'), result('post-bootstrap'), async (signal) => {
      change(memory, { result: await bootstrap.finish(signal) })
    })
  }
  // There is no lease yet, and nobody else can have one: the key is still ours to take.
  if (!(await fence.activate(later(clock.now(), c.settings.ttlMs), c.settings.ttlMs))) {
    log.error('Cancelling bootstrap because watchdog activation failed')
    return cancelBootstrap(c)
  }
  return openNewCluster(c)
}

/**
 * From here on the cluster exists for others: identifier first, configuration, then the leader; and with synchronous
 * replication its key before that, for until it is there anybody with a copy could take over without what was acknowledged.
 */
async function openNewCluster(c: Cycle): Promise<CycleResult> {
  const { memory, settings, dataDirectory, callbacks, postgres, dcs, log, name, clock } = c
  dataDirectory.forgetSystemIdentifier()
  const identifier = (await dataDirectory.systemIdentifier(c.signal)) ?? ''
  const { initialize } = c.view
  if ((isLocked(c.view) && !holdsLock(c)) || (isSystemIdentifier(initialize) && initialize !== identifier)) {
    log.error('Another member has initialized the cluster meanwhile')
    return cancelBootstrap(c)
  }
  noteSystemIdentifier(memory, identifier)
  const written = await replaceInitialize(c, identifier)
  if (written.kind === 'refused') return result('initialize-lost')
  if (written.kind !== 'done') return storeOutage(c)
  const configured = await inStore(c, (budget) => dcs.writeConfig(memory.store.dynamicConfig, null, budget))
  if (configured.kind !== 'done') return storeOutage(c)
  const isSynchronous = syncMode(settings) !== 'off'
  if (isSynchronous && (await writeSync(c, name, new NameSet(), 0)) !== 'done') return storeOutage(c)
  const answer = await takeLock(c)
  if (answer !== 'done') return storeOutage(c)
  change(memory, { active: false })
  await guardLease(c)
  await reloadView(c)
  await setNames(c, isSynchronous && minimumSync(settings) > 0 ? STRICT_PLACEHOLDER : null)
  await checkpointAfterPromotion(c)
  callbacks.fire('on_start', postgres.role)
  did(c, 'open new cluster', { systemIdentifier: identifier, leader: leaderMember(c.view)?.name ?? name })
  c.alarm.set(clock.now())
  return result('initialized')
}

/** Only if the key is still as this cycle read it: of a new cluster and a member with data, exactly one names the cluster. */
export function replaceInitialize(
  c: Pick<Cycle, 'view' | 'dcs' | 'memory' | 'clock' | 'signal'>,
  identifier: string,
): Promise<StoreOutcome> {
  const { initialize } = c.view
  const options = initialize === null ? { createOnly: true } : { createOnly: false, replaces: initialize }
  return inStore(c, (budget) => c.dcs.writeInitialize(identifier, options, budget))
}

type Undoing = Pick<
  Cycle,
  'settings' | 'log' | 'dcs' | 'lifecycle' | 'dataDirectory' | 'view' | 'memory' | 'clock' | 'signal'
>

/** Leaves nothing behind that would block another try: neither the key nor a half-made data directory. */
async function cancelBootstrap(c: Undoing): Promise<CycleResult> {
  const { settings, log, dcs, lifecycle, dataDirectory } = c
  if (c.view.initialize === '') {
    log.info('removing initialize key after failed attempt to bootstrap the cluster')
    await inStore(c, (budget) => dcs.deleteInitialize(budget))
  }
  await lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: settings.retryTimeoutMs }, c.signal)
  await dataDirectory.moveAside()
  change(c.memory, { active: false })
  log.error('Failed to bootstrap cluster')
  return fatal('bootstrap-failed')
}
