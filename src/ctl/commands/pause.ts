import { defineCommand, flag, GROUP_OPTION, optional } from '../cli/command.ts'
import { clusterName } from '../dcs/reading.ts'
import { setPause } from '../failover/pause.ts'

/** Spec ctl.md 8.9. */
export default defineCommand({
  description: 'Disable automatic failover: maintenance mode.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    wait: flag('--wait', 'Return only when every member has seen the pause'),
  },
  run: (session, args, options) => setPause(session, true, { ...options, cluster: clusterName(session, args.cluster) }),
})
