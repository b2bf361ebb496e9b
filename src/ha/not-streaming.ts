import type { ClusterSettings } from '../cluster/settings.ts'
import { isNostream } from '../cluster/tags.ts'
import { elapsedMs, type Instant } from '../cluster/time.ts'
import { leaderMember } from '../cluster/view.ts'
import type { Observation } from '../ports/postgres-sql.ts'
import { streamedTimeline } from './local-server.ts'
import { adviceOn } from './recovery/data-verdict.ts'
import type { Ha } from './world.ts'

/** PostgreSQL tries every 5 s; after a failover a standby needs some attempts. */
const LOOPS = 3
const LEAST_MS = 20_000

/** How long a standby may be without WAL before that is a problem. */
export function patienceMs({ loopWaitMs }: Pick<ClusterSettings, 'loopWaitMs'>): number {
  return Math.max(LOOPS * loopWaitMs, LEAST_MS)
}

export function tellNotStreaming({ problems, log }: Pick<Ha, 'problems' | 'log'>, text: string | null): void {
  if (problems.report('cannot_reach_leader', text)) log.error(`This member gets no WAL: ${text}`)
}

/**
 * Tells of a standby that gets no WAL although there is a running leader: a wrong password, a missing line in pg_hba.conf or WAL
 * that is gone look alike from here. Once rebuild/ has found out which, its text stands. One with an archive may follow by that.
 * @returns since when no WAL comes; `null`: it does, or need not
 */
export function reportNotStreaming(
  {
    memory,
    clock,
    log,
    problems,
    name,
    identity,
  }: Pick<Ha, 'name' | 'memory' | 'clock' | 'identity' | 'log' | 'problems'>,
  seen: Observation,
): Instant | null {
  const { store, settings, report } = memory
  const leader = store.view && leaderMember(store.view)
  const isExpected =
    seen.inRecovery &&
    !seen.hasRestoreCommand &&
    // PostgreSQL asks for WAL only when it has replayed what it has. A new copy would destroy the delayed data.
    !seen.replayDelayed &&
    !seen.replayPaused &&
    leader?.data.state === 'running' &&
    leader.name !== name &&
    !isNostream(identity().tags)
  if (!isExpected || streamedTimeline(seen) !== null) {
    tellNotStreaming({ problems, log }, memory.rebuild.text)
    return null
  }
  const since = report.withoutStreamSince ?? clock.now()
  if (elapsedMs(since, clock.now()) < patienceMs(settings)) return since
  const advice = adviceOn(
    memory.divergence.judged?.verdict,
    'For WAL that is gone a new copy helps: matriarchctl reinit',
  )
  const text = `it does not stream although ${leader.name} runs. Its PostgreSQL's log says why: a refused login is fixed in the files. ${advice}`
  tellNotStreaming({ problems, log }, memory.rebuild.text ?? text)
  return since
}
