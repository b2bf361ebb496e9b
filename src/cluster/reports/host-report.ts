import * as s from '../text/schema.ts'
import { Lsn } from '../wal/lsn.ts'
import { Timeline } from '../wal/timeline.ts'

export type TimelinePosition = s.Output<typeof TimelinePosition>
export const TimelinePosition = s.lazy(() => s.object({ timeline: Timeline, lsn: Lsn }))

/** What an agent tells `matriarchctl recover` about its data. It uses the Raft port, because an agent without a DCS may serve no REST API. */
export type HostReport = s.Output<typeof HostReport>
export const HostReport = s.lazy(() =>
  s.object({
    name: s.text,
    /** `null`: its data directory holds no database. */
    systemIdentifier: s.orNull(s.text),
    isPrimary: s.flag,
    /** `null`: the WAL cannot be read. */
    walEnd: s.orNull(TimelinePosition),
    /** Why the member's data directory may lack WAL that the member has confirmed; `null` if nothing suggests that. */
    doubt: s.orNull(s.text),
    /** The commit time of the last transaction that a running standby has replayed. */
    lastCommitAt: s.orNull(s.text),
    isNofailover: s.flag,
    /** The dynamic configuration that the agent has in force. */
    dynamic: s.jsonObject,
  }),
)

/** The answer of an agent that is still reading its WAL. */
export const MEASURING = 'measuring'

export const parseHostReport = s.reader(HostReport)
