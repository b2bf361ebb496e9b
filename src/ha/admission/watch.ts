import { roleClass } from '../../cluster/instance.ts'
import type { Lsn } from '../../cluster/lsn.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Ha } from '../world.ts'
import { waitedMs } from './hold.ts'
import { judgeAdmission } from './rule.ts'

type Scope = Required<Pick<Ha, 'gate'>> &
  Pick<Ha, 'memory' | 'clock' | 'postgres' | 'sql' | 'actions' | 'problems' | 'log' | 'wake'>

const LOOK_MS = 10
const LOOK_MAX_MS = 500
/** A shorter wait is part of every failover, and nobody has to act. */
const REPORT_MS = 2000

/**
 * Opens the gate whenever it is closed and the rule allows it. This runs beside the cycle, because clients must wait neither
 * for the DCS nor for `loop_wait`. @returns what ends the subscription
 */
export function watchAdmission(ha: Scope, signal: AbortSignal): () => void {
  let isWatching = false
  const watch = async (): Promise<void> => {
    if (isWatching) return
    isWatching = true
    while (ha.gate.closedAt !== null && !signal.aborted) {
      try {
        await awaitStandbys(ha, ha.gate.closedAt, signal)
      } catch (error) {
        ha.log.error('Unexpected exception', error)
        await ha.clock.sleep(LOOK_MAX_MS, signal)
      }
      ha.problems.report('clients_not_admitted', null)
    }
    isWatching = false
  }
  void watch()
  return ha.gate.onChange(() => void watch())
}

async function awaitStandbys(ha: Scope, closedAt: Instant, signal: AbortSignal): Promise<void> {
  const { gate, memory, clock, postgres, sql, actions, problems, log } = ha
  let endOfWal: Lsn | null = null
  let lastNews = '0 false false'
  while (gate.closedAt === closedAt && !signal.aborted) {
    const isBeingPromoted = actions.running?.kind === 'promote' && postgres.role !== 'primary'
    if (isBeingPromoted || postgres.state !== 'running') {
      problems.report('clients_not_admitted', null)
      await clock.sleep(postgres.isAlive() || actions.running ? LOOK_MS : LOOK_MAX_MS, signal)
      continue
    }
    const look = await sql.look(signal)
    const seen = look.kind === 'observed' ? look.observation : null
    if (seen?.inRecovery === false) endOfWal ??= seen.primaryLsn
    const { settings, bootstrap } = memory
    const ms = waitedMs(ha, closedAt)
    const facts = { settings, look, endOfWal, waitedMs: ms, isPromoting: roleClass(postgres.role) === 'primary' }
    const { admits, because } = judgeAdmission({ ...facts, isBootstrapping: bootstrap.active })
    const obstacle = admits ? await gate.open(closedAt, signal) : because
    if (obstacle === null) {
      if (gate.closedAt === null) log.info(`PostgreSQL admits clients after ${Math.round(ms)} ms: ${because}`)
      if (ms >= REPORT_MS) ha.wake()
      return
    }
    const text = `PostgreSQL refuses clients: ${obstacle}`
    if (ms >= REPORT_MS && problems.report('clients_not_admitted', text)) log.warning(text)
    // Only a cycle can name a standby that has begun to stream, give up on the standbys, or publish the problem.
    const streaming = seen?.walSenders.filter(
      (one) => one.state === 'streaming' && one.flushLsn !== null && !one.mayLackFork,
    )
    const news = `${streaming?.length ?? 0} ${ms >= settings.retryTimeoutMs} ${ms >= REPORT_MS}`
    if (news !== lastNews) ha.wake()
    lastNews = news
    await clock.sleep(admits ? LOOK_MAX_MS : Math.min(LOOK_MS + ms / 50, LOOK_MAX_MS), signal)
  }
}
