import type { CommandEntry } from './cli/command.ts'

export const COMMANDS: Readonly<Record<string, CommandEntry>> = {
  backups: { summary: 'Show the backups of a cluster, make or test one', load: () => import('./commands/backups.ts') },
  bootstrap: {
    summary: 'Create an empty cluster although members are absent',
    load: () => import('./commands/bootstrap.ts'),
  },
  certificates: {
    summary: 'Show or renew the TLS certificates, or rotate the CA',
    load: () => import('./commands/certificates.ts'),
  },
  clone: {
    summary: 'Copy a cluster from its backups, as it was at a moment',
    load: () => import('./commands/clone.ts'),
  },
  completion: {
    summary: 'Print the completion script of a shell',
    load: async () => ({ default: (await import('./commands/completion.ts')).completionOf(COMMANDS) }),
  },
  dashboard: { summary: 'Show all clusters in a browser', load: () => import('./commands/dashboard.ts') },
  'demote-cluster': {
    summary: 'Demote cluster to a standby cluster',
    load: () => import('./commands/demote-cluster.ts'),
  },
  doctor: { summary: 'Check what would spoil a failover or a restore', load: () => import('./commands/doctor.ts') },
  dsn: { summary: 'Generate a dsn for a member of the cluster', load: () => import('./commands/dsn.ts') },
  'edit-config': { summary: 'Edit cluster configuration', load: () => import('./commands/edit-config.ts') },
  failover: { summary: 'Failover to a replica', load: () => import('./commands/failover.ts') },
  flush: { summary: 'Discard scheduled events', load: () => import('./commands/flush.ts') },
  history: { summary: 'Show the history of failovers/switchovers', load: () => import('./commands/history.ts') },
  list: { summary: 'List the members of a cluster', load: () => import('./commands/list.ts') },
  member: { summary: 'Add, replace or remove a host', load: () => import('./commands/member.ts') },
  migrate: { summary: 'Say the next step from Patroni, or back', load: () => import('./commands/migrate.ts') },
  pause: { summary: 'Disable auto failover', load: () => import('./commands/pause.ts') },
  'promote-cluster': {
    summary: 'Promote cluster, make it run standalone',
    load: () => import('./commands/promote-cluster.ts'),
  },
  query: { summary: 'Query a PostgreSQL member of the cluster', load: () => import('./commands/query.ts') },
  raft: { summary: 'Show or change the embedded Raft group', load: () => import('./commands/raft.ts') },
  recover: {
    summary: 'Disaster recovery, on a surviving host or from a backup',
    load: () => import('./commands/recover.ts'),
  },
  reinit: { summary: 'Reinitialize cluster member', load: () => import('./commands/reinit.ts') },
  reload: { summary: 'Reload cluster member configuration', load: () => import('./commands/reload.ts') },
  remove: { summary: 'Remove cluster from the DCS', load: () => import('./commands/remove.ts') },
  restart: { summary: 'Restart cluster member', load: () => import('./commands/restart.ts') },
  restore: { summary: 'Point-in-time recovery (PITR) of a cluster', load: () => import('./commands/restore.ts') },
  resume: { summary: 'Resume auto failover', load: () => import('./commands/resume.ts') },
  'show-config': { summary: 'Show cluster configuration', load: () => import('./commands/show-config.ts') },
  status: { summary: 'Show whether clients can write, and what to do', load: () => import('./commands/status.ts') },
  'swap-clusters': {
    summary: 'Swap a primary cluster and its standby cluster',
    load: () => import('./commands/swap-clusters.ts'),
  },
  switchover: { summary: 'Switchover to a replica', load: () => import('./commands/switchover.ts') },
  topology: { summary: 'Prints the topology of a cluster', load: () => import('./commands/topology.ts') },
  upgrade: { summary: 'Upgrade to a new PostgreSQL major version', load: () => import('./commands/upgrade.ts') },
  version: {
    summary: 'Output version of the tool or of a running cluster',
    load: () => import('./commands/version.ts'),
  },
  why: { summary: 'Explain the last incident', load: () => import('./commands/why.ts') },
}
