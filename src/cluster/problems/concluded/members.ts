/* What `status` concludes about one member from its answer, or from its silence. */

import { OUTDATED } from '../../agent-kind.ts'
import { addressRemedy } from '../../reports/answerer.ts'
import { type ReplicaUpgrade, replicaUpgradeText } from '../../reports/replica-upgrade.ts'
import { commandLine } from '../../text/command-line.ts'
import { bytesText, spanText } from '../../text/quantities.ts'
import { CANNOT_FOLLOW, CANNOT_RUN } from '../causes.ts'
import { type Circumstances, concluded, type Proposal } from '../kind.ts'
import { streamRemedy } from '../known-errors.ts'
import { LEAVE_SUSPENDED, propose, readLog } from '../remedies.ts'
import type { Wording } from '../wording.ts'
import { type LostHost, removeLostHost } from './dcs.ts'

interface Silence {
  readonly name: string
  /** `null`: unknown. */
  readonly forMs: number | null
  readonly mayBeLonger: boolean
  readonly error: string | null
}

function silence({ forMs, mayBeLonger, error }: Silence, more = ''): Wording {
  const since = forMs === null ? '' : ` for ${mayBeLonger ? 'at least ' : ''}${spanText(forMs)}`
  const words = { headline: `has not answered${since}`, summary: 'has not answered' }
  return error === null
    ? { ...words, headline: words.headline + more }
    : { ...words, joint: ' ', detail: `(${error})${more}` }
}

function checkAgent({ isOnKubernetes, systemdUnitOf }: Circumstances, member: string): Proposal {
  const [what, command] = isOnKubernetes
    ? ['its pod and its node', commandLine`kubectl describe pod ${member}`]
    : ['its host and its agent', `systemctl status ${systemdUnitOf(member)}`]
  return propose('start_host', `Check ${what}. It rejoins automatically when they are back.`, { command })
}

const NETWORK = 'the firewall and the network in front of its REST API, and restapi.connect_address'

/** What a standby's log says about its missing stream. */
export type LoggedCause =
  | { readonly kind: 'logged'; readonly text: string }
  | { readonly kind: 'unreadable'; readonly reason: string }
  | { readonly kind: 'none' }

export function withLoggedCause(headline: string, log: LoggedCause | null): Wording {
  if (log?.kind === 'logged') return { headline, detail: log.text }
  return log?.kind === 'unreadable'
    ? { headline, joint: '. ', detail: `Its agent cannot read the log: ${log.reason}` }
    : { headline }
}

interface PendingRestart {
  readonly name: string
  readonly changes: readonly string[]
  /** A new WAL receiver would load the installed library, which may not fit the running server. */
  readonly mayNotReconnect: boolean
  /** That has happened, and is a problem of its own. */
  readonly hasFailed: boolean
  /** A member that could not start with the changed parameters. */
  readonly revertedOn: string | null
  readonly how: 'rolling' | 'all pending' | 'alone'
}

function restartCommand({ name, how }: Pick<PendingRestart, 'name' | 'how'>, { scope }: Circumstances): string {
  if (how === 'alone') return commandLine`matriarchctl restart ${scope} ${name} --pending`
  return commandLine`matriarchctl restart ${scope} ${how === 'rolling' ? '--rolling' : '--pending'}`
}

