import type { CommandEntry } from './cli/command.ts'

/**
 * The commands of `matriarchctl`, each with its line in the help. A command's module is loaded only when it is needed. `takesRouterFile` marks those
 * that also work on an application's host, with the configuration file of `matriarch router`.
 */
export const COMMANDS: Readonly<Record<string, CommandEntry>> = {
  'admit-site': {
    summary: 'Let the other site replicate from this cluster',
    load: () => import('./commands/admit-site.ts'),
  },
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
    summary: 'Turn a primary cluster into a standby cluster',
    load: () => import('./commands/demote-cluster.ts'),
  },
  doctor: { summary: 'Check what would spoil a failover or a restore', load: () => import('./commands/doctor.ts') },
  drill: {
    summary: 'Measure the outage and the lost commits of a fault',
    takesRouterFile: true,
    load: () => import('./commands/drill.ts'),
  },
  'dropped-tables': {
    summary: 'List the commits that dropped or truncated tables',
    load: () => import('./commands/dropped-tables.ts'),
  },
  dsn: { summary: 'Print the host and port of a member', load: () => import('./commands/dsn.ts') },
  'dump-missing': {
    summary: 'Write SQL that brings tables back from a clone',
    load: () => import('./commands/dump-missing.ts'),
  },
  'edit-config': { summary: 'Change the dynamic configuration', load: () => import('./commands/edit-config.ts') },
  failover: { summary: 'Promote a replica in an emergency', load: () => import('./commands/failover.ts') },
  flush: { summary: 'Cancel a scheduled restart or switchover', load: () => import('./commands/flush.ts') },
  history: { summary: 'List past timelines and changes of leader', load: () => import('./commands/history.ts') },
  list: { summary: 'List the members of a cluster', load: () => import('./commands/list.ts') },
  member: { summary: 'Add, replace or remove a host', load: () => import('./commands/member.ts') },
  migrate: { summary: 'Say the next step from Patroni, or back', load: () => import('./commands/migrate.ts') },
  pause: { summary: 'Turn automatic failover off for maintenance', load: () => import('./commands/pause.ts') },
  'promote-cluster': {
    summary: 'Turn a standby cluster into a primary cluster',
    load: () => import('./commands/promote-cluster.ts'),
  },
  provision: {
    summary: 'Create the roles, databases and access rules of a file',
    load: () => import('./commands/provision.ts'),
  },
  query: { summary: 'Run SQL on a member', load: () => import('./commands/query.ts') },
  raft: { summary: 'Show or change the embedded Raft group', load: () => import('./commands/raft.ts') },
  recover: {
    summary: 'Disaster recovery, on a surviving host or from a backup',
    load: () => import('./commands/recover.ts'),
  },
  reinit: { summary: 'Reinitialize a replica from a base backup', load: () => import('./commands/reinit.ts') },
  reload: { summary: 'Make members read their configuration again', load: () => import('./commands/reload.ts') },
  remove: { summary: 'Delete all keys of a cluster from the DCS', load: () => import('./commands/remove.ts') },
  report: { summary: 'Write a support bundle without secrets', load: () => import('./commands/report.ts') },
  restart: { summary: 'Restart PostgreSQL on members', load: () => import('./commands/restart.ts') },
  restore: { summary: 'Point-in-time recovery (PITR) of a cluster', load: () => import('./commands/restore.ts') },
  resume: { summary: 'End a pause: turn automatic failover on again', load: () => import('./commands/resume.ts') },
  'router-login': {
    summary: 'Let PgBouncer look up passwords in the database',
    load: () => import('./commands/router-login.ts'),
  },
  'show-config': { summary: 'Print the dynamic configuration', load: () => import('./commands/show-config.ts') },
  status: {
    summary: 'Show whether clients can write, and what to do',
    takesRouterFile: true,
    load: () => import('./commands/status.ts'),
  },
  'swap-clusters': {
    summary: 'Swap a primary cluster and its standby cluster',
    load: () => import('./commands/swap-clusters.ts'),
  },
  switchover: {
    summary: 'Move the leader role to a replica, as planned work',
    load: () => import('./commands/switchover.ts'),
  },
  topology: { summary: 'Show which member replicates from which', load: () => import('./commands/topology.ts') },
  upgrade: { summary: 'Upgrade to a new PostgreSQL major version', load: () => import('./commands/upgrade.ts') },
  version: {
    summary: 'Print the versions of this tool and of the members',
    load: () => import('./commands/version.ts'),
  },
  why: { summary: 'Explain the last incident', takesRouterFile: true, load: () => import('./commands/why.ts') },
}
