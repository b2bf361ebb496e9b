import type { JournalSteps, Verdict } from '../../cluster/reports/journal-event.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { blockerWords, causeWords } from '../stall-words.ts'
import { type JournalEvent, numberOf, textOf, type UntrustedDetail } from './events.ts'
import { isNotable } from './notable.ts'

/**
 * Turns each event of an agent's journal into a line of the timeline of `matriarchctl why`. Any release may have
 * written the event, so each field of its detail may be missing or have another type.
 */

/**
 * The text for each step that the journal can hold, by the event's `kind` and then its `what`. A missing step is a
 * compile error.
 */
type StepWords = {
  readonly [K in keyof JournalSteps]: {
    readonly [W in keyof JournalSteps[K]]: (detail: UntrustedDetail<JournalSteps[K][W]>) => string
  }
}

const STEP_TEXTS: StepWords = {
  saw: {
    leader: ({ from, to, ttlMs, wasShutDown }) => {
      const before = textOf(from)
      if (textOf(to) !== null) return `saw that ${textOf(to)} has the leader lock${before ? `, after ${before}` : ''}`
      if (wasShutDown === true) return `saw that the leader lock of ${before} is gone, after a clean shutdown`
      const ttl = numberOf(ttlMs)
      return `saw that the leader lock of ${before ?? 'an unknown member'} is gone${ttl === null ? '' : ` (leases last ${ttl / 1000} s)`}`
    },
    'last leader': ({ member }) => `read in the DCS that ${valueText(member)} had led last`,
    'PostgreSQL is not running': ({ role, holdsLock }) =>
      `saw that PostgreSQL does not run (it was ${textOf(role) ?? 'without a role'}${holdsLock === true ? ', with the leader lock' : ''})`,
    'backend crashed': () =>
      'saw that PostgreSQL had ended all sessions because one process crashed or was killed, as by the OOM killer',
    'lease guard struck': () => 'the lease guard killed PostgreSQL, for the agent had not renewed its lease in time',
    'stall began': ({ cause, detail }) => `detected: ${causeWords(cause)}${because(detail)}`,
    'stall ended': ({ cause, forMs }) => `over after ${duration(numberOf(forMs) ?? 0)}: ${causeWords(cause)}`,
    'synchronous standby stalled': ({ member, stalledMs, lagBytes }) =>
      `saw that synchronous standby ${valueText(member)} had confirmed no WAL for ${duration(numberOf(stalledMs) ?? 0)} (${valueText(lagBytes)} bytes behind)`,
    pause: ({ isPaused }) => `saw that the cluster was ${isPaused === true ? 'paused' : 'resumed'}`,
    'standby caught up': ({ member }) => `saw that standby ${valueText(member)} has caught up after its stall`,
    'promotion stalled': ({ pendingBytes }) =>
      `its promotion is stuck: WAL replay stands still with ${valueText(pendingBytes)} bytes left`,
    'commits wait for a standby': ({ doWait }) =>
      `its commits ${doWait === true ? 'wait' : 'may not wait'} for a standby`,
    'rejoin of the site': () => 'saw that it has to set its data aside and copy the partner site',
    'promotion finished': () => 'finished its promotion',
    'leader key revoked': ({ leader }) => `was told that the replicas had revoked the leader lock of ${textOf(leader)}`,
    'peer lease expired': ({ because: reason, lost }) =>
      `the lease guard had suspended PostgreSQL (${valueText(reason)}), and ${lost === true ? 'killed it because the leader lock was lost' : 'resumed it because the leader lock was not revoked'}`,
    'store unreachable': ({ reason }) => `got no answer from the DCS${because(reason)}`,
    problems: ({ texts }) => {
      const reported = Array.isArray(texts) ? texts.flatMap((text) => textOf(text) ?? []) : []
      return reported.length > 0 ? `reported: ${reported.join('; ')}` : 'no longer reports a problem'
    },
    'REST request': (detail) => `was asked by ${askerWords(detail)}: ${valueText(detail.request)}`,
    'failover request': ({ leader, member }) => `saw the request${fromToPhrase(leader, member)}`,
    'no initialize key, yet there may be data': ({ member }) =>
      `makes no new cluster: the DCS knows of none, but ${textOf(member) ?? 'another member'} may have data`,
  },
  asked: {
    'acquire lock': (detail) => lockCallText(detail, TAKE_LOCK),
    'take lock': (detail) => lockCallText(detail, TAKE_LOCK),
    'renew lock': (detail) =>
      lockCallText(detail, {
        wish: 'renew its leader lock',
        done: 'renewed its leader lock',
        refused: 'lost the leader lock',
      }),
  },
  decided: {
    'stand back': ({ because: reason, rule }) =>
      `did not stand for leader: ${textOf(reason) ?? 'no reason was noted'}${textOf(rule) === null ? '' : ` [rule ${textOf(rule)}]`}`,
    'fail over stalled primary': () => 'decided to fail over from its stalled PostgreSQL',
    'keep stalled primary': ({ blockedBy }) => `kept the leader lock despite the stall: ${blockerWords(blockedBy)}`,
    'refuse request': ({ because: reason, leader, candidate }) =>
      `refused a request to switch over${fromToPhrase(leader, candidate)}${because(reason)}`,
    'history diverged': ({ because: reason, switchpoint }) => {
      const point = numberOf(switchpoint)
      const from = point === null ? '' : `, from ${lsnText(point)} on`
      return `its WAL is not part of the leader's${from}: it can not follow as it is (${textOf(reason) ?? ''})`
    },
    'history is a prefix of the leader': () => "can follow the leader: its WAL is part of the leader's",
  },
  did: {
    'start agent': ({ version }) => `the agent was started${textOf(version) ? ` (version ${textOf(version)})` : ''}`,
    'begin action': (detail) => `began: ${actionText(detail)}`,
    'end action': (detail) => {
      const ms = numberOf(detail.tookMs)
      const time = ms === null ? '' : ` after ${duration(ms)}`
      return detail.failed === true
        ? `failed${time}: ${actionText(detail)} (its log says more)`
        : `ended: ${actionText(detail)}${time}`
    },
    'accept request': ({ action, candidate }) =>
      `accepted a ${textOf(action) ?? 'request'}${fromToPhrase(undefined, candidate)}`,
    'dismiss request': ({ because: reason }) => `dismissed a request: ${textOf(reason) ?? 'its time is over'}`,
    demote: ({ mode }) => `began to demote itself${DEMOTION_MODE_TEXTS[textOf(mode) ?? ''] ?? ''}`,
    // How many routers held their clients before a planned stop, and how long that took.
    'let clients wait': ({ routers, held, open, tookMs }) => {
      const left = numberOf(open) ?? 0
      const unended = left === 0 ? '' : `; ${left} ${left === 1 ? 'transaction' : 'transactions'} had not ended`
      return `let clients wait at ${valueText(held)} of ${valueText(routers)} poolers, in ${duration(numberOf(tookMs) ?? 0)}${unended}`
    },
    'stop PostgreSQL': ({ mode, outcome, tookMs }) =>
      `${stopped(outcome)} (${textOf(mode) ?? ''}, ${duration(numberOf(tookMs) ?? 0)})`,
    'stop PostgreSQL for shutdown': ({ outcome }) => `its agent received a stop signal: ${stopped(outcome)}`,
    'revoke leader key': ({ leader, voters, silentMs }) =>
      `revoked the leader lock of ${valueText(leader)} after ${duration(numberOf(silentMs) ?? 0)} without a heartbeat, with the consent of ${list(voters)}`,
    'delete leader key': ({ outcome }) =>
      isDone(outcome) ? 'gave the leader lock back' : `tried to give the leader lock back: ${valueText(outcome)}`,
    'archive the shutdown checkpoint': ({ archived }) =>
      archived === true ? 'archived its last WAL file' : 'could not archive its last WAL file',
    restart: () => 'was asked to restart PostgreSQL',
    promote: ({ outcome, timeline }) =>
      `promotion: ${valueText(outcome)}${numberOf(timeline) === null ? '' : `, timeline ${numberOf(timeline)}`}`,
    'terminate sessions blocking replay': ({ pids }) =>
      `terminated the sessions that blocked WAL replay: pid ${list(pids)}`,
    'undo ALTER SYSTEM': ({ parameter, value }) =>
      `undid ${valueText(parameter)} = '${valueText(value)}', set by ALTER SYSTEM or in a file`,
    'turn on quorum commit': () => 'set synchronous_mode to quorum, the default, because the cluster named no mode',
    'reserve timeline': ({ timeline, outcome }) =>
      isDone(outcome)
        ? `reserved timeline ${valueText(timeline)}`
        : `could not reserve timeline ${valueText(timeline)}`,
    'win initialize': () => 'may make the new cluster: it was the first to say so in the DCS',
    'open new cluster': ({ systemIdentifier }) =>
      `opened the new cluster, system identifier ${valueText(systemIdentifier)}`,
    clone: ({ source, cloned }) =>
      cloned === true
        ? `copied the data ${valueText(source)}`
        : `failed to copy the data ${valueText(source)} (its log says why)`,
    pg_rewind: ({ source, outcome, reason }) =>
      `pg_rewind from ${textOf(source) ?? '?'}: ${valueText(outcome)}${because(reason)}`,
    'save diverged WAL': ({ commits, save_error: error }) =>
      `${error ? 'could not save all of' : 'saved'} its diverged WAL (commits: ${valueText(commits)})`,
    'throw away WAL': ({ timeline, from, to, by }) =>
      `gives up what only it has: WAL of timeline ${valueText(timeline)} from ${lsnText(numberOf(from))} to ${lsnText(numberOf(to))}, by ${valueText(by)}`,
    'upgrade in place': ({ phase, from, to, because: reason }) => {
      if (phase === 'upgraded')
        return `upgraded its data in place, from PostgreSQL ${valueText(from)} to ${valueText(to)}`
      return phase === 'returned'
        ? `took the cluster back from PostgreSQL ${valueText(to)} to ${valueText(from)}, with the data that it had kept`
        : `aborted the upgrade to PostgreSQL ${valueText(to)}${because(reason)}`
    },
    'admit clients': ({ isOpen }) =>
      isOpen === true
        ? 'opened this cluster to clients; the other cluster of the upgrade is closed'
        : 'closed this cluster, so that clients can move to the other cluster of the upgrade',
    'keep the data': ({ because: reason }) => `kept its data and was not reinitialized${because(reason)}`,
    'ask failsafe': ({ asked, accepted }) =>
      `asked ${list(asked)} whether it may go on without the DCS; agreed: ${list(accepted) || 'none'}`,
    'end failsafe': ({ asked, released }) =>
      `has shut down, so ${list(asked)} need not wait for it in failsafe mode; released: ${list(released) || 'none'}`,
    'write sync key': ({ leader, voters, outcome }) =>
      `${isDone(outcome) ? 'noted in the DCS' : 'could not note in the DCS'} which members have every commit: ${[textOf(leader), list(voters)].filter(Boolean).join(', ')}`,
    'set synchronous_standby_names': ({ text }) => `set synchronous_standby_names to ${textOf(text) ?? 'nothing'}`,
  },
}

