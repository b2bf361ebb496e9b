/** The events of the table, each with what must hold after it. A broken expectation is reported as a violation of "as told". */
import { printFailoverRequest } from '../../../src/cluster/keys/failover-request.ts'
import { isNostream } from '../../../src/cluster/keys/tags.ts'
import { KEYS, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import { checkRequest, type ManualAction } from '../../../src/cluster/switchover-check.ts'
import { printJson } from '../../../src/cluster/text/json.ts'
import type { Forecast } from '../../../src/diagnostics/status/reading/read-state.ts'
import { switchoverObstacle } from '../../../src/ha/requests/request-check.ts'
import { crashHost, freezeHost, release } from '../faults/processes.ts'
import { isolate } from '../faults/wires.ts'
import type { Stage } from '../scenario.ts'
import type { Host } from '../world/host.ts'
import type { Row } from './table.ts'

/** The cluster just before the event. */
export interface Before {
  readonly stage: Stage
  readonly leader: Host
  /** The member that a request names. */
  readonly candidate: Host
  /** What `status` foretells for the loss of the leader's host. */
  readonly told: Forecast
  /** The members that `status` shows as able to take over. */
  readonly able: readonly string[]
  /** Strict mode stops commits in some states. */
  readonly hasCommits: boolean
}

function settingsOf({ stage, leader }: Pick<Before, 'stage' | 'leader'>) {
  const agent = leader.agent ?? [...stage.world.hosts.values()].find((host) => host.agent)?.agent
  if (!agent) throw new Error('no agent runs')
  return agent.ha.memory.settings
}

/** Whether a commit is acknowledged within the limit. Commits that were under way do not count. */
export async function commitsWithin({ world }: Stage, limitMs: number): Promise<boolean> {
  const since = world.scheduler.now + 200
  return world.until(() => world.writer.lastAckAt > since, limitMs)
}

/** The time for the lock to expire, and for an election that has to sit out one of its waits. */
const failoverMs = (before: Before): number => 2 * settingsOf(before).ttlMs + 10_000

function successorOf({ stage, leader }: Before): string | null {
  return stage.holder !== undefined && stage.holder !== leader.name ? stage.holder : null
}

async function expectCommits(before: Before, limitMs = failoverMs(before)): Promise<void> {
  const resumes = await commitsWithin(before.stage, limitMs)
  before.stage.expect(resumes || !before.hasCommits, `commits resume within ${limitMs / 1000} s`)
}

async function loseHost(before: Before): Promise<void> {
  const { stage, leader, told, able } = before
  const limitMs = failoverMs(before)
  crashHost(stage.world, leader)
  const resumes = await commitsWithin(stage, limitMs)
  if (told.writes === 'unknown') return
  stage.expect(resumes === (told.writes === 'continue'), `writes ${told.writes}, as foretold (${told.because})`)
  const successor = successorOf(before)
  const isForetold = successor === null ? told.leaders.length === 0 : able.includes(successor)
  stage.expect(isForetold, `${successor ?? 'no member'} leads, and status named ${told.leaders.join() || 'none'}`)
}

/** A primary that comes back unharmed may have been stopped only for a member that commits without it. */
const interruption =
  (begin: (before: Before) => () => void) =>
  async (before: Before): Promise<void> => {
    const { stage, leader, told } = before
    const { postmaster } = leader.server
    const end = begin(before)
    await stage.run(3000)
    end()
    const isNeeded = told.writes === 'stop'
    await expectCommits(before)
    await stage.run(3000)
    stage.expect(!isNeeded || leader.server.postmaster === postmaster, `the primary goes on, because ${told.because}`)
  }

async function hangDisk(before: Before): Promise<void> {
  const { stage, leader } = before
  const { world } = stage
  const { primaryStallTimeoutMs, ttlMs, loopWaitMs } = settingsOf(before)
  const limitMs = (world.options.quorum === 'raft' ? ttlMs : primaryStallTimeoutMs) + 2 * loopWaitMs + 10_000
  const electionMs = failoverMs(before)
  const { postmaster } = leader.server
  leader.server.disk.hang()
  if (await world.until(() => successorOf(before) !== null, limitMs)) return
  // Without a majority of the DCS, the primary has to stop whatever follows.
  const isStopped = leader.server.postmaster !== postmaster && !before.told.because?.includes('quorum')
  stage.expect(!isStopped, 'a stalled primary is stopped only for a successor')
  // The loss of the host shows whether an election would have succeeded.
  crashHost(world, leader)
  const wouldSucceed = await world.until(() => successorOf(before) !== null, electionMs)
  stage.expect(
    !wouldSucceed,
    `the stalled primary is replaced within ${limitMs / 1000} s, because ${stage.holder} can win`,
  )
}

async function crash(before: Before): Promise<void> {
  before.leader.server.kill()
  // With `primary_start_timeout: 0` the primary gives way even if commits must then wait for its return.
  await expectCommits(before, settingsOf(before).primaryStartTimeoutMs === 0 ? undefined : 15_000)
}

/** Makes the checks of the leader's REST server, and writes the request. @returns whether it was accepted */
async function submit(
  { stage, leader }: Before,
  action: ManualAction,
  candidate: string | null,
  inMs: number,
): Promise<boolean> {
  const { world } = stage
  const { agent, clock } = leader
  const from = action === 'switchover' ? leader.name : null
  const body = { leader: from, candidate }
  if (!agent || checkRequest(action, body, { paused: false, wallMs: clock.wallMs() }).kind === 'refused') return false
  const scheduledAt = inMs === 0 ? null : new Date(clock.wallMs() + inMs).toISOString()
  const request = { leader: from, candidate, scheduledAt }
  const obstacles: (string | null)[] = scheduledAt ? [null] : []
  const view = viewFromKeys(world.store.tree.keys)
  if (!scheduledAt)
    agent.process.deliver(
      () =>
        void switchoverObstacle(agent.ha, view, request, new AbortController().signal).then((one) =>
          obstacles.push(one),
        ),
    )
  await world.until(() => obstacles.length > 0, 5000, 10)
  if (obstacles[0] !== null) return false
  if (action === 'failover') world.handsIn(['lost rows'])
  world.store.tree.put(KEYS.failover, printJson(printFailoverRequest(request)), null, null)
  agent.wake()
  return true
}

const request =
  (action: ManualAction, { isNamed = false, inMs = 0 } = {}) =>
  async (before: Before): Promise<void> => {
    const { stage, leader, candidate, able } = before
    const { world } = stage
    const { postmaster } = leader.server
    const name = isNamed ? candidate.name : null
    const isPending = (): boolean => /"(leader|member)"/.test(world.store.tree.keys.get(KEYS.failover)?.text ?? '')
    const { sync } = viewFromKeys(world.store.tree.keys)
    const isAccepted = await submit(before, action, name, inMs)
    if (isAccepted) await stage.until('the request is settled', () => !isPending(), inMs + failoverMs(before))
    if (leader.server.postmaster === postmaster && leader.server.isWritable) {
      // A switchover never goes to a member that the `sync` key leaves out, although in quorum mode such a member can win an election.
      const wanted = able.filter((one) => one === (name ?? one) && (sync.leader === null || sync.voters.includes(one)))
      // Nor does it go to a member with the tag `nostream`, which cannot receive the shutdown checkpoint.
      const isOwed =
        wanted.some((one) => !isNostream(stage.host(one).tags)) &&
        before.told.writes === 'continue' &&
        (action === 'switchover' || isNamed)
      return stage.expect(!isOwed, `the ${action} is carried out, because status shows ${wanted.join()} as able`)
    }
    await world.until(() => stage.primary !== null, failoverMs(before))
    const successor = successorOf(before)
    stage.expect(
      successor !== null && successor === (name ?? successor),
      `${name ?? 'another member'} takes over, not ${stage.holder}`,
    )
    // A manual failover is the way out of any state, so it is carried out even if commits must then wait.
    if (action === 'switchover') await expectCommits(before)
  }

async function restartAll(before: Before): Promise<void> {
  const { world } = before.stage
  const limitMs = failoverMs(before)
  const hosts = [...world.hosts.values()].filter(({ agent }) => agent)
  for (const host of hosts) {
    world.heldDown.add(host.name)
    host.agent?.terminate()
  }
  await before.stage.until('all agents end', () => hosts.every(({ agent }) => !agent), 120_000)
  for (const host of hosts) release(world, host)
  await expectCommits(before, limitMs)
}

export const PLAYS: Readonly<Record<Row['event'], (before: Before) => Promise<void>>> = {
  'a lost host': loseHost,
  'a pause of 3 s': interruption(({ stage, leader }) => freezeHost(stage.scene, leader)),
  'a cut of 3 s': interruption(({ stage, leader }) => isolate(stage.world, leader.name)),
  'a hung disk': hangDisk,
  'a crash': crash,
  'a switchover': request('switchover'),
  'a switchover with a name': request('switchover', { isNamed: true }),
  'a scheduled switchover': request('switchover', { isNamed: true, inMs: 4000 }),
  'a failover without a name': request('failover'),
  'a failover with a name': request('failover', { isNamed: true }),
  'a restart of all': restartAll,
}
