// The rows of the table in docs/development/checkpointer.md.
import { PATRONI } from '../../settings/agents.ts'
import { type Mode, type Result, type Roles, type Scene, STEP_MS, type Watch } from './scene.ts'

type Play = (scene: Scene, roles: Roles, watch: Watch) => Promise<Result>

export interface Case {
  readonly members: 2 | 3
  readonly mode: Mode
  readonly title: string
  readonly play: Play
  /** The result that the current code must produce. */
  readonly expected: Result
  /** `status` names the problem `sync_not_enforced`. */
  readonly isReported?: true
}

const SAFE: Result = { safety: 'two copies', waiting: 'none' }
const ALONE: Result = { safety: 'no standby', waiting: 'none' }

// The expected results of the cases in which commits are unprotected or have to wait. Each is a row under "A busy checkpointer" in
// docs/replication-modes.md.
const JOINS_A_LONE_PRIMARY: Result = { safety: 'one copy', waiting: 'none' }
const HAS_NO_PROVEN_PLACEHOLDER: Result = { safety: 'no commit', waiting: 'promotion waits' }
const HAS_NO_AGENT_TO_RELEASE: Result = { safety: 'no commit', waiting: 'commits wait' }

/** In quorum mode either standby may win. */
const failover: Play = async (scene, { primary, standbys }, watch) => {
  await scene.hold(...standbys)
  await watch.lookAtStatus()
  await scene.lose(primary)
  return scene.measure(standbys, watch)
}

const switchover: Play = async (scene, roles, watch) => {
  await scene.hold(roles.successor)
  scene.switchOver(roles)
  const result = await scene.measure([roles.successor], watch)
  if (result.waiting === 'none') await watch.lookAtStatus()
  return result
}

const switchoverInPause: Play = async (scene, roles, watch) => {
  await scene.pause(roles.primary)
  return switchover(scene, roles, watch)
}

function failoverOfServersStartedBy(starter: string): Play {
  return async (scene, { standbys }, watch) => {
    await scene.startBy(starter, standbys)
    return failover(scene, await scene.roles(), watch)
  }
}

const failoverUnderNewAgent: Play = async (scene, { primary, successor }, watch) => {
  await scene.hold(successor)
  await scene.killAgent(successor)
  await successor.start()
  await scene.cycles()
  await watch.lookAtStatus()
  await scene.lose(primary)
  return scene.measure([successor], watch)
}

const othersOf = ({ standbys, successor }: Roles) => standbys.filter((member) => member !== successor)

const loneSuccessor: Play = async (scene, roles, watch) => {
  await scene.hold(roles.successor)
  await scene.lose(roles.primary, ...othersOf(roles))
  return scene.measure([roles.successor], watch)
}

function promotionByHand(...steps: readonly ('pause' | 'hold' | 'kill the agent')[]): Play {
  return async (scene, roles, watch) => {
    const { primary, successor } = roles
    for (const step of steps) {
      if (step === 'pause') await scene.pause(primary)
      else if (step === 'hold') await scene.hold(successor)
      else await scene.killAgent(successor)
    }
    await scene.lose(primary, ...othersOf(roles))
    await scene.pgCtl(successor, 'promote', '--no-wait')
    return scene.measure([successor], watch)
  }
}

const standbyLeaves: Play = async (scene, { primary, successor }, watch) => {
  await scene.hold(primary)
  await successor.stop(STEP_MS)
  return scene.measure([primary], watch)
}

const standbyLeavesAfterSwitchover: Play = async (scene, roles, watch) => {
  const { primary, successor } = roles
  scene.switchOver(roles)
  await scene.promoted([successor], STEP_MS)
  await scene.hold(successor)
  await scene.cluster.healthy(STEP_MS)
  await primary.stop(STEP_MS)
  return scene.measure([successor], watch)
}

const standbyLeavesAndReturns: Play = async (scene, roles, watch) => {
  const alone = await standbyLeaves(scene, roles, watch)
  if (alone.waiting !== 'none') return alone
  await roles.successor.start()
  return scene.measure([roles.primary], watch)
}

const standbyReturns: Play = async (scene, { primary, successor }, watch) => {
  await successor.stop(STEP_MS)
  await scene.cycles()
  await scene.hold(primary)
  await successor.start()
  const result = await scene.measure([primary], watch)
  await watch.lookAtStatus()
  return result
}

const agentKilledWhileAlone: Play = async (scene, roles, watch) => {
  const alone = await standbyLeaves(scene, roles, watch)
  if (alone.waiting !== 'none') return alone
  await scene.killAgent(roles.primary)
  await roles.primary.start()
  return scene.measure([roles.primary], watch)
}

function cases(
  members: Case['members'],
  mode: Mode,
  rows: readonly (readonly [title: string, play: Play, expected: Result, status?: 'reported'])[],
): readonly Case[] {
  return rows.map(([title, play, expected, status]) => ({
    members,
    mode,
    title,
    play,
    expected,
    ...(status ? { isReported: true } : {}),
  }))
}

export const CASES: readonly Case[] = [
  ...cases(3, 'on', [
    ['switchover', switchover, SAFE],
    ['failover to the only member left', loneSuccessor, ALONE],
    ['failover to a member whose agent was restarted', failoverUnderNewAgent, SAFE],
    ['switchover in a pause', switchoverInPause, HAS_NO_PROVEN_PLACEHOLDER],
    ['promotion by hand in a pause', promotionByHand('pause', 'hold'), ALONE],
    ['promotion by hand, held since before the pause', promotionByHand('hold', 'pause'), ALONE],
    ['promotion by hand after kill -9', promotionByHand('kill the agent', 'hold'), HAS_NO_AGENT_TO_RELEASE],
    ['promotion by hand after kill -9, checkpointer free', promotionByHand('kill the agent'), ALONE],
  ]),
  ...cases(3, 'quorum', [
    ['failover', failover, SAFE],
    ['switchover', switchover, SAFE],
  ]),
  ...cases(3, 'strict', [
    ['failover', failover, SAFE],
    ['failover to a member whose agent was restarted', failoverUnderNewAgent, HAS_NO_PROVEN_PLACEHOLDER, 'reported'],
    ['failover, standbys started by Patroni', failoverOfServersStartedBy(PATRONI), SAFE],
    ['failover, standbys started by pg_ctl', failoverOfServersStartedBy('pg_ctl'), SAFE],
  ]),
  ...cases(2, 'on', [
    ['the standby leaves after a switchover', standbyLeavesAfterSwitchover, ALONE],
    ['the standby leaves, and the agent is killed and started', agentKilledWhileAlone, ALONE],
    ['the standby leaves and returns', standbyLeavesAndReturns, SAFE],
    ['the standby returns', standbyReturns, JOINS_A_LONE_PRIMARY, 'reported'],
    ['switchover', switchover, JOINS_A_LONE_PRIMARY, 'reported'],
  ]),
]