/** Returns the text of one step, or `null` if the step is not shown. */
export function stepWords(event: JournalEvent): string | null {
  if (!isNotable(event)) return null
  // A `result` is the outcome of a cycle, and `what` is its rule. `considered` is an election's verdict on the member `what`.
  if (event.kind === 'result') return `${textOf(event.detail.text) ?? event.what} [rule ${event.what}]`
  if (event.kind === 'considered') return `considered ${event.what}: ${candidateVerdictText(event.detail)}`
  const { kind, what } = event
  const words: Readonly<Record<string, (detail: JsonObject) => string>> = STEP_TEXTS[kind]
  const detail: JsonObject = isObject(event.detail) ? event.detail : {}
  return Object.hasOwn(words, what) ? (words[what]?.(detail) ?? null) : unknownStep(kind, what, detail)
}

/** A step that only a newer agent knows is shown unchanged. */
function unknownStep(kind: string, what: string, detail: JsonObject): string {
  const shown = Object.entries(detail).map(([key, value]) => `${key} ${valueText(value)}`)
  return `${kind} ${what}${shown.length === 0 ? '' : ` (${shown.join(', ')})`}`
}

interface LockCallTexts {
  readonly wish: string
  readonly done: string
  readonly refused: string
}

const TAKE_LOCK: LockCallTexts = {
  wish: 'give it the leader lock',
  done: 'got the leader lock',
  refused: 'did not get the leader lock',
}

