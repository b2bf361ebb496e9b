import { defineCommand, FORCE_OPTION, flag, integer, optional, text, withDefault } from '../cli/command.ts'
import { clusterName } from '../dcs/reading.ts'
import { CtlError, UsageError } from '../errors.ts'
import { swapClusters } from '../swap/run.ts'

export default defineCommand({
  description: 'Make a standby cluster the primary cluster, and this cluster its standby. Run it again to resume.',
  arguments: { cluster: optional('CLUSTER_NAME') },
  options: {
    to: text('--to', 'Name of the standby cluster; default: the scope in --to-config'),
    toConfig: text(
      '--to-config',
      'Configuration file for the standby cluster, if its DCS or credentials differ',
      'FILE',
    ),
    host: text('--host', 'Address at which the demoted cluster reaches the promoted one; default: all of its members'),
    port: integer('--port', 'Port for --host'),
    maxLag: withDefault(integer('--max-lag', 'Seconds that the standby cluster may lag'), 5),
    timeout: withDefault(
      integer('--timeout', 'Seconds for the shutdown, the promotion and the reconnection, each'),
      300,
    ),
    check: flag('--check', 'Only check, and name the next step'),
    rollback: flag('--rollback', 'Make CLUSTER_NAME the primary cluster again, at whatever step the swap is'),
    force: FORCE_OPTION,
  },
  async run(session, args, { to, toConfig, host, port, maxLag, timeout, check, rollback, force }) {
    if (!to && !toConfig) throw new UsageError('Name the standby cluster with --to, --to-config or both.')
    if (port !== null && (!host || port < 1 || port > 65535))
      throw new UsageError(`--port ${port}: expected 1 to 65535, together with --host.`)
    if (maxLag < 1) throw new UsageError(`--max-lag ${maxLag}: expected at least 1 second.`)
    if (timeout < 1) throw new UsageError(`--timeout ${timeout}: expected at least 1 second.`)
    const other = toConfig ? await session.withConfigFile(toConfig) : session
    if (session.config.citus || other.config.citus) throw new CtlError('Citus clusters cannot be swapped')
    const from = { session, scope: clusterName(session, args.cluster) }
    const standby = { session: other, scope: clusterName(other, to) }
    if (other === session && standby.scope === from.scope) throw new CtlError(`--to ${to} names the cluster itself`)
    await swapClusters(rollback ? { wanted: from, other: standby } : { wanted: standby, other: from }, {
      address: host ? { host, port: port ?? 5432 } : null,
      lagMs: maxLag * 1000,
      stepMs: timeout * 1000,
      check,
      force,
    })
  },
})
