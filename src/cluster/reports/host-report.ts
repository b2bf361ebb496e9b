import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { type Lsn, parseLsn } from '../wal/lsn.ts'
import { parseTimeline, type Timeline } from '../wal/timeline.ts'

export interface TimelinePosition {
  readonly timeline: Timeline
  readonly lsn: Lsn
}

/** What an agent tells `matriarchctl recover` about its data. It uses the Raft port, because an agent without a DCS may serve no REST API. */
export interface HostReport {
  readonly name: string
  /** `null`: its data directory holds no database. */
  readonly systemIdentifier: string | null
  readonly isPrimary: boolean
  /** `null`: the WAL cannot be read. */
  readonly walEnd: TimelinePosition | null
  /** Why the member's data directory may lack WAL that the member has confirmed; `null` if nothing suggests that. */
  readonly doubt: string | null
  /** The commit time of the last transaction that a running standby has replayed. */
  readonly lastCommitAt: string | null
  readonly isNofailover: boolean
  /** The dynamic configuration that the agent has in force. */
  readonly dynamic: JsonObject
}

/** The answer of an agent that is still reading its WAL. */
export const MEASURING = 'measuring'

export function parseHostReport(value: Json): HostReport | null {
  if (!isObject(value)) return null
  const text = (key: string): string | null => (typeof value[key] === 'string' ? value[key] : null)
  const { walEnd, dynamic } = value
  const name = text('name')
  if (name === null || !isObject(dynamic)) return null
  const [timeline, lsn] = isObject(walEnd) ? [parseTimeline(walEnd['timeline']), parseLsn(walEnd['lsn'])] : [null, null]
  return {
    name,
    systemIdentifier: text('systemIdentifier'),
    isPrimary: value['isPrimary'] === true,
    walEnd: timeline === null || lsn === null ? null : { timeline, lsn },
    doubt: text('doubt'),
    lastCommitAt: text('lastCommitAt'),
    isNofailover: value['isNofailover'] === true,
    dynamic,
  }
}
