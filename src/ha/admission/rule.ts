/**
 * Visible means replicated. A server that becomes a primary shows every commit in its WAL, also those that were still waiting for
 * a standby. So it admits clients only when a commit at the end of that WAL would be acknowledged.
 */
import type { Lsn } from '../../cluster/lsn.ts'
import { type ClusterSettings, syncMode } from '../../cluster/settings.ts'
import { parseStandbyNames } from '../../cluster/standby-names.ts'
import { isNosync } from '../../cluster/tags.ts'
import type { ClusterView } from '../../cluster/view.ts'
import type { ObservationOutcome } from '../../ports/postgres-sql.ts'

export interface AdmissionFacts {
  readonly settings: ClusterSettings
  readonly look: ObservationOutcome
  readonly isBootstrapping: boolean
  readonly isPromoting: boolean
  /** Where the WAL ended when the server was first seen as a primary; `null`: it was not yet. */
  readonly endOfWal: Lsn | null
  readonly waitedMs: number
}

export interface Admission {
  readonly admits: boolean
  readonly because: string
}

/** SQLSTATE class of a refused login. */
const INVALID_AUTHORIZATION = '28'

export function judgeAdmission(facts: AdmissionFacts): Admission {
  const { settings, look, isBootstrapping, isPromoting, endOfWal, waitedMs } = facts
  const admit = (because: string): Admission => ({ admits: true, because })
  const wait = (because: string): Admission => ({ admits: false, because })
  if (isBootstrapping) return admit('the cluster is new')
  if (syncMode(settings) === 'off') return admit('synchronous mode is off')
  // Normally the sync key and the names give way after half of this time. They cannot without the DCS.
  if (!settings.synchronousModeStrict && waitedMs >= 2 * settings.retryTimeoutMs)
    return admit('the standbys did not confirm its WAL in time, and strict mode is off')
  if (look.kind === 'unreachable')
    return look.sqlState?.startsWith(INVALID_AUTHORIZATION)
      ? admit('the agent cannot log in to check the standbys')
      : wait(`the agent cannot query PostgreSQL: ${look.reason}`)
  const { inRecovery, synchronousStandbyNames, walSenders } = look.observation
  if (inRecovery || endOfWal === null)
    return isPromoting ? wait('its promotion has not ended') : admit('it is a standby')
  const needed = parseStandbyNames(synchronousStandbyNames)?.count ?? 0
  if (needed === 0) return admit('commits wait for no standby')
  const holders = walSenders.filter(
    ({ syncState, flushLsn }) => ['sync', 'quorum'].includes(syncState) && flushLsn !== null && flushLsn >= endOfWal,
  )
  const text = `${holders.length} of ${needed} synchronous standbys have its WAL`
  return holders.length >= needed ? admit(text) : wait(text)
}

/** Whether waiting can bring a standby. A member that still calls itself a running primary is the leader that was lost. */
export function expectsStandby(view: ClusterView, self: string): boolean {
  return view.members.some(
    ({ name, data }) => name !== self && !isNosync(data.tags) && !(data.role === 'primary' && data.state === 'running'),
  )
}
