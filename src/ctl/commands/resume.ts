import { defineCommand, flag, GROUP_OPTION, optional } from '../cli/command.ts'
import { clusterName } from '../dcs/reading.ts'
import { setPause } from '../failover/pause.ts'

/** Spec ctl.md 8.9. */
export default defineCommand({
  description: 'Resume automatic failover.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    wait: flag('--wait', 'Return only when every member has seen that the pause is over'),
    force: flag('--force', 'Resume although the leader does not answer'),
  },
  run: (session, args, options) =>
    setPause(session, false, { ...options, cluster: clusterName(session, args.cluster) }),
})
