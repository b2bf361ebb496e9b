/* What `status` concludes about the next failover: whether it would work, how fast, and what it would lose. */

import { FAR_MS } from '../../settings/default-replication.ts'
import { namesText, spanText } from '../../text/quantities.ts'
import { REPLICA_IS_OUT } from '../causes.ts'
import { type Circumstances, concluded, type Proposal } from '../kind.ts'
import { connectionRemedy } from '../known-errors.ts'
import { awaitStandbys, doctorCommand, propose, strictModeRemedies } from '../remedies.ts'
import type { Wording } from '../wording.ts'

/** What would remove a single point of failure. */
export type Redundancy =
  | { readonly needs: 'patience'; readonly unready: readonly string[] }
  | { readonly needs: 'DCS servers' }
  | { readonly needs: 'standby' | 'member' | 'setting'; readonly advice: string; readonly isSmall: boolean }

function redundancyRemedies(cure: Redundancy, around: Circumstances): readonly Proposal[] {
  if (cure.needs === 'patience')
    return [
      propose('wait', `Wait until ${namesText(cure.unready)} ${cure.unready.length === 1 ? 'streams' : 'stream'}.`),
    ]
  const accept = (what: string): Proposal =>
    propose('edit_config', `If the ${what} is meant to be this small, set expect_redundancy to false.`)
  if (cure.needs === 'DCS servers')
    return [propose('repair_dcs', 'Run the DCS on at least three hosts, with one server on each.'), accept('DCS')]
  return [
    propose(cure.needs === 'setting' ? 'edit_config' : 'add_member', cure.advice),
    ...strictModeRemedies(around).filter(({ action }) => cure.needs === 'standby' && action === 'disable_strict_mode'),
    ...(cure.isSmall ? [accept('cluster')] : []),
  ]
}

export const RESET_LOCAL_COMMITS =
  'Those commits wait for no standby, and a failover can lose them. Reset it unless that is intended.'

const BARRED = `delayed, more than ${FAR_MS} ms from the primary, or kept out by a tag`

