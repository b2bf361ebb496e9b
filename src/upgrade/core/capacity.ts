// The findings of `upgrade check` about the server's limits: slots, WAL senders, workers, replication origins and locks.
import { configuredLocks, MAX_LOCKS, needsMoreLocks } from '../../cluster/settings/lock-table.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { parseInteger } from '../../cluster/text/values.ts'
import type { Capacity, SourceFacts, TargetFacts } from './facts.ts'
import { blocker, count, type Finding, warning } from './finding.ts'

// Each database needs a slot and a WAL sender on the publisher, and a worker and a replication origin on the subscriber.

/** From 18 on, this parameter limits the replication origins. Before that, max_replication_slots did. */
export const MAX_ORIGINS_PARAMETER = 'max_active_replication_origins'
export const ORIGINS_FIRST_MAJOR = 18
const DEFAULT_ORIGINS = 10
/** The number of WAL senders that the base backup for the new cluster needs. */
const BASE_BACKUP_SENDERS = 2
/**
 * Replication origins beyond one for each subscription. The initial copy of a table that is added to a subscription later needs an origin of its own.
 */
const SPARE_ORIGINS = 4

/** Checks the replication limits of the old cluster. It needs room as a publisher and as a subscriber, because it subscribes after the cutover. */
export function capacityFindings(source: SourceFacts): readonly Finding[] {
  const wanted = source.databases.length
  const freeSlots = source.maxSlots - source.usedSlots
  const freeSenders = source.maxSenders - source.usedSenders
  const found: Finding[] = []
  if (freeSlots < wanted)
    found.push(
      blocker(
        null,
        `${count(freeSlots, 'replication slot is', 'replication slots are')} free, the upgrade needs ${wanted}`,
        [raiseAdvice('max_replication_slots', source.usedSlots + wanted)],
      ),
    )
  if (freeSenders < wanted + BASE_BACKUP_SENDERS)
    found.push(
      blocker(
        null,
        `${count(freeSenders, 'wal sender is', 'wal senders are')} free, the upgrade needs ${wanted + BASE_BACKUP_SENDERS}`,
        [raiseAdvice('max_wal_senders', source.usedSenders + wanted + BASE_BACKUP_SENDERS)],
      ),
    )
  return [...found, ...subscriberLimitFindings(source, wanted)]
}

/** Checks the limits of a server that is to subscribe. A subscription beyond them never starts, and only the server's log says so. */
export function subscriberLimitFindings(server: Capacity, databases: number): readonly Finding[] {
  const limits = [
    ['max_logical_replication_workers', server.maxWorkers, databases],
    // The launcher of the workers needs one more process.
    ['max_worker_processes', server.maxProcesses, databases + server.usedProcesses + 1],
    // `maxOrigins` is `null` before 18, which has no such parameter, and this check then passes.
    [MAX_ORIGINS_PARAMETER, server.maxOrigins ?? databases, databases],
  ] as const
  return limits
    .filter(([, current, needed]) => current < needed)
    .map(([name, current, needed]) =>
      blocker(null, `${name} is ${current}, the upgrade needs ${needed}`, [raiseAdvice(name, needed)]),
    )
}

/** Returns the value of `MAX_ORIGINS_PARAMETER` for a server with this many subscriptions. */
export function originsFor(subscriptions: number): number {
  return Math.max(DEFAULT_ORIGINS, subscriptions + SPARE_ORIGINS)
}

/** pg_upgrade migrates the replication origins, and a server with more of them than its limit does not start. */
export function inPlaceOriginFindings(
  source: SourceFacts,
  target: TargetFacts,
  parameters: JsonObject,
): readonly Finding[] {
  // Only an upgrade from before 18 to 18 or later is concerned, because the new parameter then takes over with its own default.
  if (source.maxOrigins !== null || target.major < ORIGINS_FIRST_MAJOR) return []
  const needed = source.databases.reduce((sum, { subscriptions }) => sum + subscriptions.count, 0)
  const newLimit = parseInteger(parameters[MAX_ORIGINS_PARAMETER]) ?? DEFAULT_ORIGINS
  if (newLimit >= needed) return []
  return [
    blocker(
      null,
      `${MAX_ORIGINS_PARAMETER} would be ${newLimit} on PostgreSQL ${target.major}, and the cluster has ${needed} subscriptions`,
      [
        `Set postgresql.parameters.${MAX_ORIGINS_PARAMETER} to ${originsFor(needed)}. The agents apply it only to the new version`,
      ],
    ),
  ]
}

/**
 * Warns if the user has set `max_locks_per_transaction` and the new version holds fewer locks with that value. PostgreSQL 19 needs about twice
 * the value. The agents double the default, but not a value that the user has set, because the user may have doubled it already.
 */
export function inPlaceLockFindings(
  source: SourceFacts,
  target: TargetFacts,
  parameters: JsonObject,
): readonly Finding[] {
  const locks = configuredLocks(parameters)
  if (!locks || !needsMoreLocks(Math.floor(source.version / 10_000), target.major)) return []
  return [
    warning(
      null,
      `${MAX_LOCKS} is ${locks.value}, and with that value PostgreSQL ${target.major} holds about half as many locks`,
      [
        `Unless you have doubled it already, run this just before the upgrade, whose restart applies it: matriarchctl edit-config -p ${locks.name}=${2 * locks.value}`,
      ],
    ),
  ]
}

function raiseAdvice(name: string, value: number): string {
  return `Set ${name} to ${value} or more, then restart the members`
}
