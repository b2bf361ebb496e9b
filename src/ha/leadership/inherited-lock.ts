/**
 * The DCS can say that this member has the lock although this agent did not win it: the agent was restarted, or the DCS was restored from an old
 * copy. No election has then shown that there is no other primary, so the agent checks that before it promotes its server, or starts a crashed
 * primary in place. If a rule objects (`standBack`), the member gives the lock up.
 */
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { recordMemberTimelines } from '../view-loading.ts'
import type { Cycle } from '../world.ts'
import { primaryAmong } from './facts/facts.ts'
import { otherAddresses } from './facts/known-members.ts'
import { askMembers } from './gathering/ask-members.ts'
import { ownPosition, type PositionSources } from './gathering/own-position.ts'
import { memberAhead, type OutdatedDcsFacts, whyDcsIsOutdated } from './rules/outdated-dcs.ts'
import { synchronousStandby } from './rules/race-rules.ts'
import { decide, type Rule, standBack, warning } from './rules/rule.ts'
import type { SuccessorSearch } from './succession/successors.ts'

type Scope = SuccessorSearch & Pick<Cycle, 'memory' | 'identity'>

interface InheritedLockFacts extends OutdatedDcsFacts {
  /** `null`: the timeline is not known, or it does not matter because this is a standby cluster. */
  readonly timeline: Timeline | null
}

/** Signs that another member has been the leader since the DCS recorded this member's lock. */
const LATER_LEADER_RULES: readonly Rule<InheritedLockFacts>[] = [
  {
    name: 'an inherited lock is given back where another member is a primary',
    prevents: 'An old copy of the DCS makes a second primary.',
    judge({ answers }) {
      const alive = primaryAmong(answers)?.name
      return alive ? standBack(`${alive} is still a primary`, warning(`Primary (${alive}) is still alive`)) : null
    },
  },
  {
    name: 'an inherited lock is given back where another member is on a newer timeline',
    // Example: the DCS and member A are restored to a moment when A was the leader. B was promoted after that moment, and now runs as a standby
    // on the newer timeline.
    prevents: 'The commits of the primary that came after are lost.',
    judge({ answers, timeline }) {
      const newer = answers.find(
        (peer) => peer.kind === 'reachable' && peer.timeline !== null && timeline !== null && peer.timeline > timeline,
      )
      return newer ? standBack(`${newer.name} is on a newer timeline, another member has been a primary since`) : null
    },
  },
  {
    name: 'an inherited lock is given back where the DCS is older than the data',
    prevents: 'A leader key from a snapshot promotes a member while the one with the last commits is down.',
    judge(facts) {
      const evidence = whyDcsIsOutdated(facts)
      return evidence === null ? null : standBack(`the DCS is older than the data (${evidence})`)
    },
  },
]

/** A promotion needs more: in a synchronous mode the `sync` key must name this member, and no other member may have more WAL. */
const INHERITED_LOCK_RULES: readonly Rule<InheritedLockFacts>[] = [
  synchronousStandby,
  ...LATER_LEADER_RULES,
  {
    name: 'an inherited lock is given back where the end of the own WAL is not proven',
    prevents: 'A member is promoted although it cannot be compared with the others.',
    judge: ({ position }) => (position === null ? standBack('the end of its WAL is not proven') : null),
  },
  {
    name: 'an inherited lock is given back where another member has more WAL',
    prevents:
      'A leader key from a snapshot promotes a member that lacks commits, and the member that has them is rewound.',
    judge(facts) {
      const ahead = memberAhead(facts)
      return ahead && standBack(ahead.because)
    },
  },
]

/**
 * Asks the other members whether one of them has led since, or has more WAL.
 * @returns why this member must not be promoted, or `null` if it may
 */
export async function whyNotPromoteOnInheritedLock(
  c: SuccessorSearch & PositionSources & Pick<Cycle, 'identity'>,
): Promise<string | null> {
  const position = await ownPosition(c)
  const timeline = c.settings.standbyCluster ? null : await c.sql.identifyTimeline(c.signal)
  return askAndJudge(c, INHERITED_LOCK_RULES, { position, timeline })
}

/**
 * Makes the check of `whyNotPromoteOnInheritedLock` before a crashed primary is started in place, which opens it for writes without a
 * promotion.
 * @param timeline the timeline of its last checkpoint
 */
export function whyNotStartOnInheritedLock(c: Scope, timeline: Timeline | null): Promise<string | null> {
  return askAndJudge(c, LATER_LEADER_RULES, { position: null, timeline })
}

async function askAndJudge(
  c: Scope,
  rules: readonly Rule<InheritedLockFacts>[],
  own: Pick<InheritedLockFacts, 'position' | 'timeline'>,
): Promise<string | null> {
  const { view, settings, memory, name, log } = c
  const { lastLeaderView } = memory.store
  const others = otherAddresses({ view, settings, name, lastLeaderView })
  // If this is a cloned member, the lock under its name may belong to the original. So the last leader is asked too if it had this name and another
  // address.
  const { leader: last } = view.status
  const namesake = last?.name === name && last.apiUrl !== c.identity().apiUrl ? [{ name, apiUrl: last.apiUrl }] : []
  const answers = await askMembers(c, [...others, ...namesake])
  recordMemberTimelines(memory, answers)
  const { trust } = memory.store
  const { objection, notes } = decide(rules, { view, settings, name, trust, answers, ...own })
  for (const { level, text } of notes) log[level](text)
  return objection && objection.because
}