export const MEMBERS = {
  member_silent: concluded<
    Silence & { readonly lastReport: string | null; readonly isHostAlive: boolean; readonly lost: LostHost | null }
  >({
    severity: 'error',
    meaning: 'An agent does not answer.',
    remedy: 'Check it and its host.',
    say: (facts) => silence(facts, facts.lastReport === null ? '' : `. Its last report: ${facts.lastReport}`),
    remedies({ name, lastReport, isHostAlive, lost }, around) {
      const check = checkAgent(around, name)
      if (lastReport !== null) return [check]
      if (isHostAlive) return [check, propose('repair_network', `If its agent runs, check ${NETWORK}.`)]
      return [check, ...(lost ? removeLostHost(lost) : [])]
    },
  }),
  wrong_address: concluded<Silence>({
    code: 'member_silent',
    severity: 'error',
    meaning: 'Another member answers at its address.',
    remedy: 'Correct `restapi.connect_address`.',
    say: ({ error }) => ({ headline: 'cannot be asked', detail: String(error) }),
    remedies: ({ name }) => [propose('fix_address', addressRemedy(name))],
  }),
  rest_unreachable: concluded<Silence>({
    code: 'member_silent',
    severity: 'error',
    meaning: "A running agent's REST API is unreachable.",
    remedy: 'Check the firewall.',
    say: (facts) => silence(facts, ', but it renews its member key'),
    remedies: () => [propose('repair_network', `Its host and its agent run. Check ${NETWORK}.`)],
  }),
  release_outdated: concluded({
    code: 'status',
    severity: 'error',
    meaning: 'The member is older than 5.6.',
    remedy: 'Update it.',
    say: () => `it ${OUTDATED}`,
    remedies: () => [
      propose('repair', 'Update it to 5.6 now, and then to this release. A failover can lose commits until then.'),
    ],
  }),
  not_running: concluded<{
    readonly name: string
    readonly state: string
    /** In a pause a server starts in the role that its files give it, so only a plain standby cannot become a second primary. */
    readonly pause: 'safe to start' | 'unsafe to start' | null
  }>({
    severity: 'error',
    meaning: 'PostgreSQL is down.',
    remedy: 'Read its log.',
    causes: {
      own: [
        'cannot_start',
        ...CANNOT_RUN,
        'crash_loop',
        'processes_hang',
        'shutdown_waits',
        'way_back',
        'upgrade_stuck',
      ],
    },
    say: ({ state }) => ({ headline: 'PostgreSQL is not running', detail: state }),
    remedies({ name, pause }, around) {
      if (pause === null)
        return [
          readLog(
            around,
            'The agent starts it again by itself. If it keeps stopping, look for the cause in the PostgreSQL log.',
          ),
        ]
      const text = 'The agent does not start it while the cluster is paused.'
      if (pause === 'unsafe to start') return [propose('wait', text)]
      const command = commandLine`matriarchctl restart ${around.scope} ${name}`
      return [propose('start_postgres', `${text} Start it unless you are working on its data.`, { command })]
    },
    // A script must not start a server that a DBA has stopped.
    command: ({ pause }) => (pause === null ? undefined : null),
  }),
  not_ready: concluded<{ readonly doing: string; readonly lacksSource: boolean }>({
    code: 'status',
    severity: 'note',
    meaning: 'The member is starting, stopping or being copied.',
    remedy: 'Wait.',
    say: ({ doing }) => ({ headline: 'not ready', detail: doing }),
    remedies: ({ lacksSource }) => (lacksSource ? [] : [propose('wait', 'Wait for its agent to finish.')]),
  }),
  agent_stopping: concluded({
    code: 'status',
    severity: 'warning',
    meaning: 'The agent is shutting down.',
    remedy: 'Start it again later.',
    say: () => 'its agent is shutting down',
    remedies: () => [propose('start_host', 'Start it again when the work on that host is done.')],
  }),
  no_answer: concluded({
    severity: 'error',
    meaning: 'PostgreSQL does not answer its agent.',
    remedy: 'Check its host.',
    causes: {
      own: [
        'connections_full',
        'logins_wait',
        'connections_slow',
        'not_responding',
        'disk_stalled',
        'crash_loop',
        'cannot_log_in',
        'cannot_query',
        'suspended',
      ],
    },
    say: () => 'its PostgreSQL does not answer its agent',
    remedies: () => [
      propose(
        'inspect',
        'On an overloaded host it may only be slow. If it lasts, check the processes, the disks and the PostgreSQL log there.',
      ),
    ],
  }),
  suspended: concluded({
    severity: 'error',
    meaning: 'The postmaster is suspended.',
    remedy: 'With fast failover, never resume it by hand.',
    causes: { own: ['not_responding'] },
    say: () => ({ headline: 'its PostgreSQL takes no new connections', detail: 'the postmaster is suspended' }),
    remedies: (_, { hasFastFailover }) => [
      propose(
        'repair',
        hasFastFailover ? LEAVE_SUSPENDED : 'Send SIGCONT to the process in the first line of postmaster.pid.',
      ),
    ],
  }),
  no_stream: concluded<{ readonly log: LoggedCause | null }>({
    severity: 'warning',
    meaning: 'The standby does not stream.',
    remedy: 'Read its log.',
    causes: { own: [...CANNOT_FOLLOW, 'cannot_start', 'wal_incomplete'], any: ['logins_wait'] },
    say: ({ log }) => withLoggedCause('it is not streaming from the leader', log),
    remedies: ({ log }, around) => [
      log?.kind === 'logged'
        ? streamRemedy(log.text, around)
        : readLog(around, 'If this lasts, look for the cause in its PostgreSQL log.'),
    ],
  }),
  lagging: concluded<{ readonly bytes: number }>({
    severity: 'warning',
    meaning: 'The lag exceeds `maximum_lag_on_failover`.',
    remedy: 'Check its network and disk.',
    causes: { own: [...CANNOT_FOLLOW, 'no_stream'] },
    say: ({ bytes }) => ({
      headline: `it is ${bytesText(bytes)} behind`,
      summary: 'it lags',
      detail: 'more than maximum_lag_on_failover',
    }),
    remedies: () => [
      propose(
        'inspect',
        'It has not received that WAL. If this replication lag lasts, check its network and its disk.',
      ),
    ],
  }),
  replay_paused: concluded({
    code: 'status',
    severity: 'warning',
    meaning: 'WAL replay is paused.',
    remedy: 'Resume it.',
    say: () => 'its replay of WAL is paused',
    remedies: () => [propose('resume_replay', 'Resume replay there.', { command: 'SELECT pg_wal_replay_resume()' })],
  }),
  replay_delayed: concluded({
    code: 'status',
    severity: 'note',
    meaning: 'Replay waits for `recovery_min_apply_delay`.',
    remedy: 'Wait.',
    say: () => 'it waits for its recovery_min_apply_delay, and does not stream meanwhile',
    remedies: () => [
      propose('wait', 'PostgreSQL connects to the leader again when it has replayed the WAL that it has.'),
    ],
  }),
  watchdog_failed: concluded({
    code: 'status',
    severity: 'warning',
    meaning: 'The watchdog does not work.',
    remedy: 'Check its device.',
    say: () => 'its watchdog does not work',
    remedies: () => [
      propose('repair', 'Check the watchdog device and its permissions: see watchdog in the configuration.'),
    ],
  }),
  restart_pending: concluded<PendingRestart>({
    code: 'status',
    severity: ({ mayNotReconnect, hasFailed }) => (mayNotReconnect && !hasFailed ? 'warning' : 'note'),
    meaning: 'A parameter or package has changed.',
    remedy: 'Restart PostgreSQL.',
    say: ({ changes, mayNotReconnect, hasFailed }) => ({
      headline: 'a restart of PostgreSQL is pending',
      joint: ' ',
      detail: `for ${changes.join(', ')}${mayNotReconnect && !hasFailed ? '; until then it may be unable to reconnect' : ''}`,
    }),
    remedies(facts, around) {
      const member = facts.revertedOn
      if (member !== null) return [propose('repair', `First correct what ${member} could not start with.`, { member })]
      const text = facts.mayNotReconnect
        ? 'Restart it now: the installed WAL receiver may not fit the running server.'
        : 'Restart at a convenient time.'
      return [propose('restart', text, { command: restartCommand(facts, around) })]
    },
    // A script runs the command of each member's problem, so that one restarts only this member.
    command: ({ name, how, revertedOn }, around) =>
      revertedOn === null ? restartCommand({ name, how: how === 'rolling' ? how : 'alone' }, around) : null,
  }),
  clock_skew: concluded<{
    readonly aheadMs: number
    /** The member with which it is compared; `null`: most members agree on another time. */
    readonly other: string | null
  }>({
    code: 'status',
    severity: 'warning',
    meaning: 'Clocks differ.',
    remedy: 'Check NTP.',
    say: ({ aheadMs, other }) => ({
      headline: `its clock is ${spanText(Math.abs(aheadMs))} ${other === null ? 'off' : `${aheadMs > 0 ? 'ahead of' : 'behind'} that of ${other}`}`,
      summary: 'its clock is off',
    }),
    remedies: ({ other }) => [
      propose('repair', other === null ? 'Check NTP on its host.' : 'Either may be wrong, so check NTP on both hosts.'),
    ],
  }),
  // A cold standby takes over as safely as a warm one.
  replica_upgraded: concluded<ReplicaUpgrade>({
    code: 'status',
    severity: 'note',
    meaning: 'In an in-place upgrade of the last day, the replica has linked its own files, or takes a whole copy.',
    remedy: 'None is needed.',
    say: replicaUpgradeText,
    remedies: () => [propose('wait', 'That needs no action.')],
  }),
  cache_cold: concluded<{ readonly obstacle: string }>({
    code: 'status',
    severity: 'note',
    meaning: '`warm_standbys` has not finished.',
    remedy: 'Wait.',
    say: ({ obstacle }) => ({ headline: 'its cache is not fully warmed', detail: obstacle }),
    remedies: () => [propose('wait', 'It can take over all the same, and may be slow until it has read those blocks.')],
  }),
}
