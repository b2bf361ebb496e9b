import { choice, defineCommand, flag, GROUP_OPTION, text, variadic, withDefault } from '../cli/command.ts'
import { clusterName, readSnapshotOrMembers } from '../dcs/reading.ts'
import type { Snapshot } from '../dcs/snapshot.ts'
import { requireKnownSite } from '../members/roles.ts'
import { silentMembers } from '../members/silent-members.ts'
import { FORMATS } from '../table/format.ts'
import { memberTable } from '../table/member-table.ts'
import { printSeconds } from '../term/time-text.ts'
import { WATCH_OPTIONS, watched } from '../term/watch.ts'

/** Spec ctl.md 8.1. */
export default defineCommand({
  description: 'List the members of one cluster or several.',
  arguments: { clusters: variadic('CLUSTER_NAMES') },
  options: {
    group: GROUP_OPTION,
    site: text('--site', 'Only the members of this site'),
    extended: flag('-e, --extended', 'Show the columns for restarts and tags even if they are empty'),
    timestamp: flag('-t, --timestamp', 'Print the current time first'),
    format: withDefault(choice('-f, --format', FORMATS, 'Output format'), 'pretty'),
    ...WATCH_OPTIONS,
  },
  async run(session, args, options) {
    const { clock } = session
    const names = args.clusters.length > 0 ? args.clusters : [clusterName(session, null)]
    const render = async (): Promise<string> => {
      const snapshots: Snapshot[] = []
      let output = options.timestamp ? `${printSeconds(clock.wallMs())}\n` : ''
      for (const name of names) {
        const snapshot = await readSnapshotOrMembers(session, name, options.group)
        snapshots.push(snapshot)
        const silent = options.format === 'pretty' ? silentMembers(session, snapshot) : ''
        output += await memberTable(snapshot, { ...options, routers: true, width: session.terminal.width })
        output += await silent
      }
      requireKnownSite(options.site, snapshots)
      return output
    }
    await watched(session, options, render, { clears: true })
  },
})
