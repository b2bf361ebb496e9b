/**
 * A standby whose next WAL segment was removed can never catch up, and needs a new copy (a rebuild). That gives up its data, which may hold the only
 * copy of some commits, slots or pages. These pure rules decide whether the agent may do so unasked, and tell `status` why not.
 */
import { type Wording } from '../../cluster/problems/wording.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { type Instant, later } from '../../cluster/time.ts'
import type { RemovedWal } from '../../cluster/wal/missing-wal.ts'
import { adviceOn, realDataWarning } from '../data/data-verdict.ts'
import type { RebuildTurn } from '../data/rebuild-turn.ts'
import type { Backoff, ReplacementProof } from '../state/rebuild.ts'

/** A standby whose next WAL segment its sources have removed. */
export interface RebuildFacts {
  /** The result of the search for the missing segment. `said` is the error text of the server that was asked for it. */
  readonly wal: RemovedWal
  /** The standby was already stuck at this position while its source still had the WAL, so the real cause may be a diverged history. */
  readonly hadOtherCause: boolean
  /** What the comparison with the leader says about giving up the local data. */
  readonly data: ReplacementProof
  readonly settings: Pick<ClusterSettings, 'rebuildsReplicas' | 'paused' | 'standbyCluster'>
  /** Which logical slots a rebuild would lose, in words; `null`: none. */
  readonly slotLossText: string | null
  /** Another member that has read pages with a wrong checksum. */
  readonly damagedMember: string | null
  /** The pause after earlier rebuilds that did not make this standby stream; `null`: there were none. */
  readonly backoff: Backoff | null
  readonly now: Instant
  /** Whether this member may go next, because members rebuild one at a time. */
  readonly turn: RebuildTurn
}

const REASON_MAX = 100

/**
 * The data that a rebuild may replace, with what `status` says if `rebuild_replicas` is on, and if it is off. Only `replaceable` data are proven to
 * hold nothing that the leader lacks, so in the other two cases the old data are kept.
 */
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

function isRebuildable(data: ReplacementProof): data is keyof typeof REBUILDABLE {
  return data in REBUILDABLE
}

/**
 * For data that no rebuild may replace, `adviceOn` warns that they may be the real data, and says to copy them first. Its second argument is the
 * advice for `replaceable` data. This file never calls it for those, and so passes ''.
 */
function rebuildAdvice(data: ReplacementProof, setting: 'on' | 'off'): string {
  return isRebuildable(data) ? REBUILDABLE[data][setting] : adviceOn(data, '')
}

/**
 * The reasons why a standby whose WAL is gone is not rebuilt. The first one that applies counts, so the risks to the data come first. The reasons
 * from `off` on advise or announce a new copy, and `status` must not do that while such a risk exists.
 */
const REFUSALS = {
  'archive may have it': ({ wal }) =>
    wal.whyArchiveMayHaveIt && `the archive may have it: ${wal.whyArchiveMayHaveIt}. Repair the access to it`,
  'standby cluster': ({ settings }) =>
    settings.standbyCluster && 'a standby cluster rebuilds no member by itself. See docs/data-safety.md',
  'no proof': ({ data }) => !isRebuildable(data) && `it ${realDataWarning(data)}`,
  'other cause': ({ hadOtherCause }) =>
    hadOtherCause && `it did not stream while that WAL was still there. ${adviceOn('unproven', '')}`,
  delayed: ({ wal }) => wal.isDelayed && 'it is a delayed replica, and a rebuild would end its view of the past',
  'last slots': ({ slotLossText }) => slotLossText,
  'checksum failures': ({ damagedMember }) =>
    damagedMember && `${damagedMember} has checksum failures, so this member may have the only intact pages`,
  off: ({ settings, data }) => !settings.rebuildsReplicas && `rebuild_replicas is off. ${rebuildAdvice(data, 'off')}`,
  paused: ({ settings }) => settings.paused && 'the cluster is paused',
  'kept before': ({ backoff, data }) =>
    data !== 'replaceable' &&
    backoff?.hasKeptData === true &&
    'its last copy has not streamed either, and more kept data would fill the disk. See docs/data-safety.md',
  backoff: ({ backoff, now }) =>
    backoff !== null &&
    now < backoff.until &&
    `rebuild ${backoff.attempts} changed nothing (${inOneLine(backoff.reason, REASON_MAX)}), so the next waits ${backoff.pauseMs / 60_000} min`,
  'not its turn': ({ turn }) => turn.kind === 'wait' && `${turn.member} is rebuilt first`,
} satisfies Readonly<Record<string, (facts: RebuildFacts) => string | false | null>>

export type Refusal = keyof typeof REFUSALS

export type RebuildVerdict =
  /** `claim`: the member may rebuild once the DCS shows that it is its turn. */
  | { readonly kind: 'rebuild' | 'claim'; readonly wording: Wording }
  | { readonly kind: 'refused'; readonly refusal: Refusal; readonly wording: Wording }

/** Whether a standby that lacks WAL gives its data up for a new copy. The text is for `status`. */
export function judgeRebuild(facts: RebuildFacts): RebuildVerdict {
  const headline = `it lacks WAL (${facts.wal.said})`
  for (const refusal of Object.keys(REFUSALS) as readonly Refusal[]) {
    const because = REFUSALS[refusal](facts)
    if (because) return { kind: 'refused', refusal, wording: { headline, advice: `Not rebuilt: ${because}` } }
  }
  const wording = { headline, advice: rebuildAdvice(facts.data, 'on') }
  return { kind: facts.turn.kind === 'go' ? 'rebuild' : 'claim', wording }
}

/** The pause between rebuilds that change nothing grows from 10 minutes to a day. A restart of the agent resets it. */
const FIRST_PAUSE_MS = 600_000
const PAUSE_MAX_MS = 86_400_000

/**
 * Returns the backoff after one more rebuild. Each rebuild reads all data of its source. Until the replica streams, each one doubles the pause before
 * the next. After a rebuild that kept the old data, no second one of that kind follows until it streams, because kept data would fill the disk.
 */
export function backoffAfterRebuild(before: Backoff | null, reason: string, keptData: boolean, now: Instant): Backoff {
  const pauseMs = before ? Math.min(2 * before.pauseMs, PAUSE_MAX_MS) : FIRST_PAUSE_MS
  const hasKeptData = keptData || before?.hasKeptData === true
  return { attempts: (before?.attempts ?? 0) + 1, hasKeptData, reason, pauseMs, until: later(now, pauseMs) }
}
