/* What `status` concludes when the cluster has no primary, or two, or is paused. */

import { lackWords } from '../../keys/last-leader.ts'
import { commandLine } from '../../text/command-line.ts'
import { namesText } from '../../text/quantities.ts'
import { type Circumstances, concluded, type Proposal } from '../kind.ts'
import { commitLoss, propose, startMember, unknownLoss } from '../remedies.ts'

/** The members that could lead if the last leader does not come back. */
export interface Fallback {
  /** The members whose WAL position is unknown. */
  readonly unmeasured: readonly { readonly name: string; readonly answers: boolean }[]
  /** The running standby with the most WAL, and the bytes that it is certain to lack. */
  readonly best: { readonly name: string; readonly lackBytes: number } | null
}

type LastLeader = Fallback & { readonly last: string }

function fallbackRemedies({ unmeasured, best }: Fallback, { scope }: Circumstances, condition: string): Proposal[] {
  const starts = unmeasured.map(({ name, answers }) =>
    propose(answers ? 'repair' : 'start_host', `Otherwise start ${name}, which may have more WAL.`, { member: name }),
  )
  if (!best) return starts
  const failover = propose('failover', `${condition} fail over to ${best.name}.`, {
    member: best.name,
    command: commandLine`matriarchctl failover ${scope} --candidate ${best.name}`,
    loses: commitLoss(`that ${best.name} lacks`, best.lackBytes, 'at_least'),
  })
  return [...starts, failover]
}

function missingWal({ last, best }: LastLeader): string {
  return lackWords(last, best?.name ?? 'every other member', best?.lackBytes ?? 0)
}

interface SecondPrimary {
  readonly name: string
  /** Stopping its agent stops PostgreSQL too. That is not so if the agent is down or the cluster is paused. */
  readonly stopsWithAgent: boolean
}

/**
 * The agent is stopped first, so that it neither starts nor rewinds the server. `pg_ctl` has placeholders, because no member publishes its
 * directories. A pod gets no command, because none keeps its agent stopped.
 */
function stopPrimary({ name: member, stopsWithAgent }: SecondPrimary, around: Circumstances): Proposal {
  const text = `Stop PostgreSQL on ${member}, and copy its data directory before it rejoins.`
  const more = { member, loses: unknownLoss(`the commits that only ${member} has`) }
  if (around.isOnKubernetes) return propose('stop_primary', text, more)
  const stopAgent = `systemctl stop ${around.systemdUnitOf(member)}`
  if (stopsWithAgent) return propose('stop_primary', text, { ...more, command: stopAgent })
  return propose('stop_primary', `Take BIN_DIR and DATA_DIR from the configuration file of ${member}. ${text}`, {
    ...more,
    command: `${stopAgent}; sudo -u postgres BIN_DIR/pg_ctl -D DATA_DIR stop -m fast`,
  })
}

