// Which tasks run on which cluster, in their order. Those that have a bar come first.
import { archiveBacklog, backUp, clone, getTableBack, restore } from './backups.ts'
import { addReplica, failOverWithBacklog, loseHost, reinitialize, returnReplica, switchover } from './members.ts'
import { CROWDED, monitor } from './monitoring.ts'
import type { StagePlan } from './stage.ts'
import type { Task } from './task.ts'
import { upgradeBeside, upgradeInPlace } from './upgrades.ts'

export interface Act {
  readonly stage: StagePlan
  readonly tasks: readonly Task[]
  /** Each run needs a new cluster. */
  readonly isSingleUse?: true
}

const CHANGES: readonly Task[] = [
  { name: 'switchover', runs: 3, run: switchover },
  { name: 'lost-host', runs: 3, run: loseHost },
  { name: 'return', runs: 3, run: returnReplica },
]
const withBackups = (tasks: readonly Task[]): readonly Task[] => tasks.map((task) => ({ ...task, needsBackups: true }))
const CHANGES_WITH_BACKUPS = withBackups(CHANGES).map((task) => ({ ...task, name: `${task.name}-backups` }))
const COPIES = withBackups([
  { name: 'backlog', run: failOverWithBacklog },
  { name: 'new-replica', run: addReplica },
  { name: 'reinit', run: reinitialize },
])

/** The tasks that the bars need, except the one for growth, which every task has. */
export const WITH_BARS = [
  'in-place',
  'one-table',
  'archiving',
  ...[...CHANGES, ...CHANGES_WITH_BACKUPS].map(({ name }) => name),
]

export const PLAN: readonly Act[] = [
  { stage: { agent: 'matriarch', members: 3 }, isSingleUse: true, tasks: [{ name: 'in-place', run: upgradeInPlace }] },
  {
    stage: { agent: 'matriarch', members: 3 },
    tasks: [
      ...CHANGES,
      // It comes directly after the first backup, so that it does not replay the WAL of other tasks.
      ...withBackups([{ name: 'one-table', canSpoil: true, run: getTableBack }]),
      ...CHANGES_WITH_BACKUPS,
      ...withBackups([{ name: 'archiving', runs: 3, run: archiveBacklog }]),
      ...COPIES,
      ...withBackups([
        { name: 'backup', run: backUp },
        { name: 'clone', run: clone },
        { name: 'restore', run: restore },
      ]),
    ],
  },
  {
    stage: {
      agent: 'matriarch-default',
      members: 2,
      conditions: { dcs: 'etcd3' },
      parameters: { wal_level: 'logical', max_worker_processes: 16, max_logical_replication_workers: 8 },
    },
    isSingleUse: true,
    tasks: [{ name: 'second-cluster', run: upgradeBeside }],
  },
  {
    stage: { agent: 'patroni', members: 3 },
    // One run of each is enough for a comparison that has no bar, and a lost host takes `ttl`.
    tasks: [...CHANGES, ...CHANGES_WITH_BACKUPS, ...COPIES].map((task) => ({ ...task, runs: 1 })),
  },
  ...['matriarch-default', 'patroni'].map((agent) => ({
    stage: { ...CROWDED, agent },
    tasks: [{ name: 'monitoring', run: monitor }],
  })),
]
