import { defineCommand, FORCE_OPTION, flag, GROUP_OPTION, optional, text } from '../cli/command.ts'
import { clusterName } from '../dcs/reading.ts'
import { manualFailover } from '../failover/manual-failover.ts'

/** Spec ctl.md 8.13. */
export default defineCommand({
  description: 'Hand the leadership over to a replica, now or at a time.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: GROUP_OPTION,
    leader: text('--leader, --primary', 'Switch over only if this member is the leader'),
    candidate: text('--candidate', 'The replica that is to lead next'),
    site: text('--site', 'The site of the next leader, in place of a candidate'),
    scheduled: text('--scheduled', 'Switch over later, at a time such as 2030-05-01T02:00+00:00'),
    gentle: flag('--gentle', 'Refuse rather than end a transaction of a client; needs matriarch router at the poolers'),
    allowSlotLoss: flag('--allow-slot-loss', 'Switch over even if the candidate lacks logical replication slots'),
    allowUnfit: flag(
      '--allow-unfit',
      'Switch over even if the candidate lacks a library or has other collation versions',
    ),
    wait: flag('--wait', 'Wait until every member follows the new leader'),
    force: FORCE_OPTION,
  },
  async run(session, args, options) {
    await manualFailover(session, { action: 'switchover', cluster: clusterName(session, args.cluster), ...options })
  },
})
