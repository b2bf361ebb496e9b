/*
 * What a caller that may not write sees of the agent's reports. Numbers and flags are shown, and a text only in a field
 * that is listed here. So a program's output stays hidden, also in a new field or from a member of another release.
 */

import type { ClusterView } from '../../cluster/keys/view.ts'
import { REPORTED } from '../../cluster/problems/reported/index.ts'
import { type MemberProblem, PROBLEM_CODES, parseProblems, problemsJson } from '../../cluster/reports/member-problem.ts'
import { HIDDEN, isVisibleParameter, shownConfig } from '../../cluster/settings/harmless.ts'
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'

/** These fields hold names, addresses, times and the agent's own fixed words. */
const PLAIN_FIELDS = new Set(
  `accepted action answer api_url application_name archive asked asked_at at blockedBy blocked_by bound by candidate cause
  client_addr codes database_system_identifier directory discarded_by finished_at follows for fork_lsn from host id kind
  label lag last_archived_at leader local_commit_sources lsn member missing mode name of operation outcome outlook overridden_by
  parameter phase port postgres_version postmaster_start_time receive_lag receive_lsn released replay_lag replay_lsn
  replayed_timestamp replication_state request restorable_from retained_by role routers rule schedule scheduled_at scope
  sees_primary server_log since site source standby_names_source stanza started_at state step stuck_on sync_state synchronous_standby_names
  systemIdentifier timeout to tool type unready_slots until upstream usename verdict version voters wal_status what
  witness work`.split(/\s+/),
)

/** The manual's sentence stands in for a problem's text, which may quote a program. */
function sentenceFor(code: Json | undefined): string {
  const { meaning } = REPORTED[PROBLEM_CODES.find((known) => known === code) ?? 'other']
  return `${meaning.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1').replaceAll('`', '')} The details need the REST API's credentials.`
}

export function shownProblems(problems: readonly MemberProblem[]): readonly MemberProblem[] {
  return problems.map(({ code, reasons }) => ({ code, text: sentenceFor(code), ...(reasons && { reasons }) }))
}

function mapValues(object: JsonObject, map: (key: string, value: Json) => Json): JsonObject {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, map(key, value)]))
}

function shownField(parent: JsonObject, key: string, value: Json): Json {
  if (key === 'problems') return problemsJson(shownProblems(parseProblems(value)))['problems'] ?? []
  if (key === 'ignored_settings') return sentenceFor('setting_ignored')
  // The journal's record of problems.
  if (key === 'texts' && Array.isArray(parent['codes'])) return parent['codes'].map(sentenceFor)
  if (Array.isArray(value))
    return (value as readonly Json[]).map((one) => (isObject(one) ? shownReport(one) : shownField(parent, key, one)))
  if (isObject(value)) {
    // Tags exist to be published: load balancers and service discovery choose members by them.
    if (key === 'tags') return value
    if (key === 'pending_restart_reason')
      return mapValues(value, (name, change) =>
        isVisibleParameter(name) ? change : { old_value: HIDDEN, new_value: HIDDEN },
      )
    // Members decide by `partner_record` whether their site may open, also if their passwords differ. It holds only what
    // the partner's servers answer to a login, without names and numbers. The journal's `members` are REST URLs.
    return key === 'partner_record' || key === 'members' ? value : shownReport(value)
  }
  if (typeof value !== 'string' || value === '' || PLAIN_FIELDS.has(key)) return value
  // A long action's name, and the reason of a wait or an election rule, are the agent's own words.
  if (key === 'text' ? 'action' in parent : key === 'because' && ('outlook' in parent || 'rule' in parent)) return value
  // A cycle's result is named by its rule.
  return key === 'text' && typeof parent['rule'] === 'string' ? parent['rule'] : HIDDEN
}

/** A status document, a cluster's rows, a page of the journal or a report on backups, without what may be secret. */
export function shownReport(report: JsonObject): JsonObject {
  return mapValues(report, (key, value) => shownField(report, key, value))
}

/** The same for a report that is already serialized. */
export function shownText(report: string): string {
  const document = parseJson(report)
  return JSON.stringify(isObject(document) ? shownReport(document) : null)
}

/** The DCS's keys without the free texts and values that `status` quotes. */
export function shownView(view: ClusterView): ClusterView {
  const members = view.members.map(({ data, ...member }) => {
    const { fast_failover, pending_restart_reason, problems } = shownReport(data.raw)
    const quoted = Object.entries({ fast_failover, pending_restart_reason, problems }).filter(
      ([, value]) => value !== undefined,
    )
    const raw = { ...data.raw, ...(Object.fromEntries(quoted) as JsonObject) }
    return { ...member, data: { ...data, raw, problems: shownProblems(data.problems) } }
  })
  const config = view.config?.valid ? { ...view.config, document: shownConfig(view.config.document) } : view.config
  return { ...view, members, config }
}
