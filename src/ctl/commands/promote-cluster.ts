import { defineCommand, FORCE_OPTION, flag, optional } from '../cli/command.ts'
import { clusterName } from '../dcs/reading.ts'
import { UsageError } from '../errors.ts'
import { changeClusterRole } from '../failover/cluster-role.ts'

/** Spec ctl.md 8.15. */
export default defineCommand({
  description:
    'Make a standby cluster leave its source and accept writes. With partner_site, it refuses while the other site takes writes, unless this is a drill.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    drill: flag('--drill', 'The other site stays production, and stays open'),
    production: flag(
      '--production',
      'Promote even if the other site takes writes; that site closes when it learns of this',
    ),
    force: FORCE_OPTION,
  },
  async run(session, args, { drill, production, force }) {
    if (drill && production) throw new UsageError('--drill and --production exclude each other.')
    const cluster = clusterName(session, args.cluster)
    const purpose = drill ? 'drill' : production ? 'production' : null
    await changeClusterRole(session, { action: 'promote', cluster, standbyCluster: null, force, purpose })
  },
})