export const LEADERSHIP = {
  split_brain: concluded<{
    readonly primaries: readonly string[]
    /** The primaries without the leader lock. Only that lock says which to keep, so without a holder the user has to choose. */
    readonly others: readonly SecondPrimary[] | 'no holder' | 'cloned host'
  }>({
    code: 'status',
    severity: 'error',
    meaning: 'Two members are primaries.',
    remedy: 'Stop the one without the leader lock, and keep its data.',
    say: ({ primaries }) => ({
      headline: 'split-brain',
      detail: `the commits on ${namesText(primaries)} are diverging`,
    }),
    remedies({ others }, around) {
      if (typeof others !== 'string') return others.map((one) => stopPrimary(one, around))
      const text =
        others === 'cloned host'
          ? 'Find out which server is the clone. Stop its agent and its PostgreSQL, and keep its data.'
          : 'Decide which primary has the commits that count. Stop the others, and keep their data.'
      return [propose('repair', text)]
    },
  }),
  last_leader_absent: concluded<LastLeader>({
    code: 'status',
    severity: 'error',
    meaning: 'No member can take over from the absent last leader.',
    remedy: 'Start it.',
    say: missingWal,
    remedies: (facts, around) => [
      startMember(around, facts.last),
      ...fallbackRemedies(facts, around, `Only if ${facts.last} is lost for good, make sure that it is off, and`),
    ],
  }),
  last_leader_down: concluded<LastLeader>({
    code: 'status',
    severity: 'error',
    meaning: "The last leader's PostgreSQL does not start.",
    remedy: 'Repair it.',
    say: missingWal,
    remedies: (facts, around) => [
      propose('repair', `Repair what keeps PostgreSQL on ${facts.last} from starting. That loses no commit.`, {
        member: facts.last,
      }),
      ...fallbackRemedies(facts, around, 'Only if it cannot be repaired,'),
    ],
  }),
  last_leader_renamed: concluded<{ readonly last: string; readonly name: string }>({
    code: 'status',
    severity: 'error',
    meaning: "Another name answers at the last leader's address.",
    remedy: 'If it is the same server, fail over to it.',
    say: ({ last, name }) => `${name} seems to be ${last} under a new name, and the election waits for the old name`,
    remedies: ({ last, name }, { scope }) => [
      propose('failover', 'If it was renamed, it has every commit: fail over to it.', {
        member: name,
        command: commandLine`matriarchctl failover ${scope} --candidate ${name}`,
        loses: unknownLoss(`the commits that only ${last} has, if ${name} has other data`),
      }),
    ],
  }),
  no_eligible_member: concluded<Fallback & { readonly last: string | null; readonly objections: readonly string[] }>({
    code: 'status',
    severity: 'error',
    meaning: 'The election admits no member.',
    remedy: 'Consider a manual failover.',
    say: ({ last, objections }) => ({
      headline: `${last === null ? 'no' : `${last} led last, and no`} member may take over by itself`,
      detail: objections.join('; '),
    }),
    remedies: (facts, around) =>
      fallbackRemedies(facts, around, 'If this lasts, make sure that no other host runs a primary, and'),
  }),
  // The facts are `null` if no member has data.
  data_missing: concluded<LastLeader | null>({
    code: 'status',
    severity: 'error',
    meaning: "The last leader's data directory is empty.",
    remedy: 'Check the mounts.',
    say: (facts) =>
      facts
        ? `${facts.last} led last, and its data directory is empty`
        : 'the DCS remembers a database that no running member has',
    remedies: (facts, around) =>
      facts
        ? [
            propose('restore_mount', 'Check its mounts and postgresql.data_dir.', { member: facts.last }),
            ...fallbackRemedies(facts, around, 'Only if its data are lost for good,'),
          ]
        : [
            propose(
              'restore_mount',
              'Check the mounts and postgresql.data_dir, and start any host that still has the data.',
            ),
            propose('restore_backup', 'Otherwise restore a backup: see docs/disaster-recovery.md.', {
              loses: unknownLoss('the commits that the archive lacks'),
            }),
            propose('remove_cluster', 'Only to begin again with an empty database, remove the cluster from the DCS.', {
              command: commandLine`matriarchctl remove ${around.scope}`,
              loses: unknownLoss('the whole database'),
            }),
          ],
  }),
  bad_verdict: concluded<{ readonly sentence: string; readonly isSplitBrain: boolean }>({
    code: 'status',
    severity: 'error',
    meaning: 'No other problem explains the verdict.',
    remedy: 'Run `matriarchctl why`.',
    say: ({ sentence }) => sentence,
    remedies({ isSplitBrain }) {
      const text = isSplitBrain
        ? 'This is split-brain: stop the primary that does not have the leader lock.'
        : 'If it lasts for more than a few seconds, see what the agents are doing.'
      return [propose('inspect', text, { command: 'matriarchctl why' })]
    },
  }),
  // Resuming starts an election, so a member that is needed for it comes first.
  paused: concluded<{ readonly name: string; readonly is: 'recovering' | 'stopped' | 'absent' } | null>({
    code: 'status',
    severity: 'warning',
    meaning: 'Automatic failover is off.',
    remedy: 'Resume after the maintenance.',
    say: () => ({ headline: 'automatic failover is off', detail: 'the cluster is paused' }),
    remedies(needed, around) {
      const command = commandLine`matriarchctl resume ${around.scope}`
      if (!needed) return [propose('resume', 'Resume the cluster when the maintenance is over.', { command })]
      const { name: member, is } = needed
      if (is === 'recovering') return [propose('wait', `Resume when ${member} has finished its recovery.`, { member })]
      if (is === 'stopped')
        return [
          propose('start_postgres', `Start ${member} before you resume, or a failover may lose its last commits.`, {
            member,
          }),
        ]
      const text = `${member} led last. Only if it is lost for good, make sure that it is off (split-brain), and resume the cluster.`
      const loses = unknownLoss(`any commits that only ${member} has, if another member takes over`)
      return [startMember(around, member), propose('resume', text, { command, loses })]
    },
  }),
  last_leader_stopped: concluded<{ readonly name: string; readonly state: string }>({
    code: 'not_running',
    severity: 'error',
    meaning: "A paused cluster's last leader is stopped.",
    remedy: 'Start it before you resume.',
    say: ({ state }) => ({ headline: 'PostgreSQL is not running', detail: state }),
    remedies: ({ name }, { scope }) => [
      propose(
        'start_postgres',
        'It was the last leader, and may have commits that the others lack. Unless you are working on its data or have promoted another server (split-brain), start it before you resume.',
        { command: commandLine`matriarchctl restart ${scope} ${name}` },
      ),
    ],
  }),
  // The facts are `null` if the groups could not be read.
  worker_group: concluded<{ readonly group: number; readonly trouble: string } | null>({
    code: 'status',
    severity: (facts) => (facts ? 'error' : 'warning'),
    meaning: 'A Citus worker group may take no writes.',
    remedy: 'Ask that group.',
    say: (facts) =>
      facts
        ? { headline: `worker group ${facts.group}`, detail: facts.trouble }
        : 'the worker groups are unknown, because the DCS does not answer',
    remedies: (facts, { scope }) => [
      facts
        ? propose('inspect', 'Ask that group.', {
            command: commandLine`matriarchctl status ${scope} --group ${String(facts.group)}`,
          })
        : propose('inspect', 'Run this on a host of each group.'),
    ],
  }),
}
