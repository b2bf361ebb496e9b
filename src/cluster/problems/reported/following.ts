/* What a member reports if it cannot follow the leader: it gets no WAL, cannot be rewound, or cannot be copied. */

import * as v from 'valibot'
import { commandLine } from '../../text/command-line.ts'
import { type Output, tagged } from '../../text/schema.ts'
import { type Circumstances, keyOf, line, type Proposal, quote, reportedInCases, when } from '../kind.ts'
import { startRemedy, streamRemedy } from '../known-errors.ts'
import { propose } from '../remedies.ts'
import type { Wording } from '../wording.ts'

const NO_STREAM = 'it does not stream'

/** Why a member's data may hold commits that the leader lacks. */
const RISKS = {
  'other-system': "the leader's system identifier differs",
  'unreadable-wal': 'its WAL is unreadable',
  'more-wal': 'it has more WAL than the leader',
  'other-wal': "its WAL differs from the leader's",
  unproven: 'nothing proves that the leader has its commits',
}

type Risk = keyof typeof RISKS
const risk = v.nullable(keyOf(RISKS))

function realDataWarning(of: Risk): string {
  return `may hold the real data: ${RISKS[of]}. Copy its data directory, then see docs/data-safety.md`
}

function riskAdvice(facts: { readonly risk: Risk | null }): Pick<Wording, 'advice'> {
  return facts.risk ? { advice: `It ${realDataWarning(facts.risk)}` } : {}
}

/** `reinit` is refused on a leader and in a cluster without one, which have no `hasCopySource`. */
const UNREPAIRED = { error: quote, risk, hasCopySource: v.boolean() }

/** Reinitializing gives up the data, so it is advised only without a `risk`. */
function unrepaired(headline: string, facts: Output<v.ObjectSchema<typeof UNREPAIRED, undefined>>): Wording {
  const advice = facts.hasCopySource
    ? 'Reinitialize it: matriarchctl reinit'
    : 'No leader to copy from: see docs/backups.md'
  return { headline, detail: facts.error, advice, ...riskAdvice(facts) }
}

/** The data that a rebuild may replace, with the advice if `rebuild_replicas` is on, and if it is off. */
const REBUILDABLE = {
  replaceable: {
    on: 'The leader has all its commits, and it is being rebuilt',
    off: 'The leader has all its commits, so reinitialize it: matriarchctl reinit',
  },
  inconsistent: {
    on: 'It cannot start without that WAL, so it is being rebuilt, and its old data are kept',
    off: 'It cannot start without that WAL. Copy its data directory, then run matriarchctl reinit',
  },
  superseded: {
    on: 'It is on an earlier timeline than the leader, so it is being rebuilt, and its old data are kept',
    off: 'It is behind, on an earlier timeline. Copy its data directory, then run matriarchctl reinit',
  },
} as const

const rebuildRefusal = tagged('kind', {
  'archive may have it': { error: quote },
  'standby cluster': {},
  'no proof': { risk: keyOf(RISKS) },
  'other cause': {},
  delayed: {},
  'last slots': { loss: quote },
  'checksum failures': { member: line },
  off: { data: keyOf(REBUILDABLE) },
  paused: {},
  'kept before': {},
  backoff: { attempts: v.number(), error: line, pauseMs: v.number() },
  'not its turn': { member: line },
})
export type RebuildRefusal = Output<typeof rebuildRefusal>

function refusalText(refusal: RebuildRefusal): string {
  switch (refusal.kind) {
    case 'archive may have it':
      return `the archive may have it: ${refusal.error}. Repair the access to it`
    case 'standby cluster':
      return 'a standby cluster rebuilds no member by itself. See docs/data-safety.md'
    case 'no proof':
      return `it ${realDataWarning(refusal.risk)}`
    case 'other cause':
      return `it did not stream while that WAL was still there. It ${realDataWarning('unproven')}`
    case 'delayed':
      return 'it is a delayed replica, and a rebuild would end its view of the past'
    case 'last slots':
      return refusal.loss
    case 'checksum failures':
      return `${refusal.member} has checksum failures, so this member may have the only intact pages`
    case 'off':
      return `rebuild_replicas is off. ${REBUILDABLE[refusal.data].off}`
    case 'paused':
      return 'the cluster is paused'
    case 'kept before':
      return 'its last copy has not streamed either, and more kept data would fill the disk. See docs/data-safety.md'
    case 'backoff':
      return `rebuild ${refusal.attempts} changed nothing (${refusal.error}), so the next waits ${refusal.pauseMs / 60_000} min`
    case 'not its turn':
      return `${refusal.member} is rebuilt first`
  }
}

/** An agent advises reinitializing after it has compared its data with the leader's. That is unsafe once that leader is gone. */
function reinitialize(around: Circumstances, text: string, more: Partial<Proposal> = {}): Proposal {
  if (!around.hasSourceForCopy) return propose('wait', 'Keep its data until another member is known to lead.')
  return propose('reinit', text, {
    command: commandLine`matriarchctl reinit ${around.scope} ${around.member ?? ''}`,
    ...more,
  })
}

