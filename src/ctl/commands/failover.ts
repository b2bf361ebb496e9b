import { defineCommand, flag, GROUP_OPTION, optional, text } from '../cli/command.ts'
import { clusterName } from '../dcs/reading.ts'
import { manualFailover } from '../failover/manual-failover.ts'

/** Spec ctl.md 8.13. */
export default defineCommand({
  description: 'Make a replica the leader, whether or not there is one.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    candidate: text('--candidate', 'The replica to promote'),
    site: text('--site', 'Offer only the candidates of this site'),
    wait: flag('--wait', 'Wait until every member follows the new leader'),
    oldPrimaryIsDown: flag('--old-primary-is-down', 'You have made sure that PostgreSQL is stopped on the old primary'),
    force: flag('--force', 'Ask no questions, even if the candidate is no synchronous standby'),
  },
  async run(session, args, options) {
    const cluster = clusterName(session, args.cluster)
    await manualFailover(session, { action: 'failover', cluster, leader: null, scheduled: null, ...options })
  },
})
