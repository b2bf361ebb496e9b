/** The checks before `raft add` readmits a host that `matriarchctl recover` left out, or that `member remove` removed. */

import { isIP } from 'node:net'
import { hostNetwork, hostsIn, ruleFields, rulesIn } from '../../cluster/connections/listed-hosts.ts'
import type { HostReport } from '../../cluster/reports/host-report.ts'
import { withBudget } from '../../ports/clock.ts'
import { parseSuccessor } from '../../raft/node/lineage.ts'
import { raftStatus } from '../dcs/raft-group.ts'
import { clusterName, readGroup, readSnapshot } from '../dcs/reading.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { askPeer } from './look.ts'

const ANSWER_LIMIT_MS = 10_000

/**
 * Returns why a host that `matriarchctl recover` left out must not rejoin with its data, or `null`. Suppose that `recover` ran on timeline N, so
 * that the cluster began N+1. A promotion among the left-out hosts may have begun another N+1 at the same LSN. No later check could tell the two
 * apart, and the host would replay WAL that does not belong to its data. So a host beyond timeline N is refused.
 * @param recoveredTimeline N, or 0 if it is unknown
 */
export function takeBackObstacle(host: HostReport | null, recoveredTimeline: number): string | null {
  // A witness and a host without data have no WAL that could conflict.
  if (!host?.systemIdentifier) return null
  if (!host.walEnd || recoveredTimeline === 0)
    return `it is unknown whether ${host.name} was promoted without the cluster`
  return host.walEnd.timeline > recoveredTimeline
    ? `${host.name} is on timeline ${host.walEnd.timeline}, which began after the recovery. It may have followed the cluster through the archive, or a promotion among the old hosts, and the two cannot be told apart`
    : null
}

/**
 * Checks a host before `raft add`. The cluster is asked whether `matriarchctl recover` was run, because the host may not know that, least of all
 * while it is a primary.
 * @throws {CtlError} for a member that `recover` has left out, and that needs a new copy
 */
export async function checkTakeBack(session: Session, address: string): Promise<void> {
  const { raft, clock, signal } = session
  const { leader, self } = await raftStatus(session)
  const asked = leader ?? self
  const answer = await withBudget(clock, ANSWER_LIMIT_MS, signal, (budget) =>
    raft.ask(asked, { do: 'successor' }, budget),
  )
  if (answer.kind === 'nobody') throw new CtlError(`Nothing was changed: ${asked} does not answer (${answer.reason})`)
  // The successor describes the Raft group that `recover` founded: its first members, and the groups that it replaces.
  const successor = parseSuccessor(answer.body['successor'])
  if (!successor) return
  const peer = await askPeer(session, address)
  if (typeof peer === 'string') throw new CtlError(`Nothing was changed: ${address} does not answer (${peer})`)
  const { id, group } = peer.survey
  // Only a left-out host needs the check: one that is still in a replaced Raft group, and was not among the first members of the new one.
  if (group === null || !successor.replaces.includes(group) || successor.members.includes(id)) return
  const { settings } = await readGroup(session, clusterName(session, null))
  // `recoveredTimeline` applies only to hosts of `replaces[0]`, the old Raft group of the host on which `recover` ran. Hosts of the other replaced
  // groups did not share that host's timelines, so for them it counts as unknown.
  const obstacle = takeBackObstacle(peer.host, group === successor.replaces[0] ? settings.recoveredTimeline : 0)
  if (obstacle !== null)
    throw new CtlError(
      `Nothing was changed: ${obstacle}. It may hold commits that the cluster lacks. Stop its agent, move its data directory to a safe place, start the agent, and run this again`,
    )
}

/**
 * Checks a host before `raft add`. A removed server could vote again, but not stream, because its `pg_hba` rules are gone. A witness needs no
 * rules.
 * @throws {CtlError} for a server that the rules of a cluster made by `matriarch init` do not admit
 */
export async function checkAccessRules(session: Session, address: string): Promise<void> {
  const hostOf = (one: string): string => one.replace(/^\[|\]?:\d+$/g, '')
  const [own, host] = [hostOf((await raftStatus(session)).self), hostOf(address)]
  if (isIP(host) === 0) return
  // A failed read is ignored, because a Raft group can be changed before it holds a cluster.
  const snapshot = await readSnapshot(session, session.config.scope ?? '', null).catch(() => null)
  const rules = rulesIn(snapshot?.groups[0].view.config?.document ?? {})
  const listed = hostsIn(rules)
  // A replication rule for anything but a listed host, such as a subnet, may admit this host too.
  const admitsOthers = rules
    .map(ruleFields)
    .some(
      ([type, database = '', , from]) =>
        type !== 'local' && database.includes('replication') && !listed.some((one) => hostNetwork(one) === from),
    )
  // If the rules do not list even this host, they are not those of `matriarch init`, and are not judged.
  if (!listed.includes(own) || listed.includes(host) || admitsOthers) return
  const peer = await askPeer(session, address)
  // A peer that does not answer is not refused here, and one without a host report is a witness.
  if (typeof peer === 'string' || peer.host === null) return
  throw new CtlError(
    `Nothing was changed: pg_hba has no replication rule for ${host}, so ${peer.host.name} could not stream. To take a removed host back, first run matriarchctl member add ${peer.host.name}=${host}`,
  )
}