export const REDUNDANCY = {
  no_successor: concluded<{ readonly objections: readonly string[]; readonly isUncertain: boolean }>({
    severity: ({ isUncertain }) => (isUncertain ? 'warning' : 'error'),
    meaning: 'No member could take over.',
    remedy: 'Repair a standby.',
    causes: {
      replica: [...REPLICA_IS_OUT, 'no_answer', 'lagging', 'wal_incomplete'],
      any: ['dcs_write_fails', 'no_standby'],
    },
    say: ({ isUncertain }) =>
      isUncertain ? 'it is unknown whether a member could take over now' : 'no member could take over now',
    remedies({ objections, isUncertain }, around) {
      const why = objections.length === 0 ? '' : ` ${objections.join('; ')}.`
      if (isUncertain) return [propose('inspect', why.trim())]
      return [awaitStandbys(around) ?? propose('repair_standby', `If the leader is lost, there is no primary.${why}`)]
    },
  }),
  no_standby: concluded({
    severity: 'error',
    meaning: 'In strict mode, commits wait for a standby.',
    remedy: 'Start or repair one.',
    causes: { own: ['clients_not_admitted'], replica: REPLICA_IS_OUT, keepsRemedies: true },
    say: () => 'commits wait, because no synchronous standby is connected and synchronous_mode_strict is on',
    remedies: (_, around) => strictModeRemedies(around),
  }),
  // The standby's own problem decides the exit code.
  single_copy: concluded<{ readonly leader: string }>({
    severity: 'note',
    meaning: 'New commits have one copy.',
    remedy: 'Repair a standby.',
    causes: { replica: REPLICA_IS_OUT },
    say: ({ leader }) => ({ headline: 'new commits have only one copy', detail: `no standby streams from ${leader}` }),
    remedies: ({ leader }) => [
      propose('repair_standby', `Until a standby streams, they are lost with the disk of ${leader}.`),
    ],
  }),
  no_redundancy: concluded<{ readonly risk: Wording; readonly cure: Redundancy; readonly isTolerated?: boolean }>({
    code: 'status',
    severity: ({ isTolerated }) => (isTolerated ? 'note' : 'warning'),
    meaning: 'Losing one host can stop all writes.',
    remedy: 'Add a host, or turn `expect_redundancy` off.',
    say: ({ risk }) => risk,
    remedies: ({ cure }, around) => redundancyRemedies(cure, around),
  }),
  link_broken: concluded<{ readonly link: string }>({
    code: 'status',
    severity: 'warning',
    meaning: 'Two standbys cannot reach each other.',
    remedy: 'Check the firewall.',
    say: ({ link }) => link,
    remedies: () => [
      propose(
        'repair_network',
        'A failover needs this connection. Check the firewall between them, and the connect_address.',
      ),
    ],
  }),
  login_refused: concluded<{
    readonly from: readonly string[]
    readonly to: readonly string[]
    readonly error: string
    /** The time since the latest of these logins was tried. */
    readonly ageMs: number
  }>({
    code: 'status',
    severity: 'warning',
    meaning: 'New replication connections fail.',
    remedy: 'Correct the password or `pg_hba.conf`.',
    say: ({ from, to, error, ageMs }) => ({
      headline: `new replication connections from ${namesText(from)} to ${namesText(to)} fail, and a failover needs them`,
      detail: ageMs < 5000 ? error : `${error} (last tried ${spanText(ageMs)} ago)`,
    }),
    remedies({ from, to, error }, around) {
      const known = connectionRemedy(error, { ...around, client: namesText(from), server: namesText(to) })
      return [
        known
          ? propose('repair', known)
          : propose('inspect', `Look for the cause in the PostgreSQL log of ${namesText(to)}.`),
        propose('inspect', 'Then try the logins again.', { command: doctorCommand(around) }),
      ]
    },
    command: (_, around) => doctorCommand(around),
  }),
  access_rules_differ: concluded<{ readonly leader: string; readonly others: readonly string[] }>({
    code: 'status',
    severity: 'note',
    meaning: "A standby's `pg_hba.conf` differs.",
    remedy: 'Add the missing rules.',
    say: ({ leader, others }) =>
      `pg_hba.conf on ${namesText(others)} differs from that on ${leader}, so a failover may lock clients out`,
    remedies: () => [
      propose(
        'inspect',
        'Compare the rules on these members, and add those that are missing. postgresql.pg_hba in the dynamic configuration keeps them equal.',
        { command: 'SELECT * FROM pg_hba_file_rules' },
      ),
    ],
  }),
  default_replication: concluded<{
    readonly isAsynchronous: boolean
    /** The members that have not agreed to the default. If there are none, no standby may be synchronous. */
    readonly awaited: readonly string[]
  }>({
    code: 'status',
    severity: 'note',
    meaning: 'The default quorum commit protects no commit.',
    remedy: 'Set `synchronous_mode`.',
    say({ isAsynchronous, awaited }) {
      if (!isAsynchronous) return { headline: 'no standby is synchronous by default', detail: `each is ${BARRED}` }
      const headline = 'the cluster names no synchronous_mode and stays asynchronous'
      return awaited.length === 0
        ? { headline, detail: `each standby is ${BARRED}` }
        : `${headline} until the agents on ${namesText(awaited)} run 6.0 or later and agree`
    },
    remedies: () => [
      propose(
        'edit_config',
        'Set synchronous_mode to quorum, so that commits wait for a standby at any distance, or to false for failovers that can lose commits.',
      ),
    ],
  }),
  local_commits: concluded<{ readonly sources: readonly string[] }>({
    code: 'status',
    severity: 'note',
    meaning: '`synchronous_commit` lets commits skip the standbys.',
    remedy: 'Reset it.',
    say: ({ sources }) => `synchronous_commit is off or local by ${sources.join(', ')}`,
    remedies: () => [propose('edit_config', RESET_LOCAL_COMMITS)],
  }),
  cancelled_commits: concluded<{ readonly text: string; readonly todo: string }>({
    code: 'status',
    severity: 'note',
    meaning: 'A failover can lose cancelled commits.',
    remedy: 'Load `matriarch_commit_wait` in all sessions.',
    say: ({ text }) => ({ headline: 'a failover can lose a commit that its client has cancelled', detail: text }),
    remedies: ({ todo }) => [propose('repair', todo)],
  }),
  fast_failover_unarmed: concluded<{ readonly because: string; readonly ttlMs: number }>({
    code: 'status',
    severity: 'note',
    meaning: 'Fast failover is not active.',
    remedy: 'Remove the named obstacle.',
    say: ({ because }) => ({ headline: 'Fast failover is not active', detail: `${because}.` }),
    remedies: ({ ttlMs }) => [propose('wait', `Until it is, a failover waits for ttl (${spanText(ttlMs)}).`)],
  }),
  fast_failover_slower: concluded<{ readonly timeout: number; readonly reason: string }>({
    code: 'status',
    severity: 'note',
    meaning: 'Fast failover uses a longer timeout for now.',
    remedy: 'Wait.',
    say: ({ timeout, reason }) => ({
      headline: `Fast failover is active with a timeout of ${timeout} s for now`,
      detail: `${reason}.`,
    }),
    remedies: () => [
      propose('wait', 'The primary changes to the shorter fast_failover_timeout by itself when that can hold.'),
    ],
  }),
}
