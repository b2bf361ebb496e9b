import { isNostream } from '../keys/tags.ts'
import { type JsonObject, sectionOf } from '../text/json.ts'
import { parseVote } from './vote.ts'

/**
 * Whether a running replica is healthy without a stream, so that no command should wait for one. PostgreSQL connects a delayed replica only when it
 * has replayed the WAL that it has, which takes the whole delay. A replica that the `sync` key names must stream all the same, because commits
 * wait for it. A replay that was paused by hand is no configured delay, and does not count.
 * @param status the member's answer to `GET /patroni`
 */
export function needsNoStream(status: JsonObject): boolean {
  if (status['state'] !== 'running') return false
  if (isNostream(sectionOf(status, 'tags'))) return true
  const isDelayed = parseVote(status['vote'])?.replayWaits === true && sectionOf(status, 'xlog')['paused'] !== true
  return isDelayed && status['sync_standby'] !== true && status['quorum_standby'] !== true
}
