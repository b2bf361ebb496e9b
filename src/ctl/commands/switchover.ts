import { defineCommand } from '../cli/command.ts'
import { flag, integer, optional, text } from '../cli/options.ts'
import { clusterName } from '../dcs/reading.ts'
import { manualFailover } from '../failover/manual-failover.ts'

/** Spec ctl.md 8.13. */
export default defineCommand({
  description: 'Hand the leadership over to a replica, now or at a time.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    group: integer('--group', 'Citus group'),
    leader: text('--leader, --primary', 'The name of the current leader'),
    candidate: text('--candidate', 'The name of the candidate'),
    site: text('--site', 'The site of the next leader, in place of a candidate'),
    scheduled: text('--scheduled', 'Timestamp of a scheduled switchover in unambiguous format (e.g. ISO 8601)'),
    gentle: flag('--gentle', 'Refuse rather than end a transaction of a client; needs matriarch router at the poolers'),
    allowSlotLoss: flag('--allow-slot-loss', 'Switch over even if the candidate lacks logical replication slots'),
    allowUnfit: flag(
      '--allow-unfit',
      'Switch over even if the candidate lacks a library or has other collation versions',
    ),
    wait: flag('--wait', 'Wait until every member follows the new leader'),
    force: flag('--force', 'Do not ask for confirmation at any point'),
  },
  async run(session, args, options) {
    await manualFailover(session, { action: 'switchover', cluster: clusterName(session, args.cluster), ...options })
  },
})