export const FOLLOWING = {
  cannot_reach_leader: reportedInCases(
    {
      logged: when({ error: quote, risk }, (facts) => ({
        headline: NO_STREAM,
        detail: facts.error,
        ...riskAdvice(facts),
      })),
      diverged: when({ error: quote }, ({ error }) => ({
        headline: `${NO_STREAM}, because it has diverged and cannot be rewound`,
        detail: error,
      })),
      search_failed: when({ error: quote, risk }, (facts) => ({
        headline: `${NO_STREAM}, and nothing shows that WAL is missing`,
        detail: facts.error,
        ...riskAdvice(facts),
      })),
      offered: when({ by: line, logError: v.nullable(quote), risk }, (facts) => ({
        headline: `${NO_STREAM} although ${facts.by} has the WAL that it needs`,
        joint: ', ',
        detail:
          facts.logError === null
            ? 'and its agent recognizes no cause in the log'
            : `and its agent cannot read the log (${facts.logError})`,
        ...riskAdvice(facts),
      })),
      rebuilding: when({ error: quote, data: keyOf(REBUILDABLE) }, ({ error, data }) => ({
        headline: `it lacks WAL (${error})`,
        advice: REBUILDABLE[data].on,
      })),
      not_rebuilt: when({ error: quote, refusal: rebuildRefusal }, ({ error, refusal }) => ({
        headline: `it lacks WAL (${error})`,
        advice: `Not rebuilt: ${refusalText(refusal)}`,
      })),
    },
    {
      meaning: 'The replica receives no WAL.',
      remedy:
        'Repair what the error names. Only if the WAL was removed, and no archive has it, [reinitialize](#before-you-reinitialize) the replica.',
      reasons: ['wal_not_known_missing', 'new_copy_helps', 'earlier_timeline', 'cause_in_log'],
      causes: { own: ['disk_full', 'disk_stalled', 'cannot_rewind'], any: ['logins_wait'] },
      overrulesAdvice: ({ reasons }, { hasSourceForCopy }) =>
        !hasSourceForCopy && (reasons.includes('earlier_timeline') || reasons.includes('new_copy_helps')),
      remedies({ text, reasons, advice, usual }, around) {
        // Its position suggests that it has not diverged, but nothing can prove that any more.
        if (reasons.includes('earlier_timeline'))
          return [reinitialize(around, 'Copy its data directory if you want to keep it. Then reinitialize it.')]
        if (reasons.includes('new_copy_helps')) return [reinitialize(around, 'Reinitialize it.')]
        const quotesError = reasons.includes('wal_not_known_missing') || (reasons.includes('cause_in_log') && !advice)
        return [quotesError ? streamRemedy(text, around) : usual]
      },
    },
  ),
  cannot_rewind: reportedInCases(
    {
      paused: when({}, () => ({
        headline: "its data are not in the leader's history",
        advice: 'The agent rewinds or replaces them when the pause ends',
      })),
      disk_error: when({ diskError: line, error: quote }, ({ diskError, error }) => ({
        headline: `a disk error (${diskError}) keeps it from rejoining`,
        detail: error,
        advice: 'Check the disk and the kernel log',
      })),
      cannot_follow: when(UNREPAIRED, (facts) => unrepaired('it cannot follow the leader', facts)),
      diverged: when(
        { ...UNREPAIRED, end: v.nullable(v.object({ timeline: v.number(), lsn: line })) },
        ({ end, ...facts }) =>
          unrepaired(
            `its data${end ? ` (timeline ${end.timeline}, ${end.lsn})` : ''} are not in the leader's history, and were not repaired`,
            facts,
          ),
      ),
      cannot_start: when(UNREPAIRED, (facts) => unrepaired('PostgreSQL does not start, and cannot be rewound', facts)),
    },
    {
      meaning: 'The member cannot follow the leader, or be rewound.',
      remedy:
        'Remove the obstacle. It may hold [commits that the leader lacks](data-safety.md#commits-lost-in-a-failover), so copy its data directory before you [reinitialize](#before-you-reinitialize) it.',
      reasons: ['new_copy_helps'],
      overrulesAdvice: ({ reasons }, { hasSourceForCopy }) => reasons.includes('new_copy_helps') && !hasSourceForCopy,
      remedies({ reasons, usual }, around) {
        if (!reasons.includes('new_copy_helps')) return [usual]
        const text = 'Copy its data directory if you need its last commits. Then reinitialize it.'
        return [reinitialize(around, text, { loses: around.divergedLoss })]
      },
    },
  ),
  cannot_copy: reportedInCases(
    {
      failed: when({ error: quote, oldData: v.nullable(line) }, ({ error, oldData }) => ({
        headline: `no copy of the cluster's data could be made${oldData === null ? '' : ` (its old data are in ${oldData})`}`,
        detail: error,
      })),
      refused: when({ because: quote }, ({ because }) => ({
        headline: 'it was not reinitialized, and its data are unchanged',
        detail: because,
      })),
      not_set_aside: when({ error: quote }, ({ error }) => ({
        headline: 'no copy is made',
        detail: `the old data cannot be set aside: ${error}`,
      })),
      not_removed: when({ path: line, error: quote }, ({ path, error }) => ({
        headline: `${path} can be neither deleted nor moved aside`,
        detail: error,
      })),
    },
    {
      meaning: 'A replica cannot be created.',
      remedy: "Correct what the error names. The agent's log has the rest, and the agent retries.",
      reasons: ['old_data_immovable'],
      remedies: ({ text, reasons, usual }, around) => [
        reasons.includes('old_data_immovable')
          ? propose(
              'repair',
              'The old data are in the way. Let the agent write to the data directory and its parent, or stop it and move the data to a safe place. It then makes the copy.',
            )
          : (startRemedy(text, around) ?? usual),
      ],
    },
  ),
}
