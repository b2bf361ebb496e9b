/* The stalls that a member measures: PostgreSQL runs, but makes no progress. */

import type { Loss } from '../../reports/problem.ts'
import type { Stall, StallCause } from '../../reports/progress.ts'
import { commandLine } from '../../text/command-line.ts'
import { spanText } from '../../text/quantities.ts'
import { REPLICA_IS_OUT } from '../causes.ts'
import { type Circumstances, type Concluded, type Kind, type Proposal } from '../kind.ts'
import { LEAVE_SUSPENDED, OWN_NAMES_REMEDY, propose } from '../remedies.ts'

export interface StallFacts extends Stall {
  /** Quotes the user's own `synchronous_standby_names`, if there is one. */
  readonly ownNames: string | null
  /** The manual failover that would end the stall of a primary. */
  readonly failover: { readonly candidate: string; readonly loses: Loss | null } | null
}

interface StallKind extends Pick<Kind, 'remedy' | 'causes'> {
  /** A noun phrase, so that `status` and `why` can use it in any tense. */
  readonly words: string
  /** The remedy on screens, if it says more than the manual's. */
  readonly advise?: (stall: StallFacts, around: Circumstances) => string | null
}

const STALL_KINDS: Readonly<Record<StallCause, StallKind>> = {
  disk_stalled: {
    words: 'disk stalled',
    remedy: 'Check the storage.',
    advise: () => 'Check its storage and the kernel log (dmesg), and whether a snapshot has frozen the file system.',
  },
  not_responding: {
    words: 'PostgreSQL not responding',
    remedy: 'Check its processes and log.',
    advise({ isProcessHalted }, { hasFastFailover }) {
      if (hasFastFailover) return LEAVE_SUSPENDED
      return isProcessHalted
        ? 'Check the state of its PostgreSQL processes: T is stopped (send SIGCONT), D waits for storage.'
        : 'The cause is unknown. Check the PostgreSQL log, the load of its host, and DNS if log_hostname is on.'
    },
  },
  login_fails: {
    words: 'PostgreSQL refusing every login',
    remedy: 'Check its storage for the missing or damaged file.',
    // The name of a shared memory segment is the same in every language.
    advise: ({ detail }) =>
      /shared memory|\/PostgreSQL\.\d|pg_dynshmem/.test(detail)
        ? 'A restart cures lost shared memory: set RemoveIPC=no in logind.conf.'
        : null,
  },
  unreachable: {
    words: 'PostgreSQL port unreachable',
    remedy: 'Check the firewalls.',
    advise: () => 'Check the firewalls at both ends, the network between them, and postgresql.connect_address.',
  },
  wal_stalled: {
    words: 'WAL flush stalled',
    remedy: 'Check the storage of pg_wal, and the wait events in pg_stat_activity.',
  },
  commits_wait: {
    words: 'commits waiting for a synchronous standby',
    remedy: 'Check that standby.',
    causes: { own: ['clients_not_admitted', 'no_standby'], replica: REPLICA_IS_OUT },
    advise: ({ ownNames }) =>
      ownNames
        ? `${ownNames}, and no agent replaces a standby that it names. ${OWN_NAMES_REMEDY}`
        : 'Check the synchronous standby. Commits continue when it catches up or is replaced.',
  },
  replay_stuck: {
    words: 'WAL replay stuck',
    remedy: 'End the queries on it that conflict with recovery, or lower max_standby_streaming_delay.',
  },
  crash_loop: {
    words: 'PostgreSQL in a crash loop',
    remedy: 'Find the crashing query or the OOM kill.',
    causes: { own: ['disk_full', 'cannot_start'] },
    advise: () =>
      'Find the crashing query or the OOM kill in the PostgreSQL and kernel logs. Unless the disk is at fault, a failover would move the cause along.',
  },
  connections_full: {
    words: 'connection slots full',
    remedy: 'End idle sessions, or use a pooler.',
    advise: () =>
      'End idle sessions, use a pooler, or raise max_connections, which needs a restart. A failover does not help: the clients would fill the new primary too.',
  },
  logins_wait: {
    words: 'logins wait for a lock',
    remedy: 'End the session that locks the catalog.',
    advise: () =>
      'End the VACUUM FULL, REINDEX or LOCK of a system catalog on the primary, or the transaction that it waits for. Use a session that is already open.',
  },
  connections_slow: {
    words: 'new connections slow',
    remedy: 'Check DNS and the load.',
    advise: () => 'Check DNS if log_hostname is on, the load of its host, and the rate of new connections.',
  },
  probe_unavailable: {
    words: 'health probe unavailable',
    remedy: "Read the agent's log.",
    causes: { own: ['disk_full'] },
    advise: () => 'PostgreSQL is not affected, but the agent may miss a stall until the probe runs again.',
  },
}

export function stallPhrase(cause: StallCause): string {
  return STALL_KINDS[cause].words
}

/** `disk stalled for 12 s` */
export function stallWords({ cause, forMs, confirmed }: Stall): string {
  // Until a second check confirms that the primary is unreachable, the fault may equally be on the standbys.
  const words = cause === 'unreachable' && !confirmed ? 'no reply from any standby' : stallPhrase(cause)
  return forMs < 1000 ? words : `${words} for ${spanText(forMs)}`
}

/** It uses a signal, because the DBA cannot log in to run SQL. */
function endBlocker(
  { pid, isActive }: NonNullable<Stall['blocker']>,
  { isOnKubernetes, member }: Circumstances,
): Proposal {
  const [text, kill] = isActive
    ? [`Cancel the statement of session ${pid}, and run it again at a quiet time.`, `kill -INT ${pid}`]
    : [`End session ${pid}, which rolls its transaction back.`, `kill -TERM ${pid}`]
  const command = isOnKubernetes ? commandLine`kubectl exec ${member ?? ''} -- sh -c ${kill}` : kill
  return propose('repair', text, { command })
}

function stallEntry(cause: StallCause, { words, advise, ...entry }: StallKind): Concluded<StallFacts> {
  return {
    ...entry,
    severity: cause === 'probe_unavailable' ? 'warning' : 'error',
    meaning: `${words.charAt(0).toUpperCase()}${words.slice(1)}.`,
    say: (stall) => ({
      headline: stallWords(stall),
      summary: stallWords({ ...stall, forMs: 0 }),
      ...(stall.detail !== '' && { detail: stall.detail }),
    }),
    remedies(stall, around) {
      if (stall.blocker) return [endBlocker(stall.blocker, around)]
      const repair = propose('repair', advise?.(stall, around) ?? entry.remedy)
      if (!stall.failover) return [repair]
      const { candidate: member, loses } = stall.failover
      const command = commandLine`matriarchctl failover ${around.scope} --candidate ${member}`
      return [repair, propose('failover', `Or fail over to ${member} now.`, { member, command, loses })]
    },
    // A script must not end a user's session.
    command: () => null,
  }
}

// The annotations keep this table out of the dashboard's page, which needs only the phrases.
export const STALLS = /* @__PURE__ */ Object.fromEntries(
  /* @__PURE__ */ Object.entries(STALL_KINDS).map(([cause, kind]) => [cause, stallEntry(cause as StallCause, kind)]),
) as Readonly<Record<StallCause, Concluded<StallFacts>>>
