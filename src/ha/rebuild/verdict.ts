/**
 * A standby whose next WAL segment was removed can never catch up, and needs a new copy (a rebuild). That gives up its data, which may hold the only
 * copy of some commits, slots or pages. These pure rules decide whether the agent may do so unasked, and tell `status` why not.
 */
import type { RebuildRefusal } from '../../cluster/problems/reported/following.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import type { ClusterSettings } from '../../cluster/settings/settings.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { type Instant, later } from '../../cluster/time.ts'
import type { RemovedWal } from '../../cluster/wal/missing-wal.ts'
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

/** Only `replaceable` data are proven to hold nothing that the leader lacks, so in the other two cases a rebuild keeps the old data. */
function isRebuildable(data: ReplacementProof): data is 'replaceable' | 'inconsistent' | 'superseded' {
  return data === 'replaceable' || data === 'inconsistent' || data === 'superseded'
}

export type Refusal = RebuildRefusal['kind']

export type RebuildVerdict = {
  readonly problem: Observed<'cannot_reach_leader'>
} /** `claim`: the member may rebuild once the DCS shows that it is its turn. */ & (
  | { readonly kind: 'rebuild' | 'claim' }
  | { readonly kind: 'refused'; readonly refusal: Refusal }
)

/**
 * Whether a standby that lacks WAL gives its data up to be reinitialized. The risks to the data come first: the refusals from `off` on advise or
 * announce a rebuild, and `status` must not do that while such a risk exists.
 */
export function judgeRebuild(facts: RebuildFacts): RebuildVerdict {
  const { wal, settings, data, slotLossText, damagedMember, backoff, turn } = facts
  const refuse = (refusal: RebuildRefusal): RebuildVerdict => ({
    kind: 'refused',
    refusal: refusal.kind,
    problem: { case: 'not_rebuilt', error: wal.said, refusal },
  })
  if (wal.whyArchiveMayHaveIt) return refuse({ kind: 'archive may have it', error: wal.whyArchiveMayHaveIt })
  if (settings.standbyCluster) return refuse({ kind: 'standby cluster' })
  if (!isRebuildable(data)) return refuse({ kind: 'no proof', risk: data })
  if (facts.hadOtherCause) return refuse({ kind: 'other cause' })
  if (wal.isDelayed) return refuse({ kind: 'delayed' })
  if (slotLossText) return refuse({ kind: 'last slots', loss: slotLossText })
  if (damagedMember) return refuse({ kind: 'checksum failures', member: damagedMember })
  if (!settings.rebuildsReplicas) return refuse({ kind: 'off', data })
  if (settings.paused) return refuse({ kind: 'paused' })
  if (data !== 'replaceable' && backoff?.hasKeptData) return refuse({ kind: 'kept before' })
  if (backoff !== null && facts.now < backoff.until) {
    const { attempts, reason, pauseMs } = backoff
    return refuse({ kind: 'backoff', attempts, error: inOneLine(reason, REASON_MAX), pauseMs })
  }
  if (turn.kind === 'wait') return refuse({ kind: 'not its turn', member: turn.member })
  return { kind: turn.kind === 'go' ? 'rebuild' : 'claim', problem: { case: 'rebuilding', error: wal.said, data } }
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
