/** Checks a change of the dynamic configuration before `edit-config` stores it, because every member would get a wrong value at once. */

import { agentKind } from '../../cluster/agent-kind.ts'
import type { Member } from '../../cluster/keys/member.ts'
import { isKeptOpen, parsePartnerSite } from '../../cluster/partner-site.ts'
import { adjustedTiming, MINIMUM_GUARDED_TIMING, MINIMUM_TIMING, TIMING_KEYS } from '../../cluster/settings/settings.ts'
import { errorText } from '../../cluster/text/error-text.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { readDynamic } from '../../config/dynamic.ts'
import type { Finding } from '../../config/sections/section.ts'
import { similarName } from '../../config/validation/similar-name.ts'
import type { Log } from '../../ports/log.ts'
import { knownParameters } from '../../postgres/core/parameter-rules.ts'
import type { Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { resultWithin } from '../poll.ts'
import type { Session } from '../session.ts'
import { leaderServer } from '../upgrade/leader-server.ts'

export interface ServerParameter {
  readonly name: string
  readonly isReadOnly: boolean
}

/**
 * Finds only the faults that the change introduces, so that an older fault does not block it.
 * @param askServer asks the cluster's PostgreSQL which of these parameter names it knows
 */
export async function newFindings(
  before: JsonObject,
  after: JsonObject,
  askServer: (names: readonly string[]) => Promise<readonly ServerParameter[]>,
): Promise<readonly Finding[]> {
  const old = new Set(findings(before).map(findingText))
  const earlier = unlistedParameters(before)
  const added = unlistedParameters(after).filter((name) => !earlier.includes(name))
  const existing = await askServer(added)
  return [
    ...findings(after).filter((one) => !old.has(findingText(one))),
    ...added.filter((name) => !existing.some((one) => one.name === name)).map(noSuchParameter),
    ...existing.filter(({ isReadOnly }) => isReadOnly).map(readOnlyFinding),
    ...partnerGuardWarnings(before, after),
  ]
}

/**
 * Warns about a change that turns off the split-brain protection of `partner_site`, by which this site stops taking writes once its partner was
 * promoted.
 */
function partnerGuardWarnings(before: JsonObject, after: JsonObject): readonly Finding[] {
  const cost =
    'this site takes writes even if its partner site was promoted. That is split-brain, and the commits of one site are then lost. To keep those of the partner, run matriarchctl demote-cluster --rejoin instead'
  if (parsePartnerSite(before['partner_site']) && !parsePartnerSite(after['partner_site'])) {
    const message = `without it, ${cost}. To open this site and still watch the partner, set partner_site.keep_open=true`
    return [{ severity: 'warning', path: ['partner_site'], message }]
  }
  const isOpened = isKeptOpen(after) && !isKeptOpen(before)
  return isOpened ? [{ severity: 'warning', path: ['partner_site', 'keep_open'], message: `with it, ${cost}` }] : []
}

/**
 * The minimum `ttl`, `loop_wait` and `retry_timeout` differ between members. This checks against the lowest, those of a member with a lease guard.
 */
function findings(document: JsonObject): readonly Finding[] {
  return readDynamic(document, MINIMUM_GUARDED_TIMING).findings
}

/**
 * Returns the document's parameters that the built-in list does not know for any PostgreSQL version. Names with a dot belong to extensions, and are
 * left out.
 */
function unlistedParameters(document: JsonObject): readonly string[] {
  const section = document['postgresql']
  const parameters = isObject(section) ? section['parameters'] : undefined
  if (!isObject(parameters)) return []
  const known = knownParameters()
  return Object.keys(parameters).filter((name) => !name.includes('.') && !known.has(name.toLowerCase()))
}

/** A name that resembles a known parameter is taken for a typo, and is an error. Any other unknown name is only a warning. */
function noSuchParameter(name: string): Finding {
  const meant = similarName(name.toLowerCase(), knownParameters())
  const message = `PostgreSQL has no such parameter${meant === null ? '' : `; is ${meant} meant?`}`
  return { severity: meant === null ? 'warning' : 'error', path: ['postgresql', 'parameters', name], message }
}

function readOnlyFinding({ name }: ServerParameter): Finding {
  const message = 'this parameter is read-only, so members leave it out'
  return { severity: 'warning', path: ['postgresql', 'parameters', name], message }
}

/** @throws {CtlError} where members could not use a value of the changed configuration */
export function refuseUnusable(found: readonly Finding[]): void {
  const unusable = found.filter((one) => one.severity === 'error')
  if (unusable.length === 0) return
  const lines = unusable.map(findingText).join('\n  ')
  throw new CtlError(`Nothing was changed, members could not use this:\n  ${lines}\n(--force stores it all the same)`)
}

/** Logs each finding as a warning. Otherwise a misspelled key would have no effect, and the user would not know why. */
export function logFindings(log: Log, found: readonly Finding[]): void {
  for (const one of found) log.warning(findingText(one))
}

/**
 * Warns if members that Patroni runs would use higher timings than those configured. The lower values are safe only with a lease guard, which
 * Patroni lacks.
 */
export function warnOfPatroniTiming(log: Log, members: readonly Member[], document: JsonObject): void {
  const names = members.filter(({ data }) => agentKind(data) === 'patroni').map(({ name }) => name)
  if (names.length === 0) return
  const ours = adjustedTiming(document, MINIMUM_GUARDED_TIMING).timing
  const theirs = adjustedTiming(document, MINIMUM_TIMING).timing
  for (const [key, field] of Object.entries(TIMING_KEYS)) {
    if (ours[field] !== theirs[field])
      log.warning(`${key}: Patroni (${names.join(', ')}) uses ${theirs[field]}, not ${ours[field]}`)
  }
}

export function findingText({ path, message }: Finding): string {
  return path.length === 0 ? message : `${path.join('.')}: ${message}`
}

/** The wait is short, because the change may be the remedy for a leader that hangs. */
const ANSWER_MS = 5000

/**
 * Asks the leader's PostgreSQL which parameters it has, because minor releases and custom builds add some that no built-in list can know.
 * @returns those of `names` that the server has; none, with a warning, if it cannot be asked
 */
export async function parametersOfLeader(
  session: Session,
  cluster: string,
  group: Group,
  names: readonly string[],
): Promise<readonly ServerParameter[]> {
  // Every parameter name matches this pattern, and such names need no escaping in SQL.
  const possible = names.filter((name) => /^\w+$/.test(name))
  if (possible.length === 0) return []
  try {
    return await ask(session, cluster, group, possible)
  } catch (error) {
    session.log.warning(`The leader could not be asked whether it has ${possible.join(', ')}: ${errorText(error)}`)
    return []
  }
}

async function ask(
  session: Session,
  cluster: string,
  group: Group,
  names: readonly string[],
): Promise<ServerParameter[]> {
  // `current_setting` decides whether a parameter exists, because pg_settings hides some parameters.
  const sql = `SELECT n, (SELECT context FROM pg_catalog.pg_settings WHERE pg_catalog.lower(name) = pg_catalog.lower(n))
    FROM pg_catalog.unnest(ARRAY['${names.join("', '")}']) n WHERE pg_catalog.current_setting(n, true) IS NOT NULL`
  const server = leaderServer(session, cluster, group)
  const rows = await resultWithin(session, ANSWER_MS, () => server.rows('postgres', sql)).finally(() => server.close())
  if (rows === null) throw new CtlError(`no answer within ${ANSWER_MS / 1000} s`)
  return rows.flatMap(([name, context]) => (name ? [{ name, isReadOnly: context === 'internal' }] : []))
}
