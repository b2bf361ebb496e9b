import { isNofailover, isNosync } from '../../../cluster/keys/tags.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { CONVERSION_KEY } from '../../../cluster/settings/default-replication.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import type { ClusterFacts } from '../facts.ts'

/** Says why the default replication protects no commit, unless the user has chosen that. */
export function defaultReplicationProblem(facts: ClusterFacts): Found | null {
  return whyNotConverted(facts) ?? whyNoStandbyVotes(facts)
}

function whyNotConverted({ view, settings }: ClusterFacts): Found | null {
  const saying = (consent: string | undefined): readonly string[] =>
    view.members.filter(({ data }) => data.raw[CONVERSION_KEY] === consent).map(({ name }) => name)
  const silent = saying(undefined)
  const isChosen = ['synchronous_mode', 'synchronous_standby_names'].some((setting) => saying(setting).length > 0)
  if (settings.synchronousMode !== 'off' || isChosen || silent.length === view.members.length) return null
  const areBarred = saying('standbys').length > 0
  if (!areBarred && silent.length === 0) return null
  return found('default_replication', { isAsynchronous: true, awaited: areBarred ? [] : silent })
}

function whyNoStandbyVotes({ view, settings }: ClusterFacts): Found | null {
  if (settings.synchronousDefault === null || syncMode(settings) === 'off' || view.sync.voters.length > 0) return null
  const standbys = view.members.filter(({ name, data }) => name !== view.sync.leader && !isNofailover(data.tags))
  // An agent adds `sync_priority: 0` while it only stops or restarts its standby.
  const isBarred = standbys.every(({ data: { tags } }) => isNosync(tags) && tags['sync_priority'] !== 0)
  return standbys.length > 0 && isBarred ? found('default_replication', { isAsynchronous: false, awaited: [] }) : null
}
