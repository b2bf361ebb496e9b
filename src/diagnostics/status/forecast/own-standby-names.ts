/** Without a synchronous mode the user may set `synchronous_standby_names`. No agent adapts that value, so commits can wait for good. */
import { wouldCommitsWait } from '../../../cluster/connections/standby-names.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { answeringMembers, type ClusterFacts, leaderOf, reportOf } from '../facts.ts'

function settingsOf(facts: ClusterFacts, member: string) {
  const found = reportOf(facts, member)?.commitSettings
  return syncMode(facts.settings) === 'off' && found?.standbyNames ? found : null
}

/** Quotes the user's value on this member, with its source; `null`: there is none. */
export function ownNamesText(facts: ClusterFacts, member: string): string | null {
  const found = settingsOf(facts, member)
  const source = found?.standbyNamesSource ? ` by ${found.standbyNamesSource}` : ''
  return found && `synchronous_standby_names is '${found.standbyNames}' on ${member}${source}`
}

/** Whether the user's value would stop the commits of `primary` without `lost`. A standby that is no member is assumed to follow a new primary. */
export function lacksNamedStandby(facts: ClusterFacts, primary: string, lost: string): boolean {
  const streaming = answeringMembers(facts).filter(({ report }) => report.isStreaming)
  const direct = (leaderOf(facts)?.report.standbys ?? []).map(({ name }) => name)
  const standbys = [...new Set([...direct, ...streaming.map(({ name }) => name)])]
  const left = standbys.filter((name) => name !== primary && name !== lost)
  return wouldCommitsWait(settingsOf(facts, primary)?.standbyNames ?? '', left)
}
