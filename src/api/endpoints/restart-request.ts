import { checkSchedule } from '../../cluster/settings/schedule.ts'
import type { Json, JsonObject } from '../../cluster/text/json.ts'
import { printTimestamp } from '../../cluster/text/timestamp.ts'
import { parseBool, parseInteger, textForm } from '../../cluster/text/values.ts'
import { parseVersionLimit } from '../../cluster/text/version-limit.ts'
import type { RestartRequest } from '../../ports/control.ts'

export type RestartCheck =
  | {
      readonly kind: 'valid'
      readonly request: RestartRequest
      /** The time in ISO 8601, or `null` for an immediate restart. */
      readonly schedule: string | null
      /** The restart's conditions as they were sent, and its schedule. The member key in the DCS shows them. */
      readonly raw: JsonObject
    }
  | RestartRefusal

export interface RestartRefusal {
  readonly kind: 'refused'
  readonly status: 400 | 422
  readonly text: string
}

/** One field of the body: what it adds to the request, and the value that the member key publishes for it. */
type ParsedField =
  | { readonly kind: 'read'; readonly request: RestartRequest; readonly published: Json; readonly schedule?: string }
  | RestartRefusal

/** Reads the body of `POST /restart`. Keys are checked in their order, and the first invalid one gives the answer. */
export function checkRestart(body: JsonObject, nowWallMs: number): RestartCheck {
  let request: RestartRequest = {}
  let schedule: string | null = null
  const raw: [string, Json][] = []
  for (const [key, value] of Object.entries(body)) {
    const field = parseField(key, value, nowWallMs)
    if (field.kind === 'refused') return field
    request = { ...request, ...field.request }
    schedule = field.schedule ?? schedule
    raw.push([key, field.published])
  }
  return { kind: 'valid', request, schedule, raw: Object.fromEntries(raw) }
}

function parseField(key: string, value: Json, nowWallMs: number): ParsedField {
  switch (key) {
    case 'schedule': {
      const due = checkSchedule(value, 'restart', nowWallMs)
      if (due.kind === 'refused') return due
      const schedule = printTimestamp(due.at)
      return { kind: 'read', request: {}, published: schedule, schedule }
    }
    case 'role':
      return value === 'primary' || value === 'standby_leader' || value === 'replica'
        ? { kind: 'read', request: { role: value }, published: value }
        : refused('PostgreSQL role should be either primary, standby_leader, or replica')
    case 'postgres_version': {
      const limit = parseVersionLimit(value)
      return limit.kind === 'refused'
        ? refused(limit.text)
        : { kind: 'read', request: { postgresVersion: textForm(value) }, published: value }
    }
    case 'timeout': {
      const seconds = parseInteger(value, 's')
      return seconds !== undefined && seconds > 0
        ? { kind: 'read', request: { timeoutMs: seconds * 1000 }, published: seconds }
        : refused('Timeout should be a positive number of seconds')
    }
    case 'restart_pending':
      // The key's presence limits the restart to a server with a pending restart. Only a value that parses as false lifts that condition.
      return { kind: 'read', request: parseBool(value) === false ? {} : { restartPending: true }, published: value }
    default:
      return refused(`Unknown filter for the scheduled restart: ${key}`)
  }
}

function refused(text: string): RestartRefusal {
  return { kind: 'refused', status: 400, text }
}