function lockCallText(
  { answer, reason }: UntrustedDetail<{ readonly answer: string; readonly reason: string }>,
  { wish, done, refused }: LockCallTexts,
): string {
  if (isDone(answer)) return done
  if (answer === 'refused') return `${refused}${because(reason)}`
  return `asked the DCS to ${wish} and got no usable answer${because(reason)}`
}

const isDone = (outcome: Json | undefined): boolean => outcome === 'done'

function because(reason: Json | undefined): string {
  return textOf(reason) === null ? '' : `: ${textOf(reason)}`
}

function stopped(outcome: Json | undefined): string {
  return outcome === 'stopped' ? 'stopped PostgreSQL' : `did not stop PostgreSQL: ${valueText(outcome)}`
}

/** Older agents write no `text`, and put the log's wording into `action`. */
export function actionText({
  text,
  action,
}: UntrustedDetail<{ readonly action: string; readonly text: string }>): string {
  const reported = textOf(text) ?? textOf(action) ?? 'something'
  // The log uses Patroni's wording for every start of a standby, which misleads after a clean reboot.
  return reported === longAction('start-replica').text ? 'starting as a standby' : reported
}

const DEMOTION_MODE_TEXTS: Readonly<Record<string, string>> = {
  graceful: ' cleanly',
  immediate: ' at once, and gives the leader lock away',
  'immediate-nolock': ' at once, for it no longer has the leader lock',
  'demote-cluster': ' to a standby leader',
  offline: ' at once, for it can not know whether it still has the leader lock',
}

