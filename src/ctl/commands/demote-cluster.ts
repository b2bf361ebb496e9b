import { defineCommand, FORCE_OPTION, flag, integer, optional, text } from '../cli/command.ts'
import { clusterName } from '../dcs/reading.ts'
import { CtlError, UsageError } from '../errors.ts'
import { changeClusterRole } from '../failover/cluster-role.ts'
import { rejoinSite } from '../rejoin/run.ts'

/** Spec ctl.md 8.15. */
export default defineCommand({
  description: 'Make this cluster a read-only standby cluster that follows another primary.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    host: text('--host', 'Host of the primary to follow'),
    port: integer('--port', 'Port of that primary'),
    restoreCommand: text('--restore-command', 'A restore_command that fetches the archived WAL of that primary'),
    primarySlotName: text('--primary-slot-name', 'Stream through this replication slot of that primary'),
    rejoin: flag(
      '--rejoin',
      'Bring a lost site back, or follow a major upgrade of the partner: the members keep their old data aside, and copy partner_site or --host',
    ),
    force: FORCE_OPTION,
  },
  async run(session, args, { host, port, restoreCommand, primarySlotName, rejoin, force }) {
    if (rejoin && restoreCommand)
      throw new UsageError('--rejoin copies a running primary, and takes no --restore-command.')
    if (!rejoin && !host && !port && !restoreCommand)
      throw new CtlError('At least --host, --port or --restore-command should be specified')
    const given = { host, port, primary_slot_name: primarySlotName, restore_command: restoreCommand }
    const standbyCluster = Object.fromEntries(
      Object.entries(given).filter(([, value]) => value !== null && value !== ''),
    )
    const cluster = clusterName(session, args.cluster)
    if (rejoin) await rejoinSite(session, { cluster, given: standbyCluster, force })
    else await changeClusterRole(session, { action: 'demote', cluster, standbyCluster, force })
  },
})
