import { unfitness } from '../../cluster/fitness.ts'
import { bytesText, namesText } from '../../cluster/quantities.ts'
import { syncMode } from '../../cluster/settings.ts'
import { failoverPriority } from '../../cluster/tags.ts'
import { memberNamed } from '../../cluster/view.ts'
import { synchronousLossText } from './commit-safety.ts'
import {
  type ClusterFacts,
  type HeardMember,
  heardMembers,
  hearsStore,
  leaderOf,
  slotWords,
  successors,
} from './facts.ts'
import { failoverDelayText } from './fast-failover.ts'
import { forecast, type Layout, OBSTACLES } from './forecast.ts'
import { mayRealDataBeOutside } from './outsiders.ts'
import { votesOf } from './raft-group.ts'

/** @returns `null`: no member leads */
export function layoutOf(facts: ClusterFacts): Layout | null {
  const leader = leaderOf(facts)
  if (leader === null) return null
  const heard = heardMembers(facts)
  const streams = (name: string): boolean => heard.some((one) => one.name === name && one.report.isStreaming)
  const hostAt = (address: string): string => facts.members.find((one) => one.raftAddress === address)?.name ?? address
  const votes = votesOf(facts)
  return {
    settings: facts.settings,
    leader: leader.name,
    servers: heard.map(({ name }) => name),
    voters: votes && { present: votes.present.map(hostAt), total: votes.present.length + votes.absent.length },
    successors: successors(facts),
    standbysOf: (primary, lost) => facts.standbysOf(primary, lost).filter(streams),
  }
}

/** Why a member that the election accepts would take no writes after the loss of the leader's host. */
export function takeoverObstacle(facts: ClusterFacts, name: string): string | null {
  const layout = layoutOf(facts)
  const obstacle = layout && forecast({ ...layout, successors: [name] }, layout.leader).obstacle
  return obstacle && OBSTACLES[obstacle]
}

/** Who takes over if the leader is lost now, how soon, and what would be missing. `null`: nobody leads, or nobody could. */
export function ifLeaderIsLost(facts: ClusterFacts): string | null {
  const [leader, layout] = [leaderOf(facts), layoutOf(facts)]
  const next = layout?.successors[0]
  if (!leader || !layout || next === undefined || mayRealDataBeOutside(facts)) return null
  const outcome = outageText(facts, layout, leader, next) ?? takeoverText(facts, leader, next)
  return `If ${leader.name} were lost now: ${outcome}.`
}

function outageText(facts: ClusterFacts, layout: Layout, leader: HeardMember, next: string): string | null {
  if (facts.settings.paused) return 'no automatic failover, because the cluster is paused'
  if (!hearsStore(facts, next)) return `${next} could not take over until it reaches the DCS again`
  const { leaders, writers, obstacle } = forecast(layout, leader.name)
  if (obstacle === null) {
    const votes = votesOf(facts)
    return leader.raftAddress === undefined && votes && votes.present.length === votes.needed
      ? `unknown, because the Raft group has no spare voter and ${leader.name} does not report whether it votes`
      : null
  }
  const because = `because ${OBSTACLES[obstacle]}`
  if (leaders.length === 0) return `no failover, ${because}`
  const blocked = namesText(
    leaders.filter((name) => !writers.includes(name)),
    'or',
  )
  return writers.length === 0
    ? `${blocked} would lead but take no writes, ${because}`
    : `unknown. Writes stop if ${blocked} wins the election, ${because}`
}

function takeoverText(facts: ClusterFacts, leader: HeardMember, next: string): string {
  const { settings, members, view } = facts
  const lsnOf = (name: string): number | null => members.find((one) => one.name === name)?.report?.lsn ?? null
  const rank = (name: string): string =>
    `${lsnOf(name)} ${failoverPriority(memberNamed(view, name)?.data.tags ?? {})} ${unfitness(view, name).length} ${slotWords(facts, name) === null}`
  // Among equals the faster one wins.
  const equals = successors(facts).filter((name) => rank(name) === rank(next))
  const loss = syncMode(settings) === 'off' ? lossText(leader, lsnOf(next)) : synchronousLossText(facts, leader, equals)
  return `${namesText(equals, 'or')} takes over, ${failoverDelayText(facts)}; ${loss}`
}

function lossText({ report }: HeardMember, theirs: number | null): string {
  const behind = theirs === null || report.lsn === null ? null : Math.max(0, report.lsn - theirs)
  if (behind === null) return 'commits of the last moments may be lost'
  return behind === 0 ? 'it has all that is written now' : `up to ${bytesText(behind)} of commits are lost`
}
