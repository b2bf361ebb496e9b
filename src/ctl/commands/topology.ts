import { defineCommand, GROUP_OPTION, variadic } from '../cli/command.ts'
import { clusterName, readSnapshotOrMembers } from '../dcs/reading.ts'
import { silentMembers } from '../members/silent-members.ts'
import { memberTable } from '../table/member-table.ts'
import { WATCH_OPTIONS, watched } from '../term/watch.ts'

/** Spec ctl.md 8.2. */
export default defineCommand({
  description: 'Show the members of one cluster or several as a tree: who replicates from whom.',
  arguments: { clusters: variadic('CLUSTER_NAMES') },
  options: { group: GROUP_OPTION, ...WATCH_OPTIONS },
  async run(session, args, options) {
    const names = args.clusters.length > 0 ? args.clusters : [clusterName(session, null)]
    const render = async (): Promise<string> => {
      let text = ''
      for (const name of names) {
        const snapshot = await readSnapshotOrMembers(session, name, options.group)
        const silent = silentMembers(session, snapshot)
        text += await memberTable(snapshot, { tree: true, routers: true, width: session.terminal.width })
        text += await silent
      }
      return text
    }
    await watched(session, options, render, { clears: true })
  },
})
