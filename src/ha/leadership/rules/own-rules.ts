import { actionName } from '../../../cluster/keys/failover-request.ts'
import { clusterTimeline } from '../../../cluster/keys/history.ts'
import { isNofailover } from '../../../cluster/keys/tags.ts'
import { isSystemIdentifier, leaderMember, memberNamed } from '../../../cluster/keys/view.ts'
import { isSyncActive, type OwnFacts } from '../facts/facts.ts'
import { behindTimeline } from './race-rules.ts'
import { info, type Rule, standBack, waitAtMost, waitWithoutEnd, warning } from './rule.ts'

/**
 * The rules that a member applies to a free lock without asking the others. A rule lets the member `lead`, makes it stand back (leave the lock to
 * others) or wait, or returns `null` to pass on to the next rule. If no rule decides, the member is a standby that may enter the race, in which it
 * compares itself with the other members (`RACE_RULES`). `prevents` says what would go wrong without a rule. `request` is the pending switchover or
 * manual failover, and `freeSince` is when this agent first saw the lock free.
 */
export const OWN_RULES: readonly Rule<OwnFacts>[] = [
  {
    name: 'a member whose promotion has just failed leaves the lock to others',
    prevents: 'It takes the lock again at once, fails again, and no other member ever gets it.',
    judge({ promotionFailedAt, lastLeaderView, freeSince, now, settings }) {
      if (promotionFailedAt === null) return null
      const text =
        'This member stays out of elections for ttl, because its promotion or its pre_promote script has just failed'
      const because = 'it has just released the leader lock because its promotion or its pre-promote script failed'
      const waiting = waitAtMost('failed promotion', promotionFailedAt, { now, settings }, because, info(text))
      // If the last leader was still a replica, its promotion has failed too, or never began.
      const wasUnpromoted = lastLeaderView !== null && leaderMember(lastLeaderView)?.data.role === 'replica'
      if (waiting || !wasUnpromoted) return waiting
      // By the time that a second member has won the lock and failed too, this member's wait of `ttl` may be over. The two could then pass the lock
      // back and forth, so this member waits once more, to give a third member a head start.
      const earlier = 'its last promotion has failed, and another member may not have tried yet'
      return waitAtMost(
        'head start',
        freeSince,
        { now, settings },
        earlier,
        info(`This member waits a moment: ${earlier}`),
      )
    },
  },
  {
    name: 'in pause only the candidate of a request takes over',
    prevents: 'A cluster that an operator has paused fails over by itself.',
    judge(facts) {
      const { request, settings, tags, name, view, server } = facts
      // A member with `nofailover` is left to the later rules, so that it does not lead as a standby even if the request names it.
      if (!request || !settings.paused || isNofailover(tags)) return null
      const { candidate } = request
      if (candidate === name) return mustProveCommits(facts) ? null : { verdict: 'lead' }
      if (candidate === null || memberNamed(view, candidate) || server.kind !== 'primary')
        return standBack(`it leaves the leader lock to ${candidate ?? 'an operator'}`)
      // The candidate is gone and this member is still a primary, so it withdraws the request, and a later rule lets it keep its role.
      const text = `${actionName(request)}: the request is withdrawn, because its candidate ${candidate} is not in the DCS`
      return { verdict: 'undecided', withdrawsRequest: true, notes: [warning(text)] }
    },
  },
  {
    name: 'a server that is still starting does not lead',
    prevents: 'The lock is taken for a server that may never come up.',
    judge: ({ server }) =>
      server.kind === 'starting' ? waitWithoutEnd('own position', 'PostgreSQL is still starting') : null,
  },
  {
    name: 'in pause a primary with data of another cluster does not lead',
    prevents: 'A server that was put in place by hand takes the lock of a cluster that it does not belong to.',
    judge({ server, settings, view: { initialize } }) {
      if (server.kind !== 'primary' || !settings.paused) return null
      if (!isSystemIdentifier(initialize) || initialize === server.systemIdentifier) return null
      return standBack('its data belong to another cluster')
    },
  },
  {
    name: 'a primary on an older timeline than the cluster does not lead',
    // Example: old leader A is on timeline 1. B was promoted to timeline 2 and is lost, and A lacks the commits that B acknowledged.
    prevents: 'A former leader that comes back takes the lock over the commits of its successor.',
    judge({ server, settings, view }) {
      // In a pause the rule does not apply, because the DBA decides which server is the primary.
      if (server.kind !== 'primary' || settings.paused || server.timeline === null) return null
      const known = clusterTimeline(view.history)
      return server.timeline < known ? behindTimeline(server.timeline, known, warning) : null
    },
  },
  {
    name: 'a primary keeps its role',
    prevents: 'A healthy primary is stopped because its key has vanished from the DCS.',
    judge: ({ server }) => (server.kind === 'primary' ? { verdict: 'lead' } : null),
  },
  {
    name: 'a member with the tag nofailover does not lead',
    prevents: 'A member that is kept for reports or backups becomes the primary.',
    judge: ({ tags }) => (isNofailover(tags) ? standBack('its tag nofailover forbids it') : null),
  },
  {
    name: 'in pause no standby takes over',
    prevents: 'A cluster that an operator has paused fails over by itself.',
    judge: (facts) => (facts.settings.paused && !mustProveCommits(facts) ? standBack('the cluster is paused') : null),
  },
]

/**
 * A switchover accepts no loss of synchronously acknowledged commits. So unless the old leader has shut down cleanly,
 * its candidate enters the race even in a pause.
 */
function mustProveCommits(facts: OwnFacts): boolean {
  const { request, name, server, view } = facts
  const isCandidate = server.kind === 'standby' && request?.candidate === name && request.leader !== null
  return isCandidate && isSyncActive(facts) && view.status.shutdownLsn === undefined
}