/** `admin at 192.0.2.7` */
export function askerWords({
  by,
  from,
}: UntrustedDetail<{ readonly by: string | null; readonly from: string }>): string {
  return `${textOf(by) ?? 'an unknown client'} at ${textOf(from) ?? 'an unknown address'}`
}

const lsnText = (lsn: number | null): string => (lsn === null ? '?' : printLsn(lsn as Lsn))

const list = (value: Json | undefined): string => (Array.isArray(value) ? value.map(valueText).join(', ') : '')

/** The text for each verdict on a member. `bytes` is the distance between its WAL position and that of the member that has judged it. */
const VERDICTS: Readonly<Record<Verdict, (bytes: number | null, timeline: number | null) => string>> = {
  fit: () => 'could take over',
  unreachable: () => 'does not answer',
  primary: () => 'is a primary that still runs: no member may take over',
  'passed-over': () => 'is on a timeline that was passed over: nothing was acknowledged there',
  ahead: (bytes) => (bytes === null ? 'is ahead' : `is ${bytes} bytes ahead`),
  behind: (bytes) => (bytes === null || bytes === 0 ? 'is behind' : `is ${bytes} bytes behind`),
  equal: () => 'has as much WAL, and no higher priority',
  'equal-with-priority': () => 'has as much WAL and a higher priority',
  'equal-in-preferred-site': () => 'has as much WAL and is in the preferred site',
  'not-allowed': () => 'must not be promoted (nofailover)',
  'watchdog-failed': () => 'has a watchdog that does not work',
  'not-synchronous': () => 'is no synchronous standby',
  'too-few-votes': () => 'may lack commits: too few standbys of the quorum answer',
  'too-far-behind': (bytes) => (bytes === null ? 'is too far behind' : `is too far behind: ${bytes} bytes`),
  'old-timeline': (_, timeline) => `is on an old timeline (${timeline ?? 'unknown'})`,
}

/** Why a member could or could not take over. */
export function candidateVerdictText(detail: Extract<JournalEvent, { readonly kind: 'considered' }>['detail']): string {
  const theirs = numberOf(detail.lsn)
  const own = numberOf(detail.ownLsn)
  const verdict = textOf(detail.verdict) ?? ''
  const words: Readonly<Record<string, (typeof VERDICTS)[Verdict]>> = VERDICTS
  const bytes = theirs === null || own === null ? null : Math.abs(theirs - own)
  return Object.hasOwn(words, verdict) ? (words[verdict]?.(bytes, numberOf(detail.timeline)) ?? verdict) : verdict
}

/** Returns text such as ` from db1 to db2`, without a name that is unknown. */
export function fromToPhrase(leader: Json | undefined, candidate: Json | undefined): string {
  const from = textOf(leader)
  const to = textOf(candidate)
  return `${from ? ` from ${from}` : ''}${to ? ` to ${to}` : ''}`
}

function valueText(value: Json | undefined): string {
  return typeof value === 'string' ? value : JSON.stringify(value ?? '?')
}

export function duration(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`
  return ms < 60_000
    ? `${(ms / 1000).toFixed(1)} s`
    : `${Math.floor(ms / 60_000)} min ${Math.round((ms % 60_000) / 1000)} s`
}
