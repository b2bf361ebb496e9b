import type { JsonObject } from '../../cluster/text/json.ts'
import { printTimestamp, type Timestamp } from '../../cluster/text/timestamp.ts'
import { parseInteger } from '../../cluster/text/values.ts'
import { parseVersionLimit } from '../../cluster/text/version-limit.ts'
import {
  choice,
  defineCommand,
  FORCE_OPTION,
  flag,
  GROUP_OPTION,
  optional,
  text,
  variadic,
  withDefault,
} from '../cli/command.ts'
import { clusterName, readSnapshot } from '../dcs/reading.ts'
import { loopWaitSeconds, type Snapshot, type Target } from '../dcs/snapshot.ts'
import { CtlError, UsageError } from '../errors.ts'
import { callMember, hasStatus, reportFailure } from '../members/calls.ts'
import { ROLE_FILTERS } from '../members/roles.ts'
import { nameList, selectMembers } from '../members/selection.ts'
import { inRestartOrder } from '../restart/restart-order.ts'
import { restartInTurn } from '../restart/rolling-restart.ts'
import { rollingUpdate } from '../restart/rolling-update.ts'
import type { MemberAnswer, Session } from '../session.ts'
import { askText, requireYes } from '../term/prompts.ts'
import { exampleTime, parseScheduled } from '../term/time-text.ts'

/** A server may have to write a long checkpoint before it stops, and to replay much before it starts. */
const STOP_AND_START_MS = 1_200_000

/** Restarts members one after another, now or at a scheduled time. With `--rolling`, the leader is restarted by a switchover (spec ctl.md 8.11). */
export default defineCommand({
  description: 'Restart the PostgreSQL servers of members.',
  arguments: { cluster: optional('CLUSTER_NAME'), members: variadic('MEMBER_NAMES') },
  options: {
    group: GROUP_OPTION,
    role: withDefault(choice('--role, -r', ROLE_FILTERS, 'Leave out the members in other roles'), 'any'),
    any: flag('--any', 'Pick one of the selected members at random'),
    scheduled: text('--scheduled', 'Restart later, at a time such as 2030-05-01T02:00+00:00'),
    pgVersion: text(
      '--pg-version',
      'Leave out the members that already run this PostgreSQL version, such as 17.4, or a later one',
    ),
    pending: flag('--pending', 'Leave out the members that are not marked Pending restart'),
    rolling: flag('--rolling', 'Restart the pending or the named members, and the leader by a switchover'),
    timeout: text(
      '--timeout',
      'How long the start may take before a leader fails over; replaces primary_start_timeout',
    ),
    wait: flag('--wait', 'Wait until the members are in service again'),
    force: FORCE_OPTION,
  },
  async run(session, args, options) {
    const { clock } = session
    const { group, role, force, wait } = options
    if (wait && options.scheduled) throw new CtlError('--wait and --scheduled are mutually exclusive options')
    if (args.cluster === null && !options.rolling) throw new UsageError("Missing argument 'CLUSTER_NAME'.")
    if (options.rolling && (options.scheduled !== null || options.pgVersion !== null || options.any || role !== 'any'))
      throw new CtlError('--rolling cannot be combined with --scheduled, --pg-version, --any or --role')
    const snapshot = await readSnapshot(session, clusterName(session, args.cluster), group)
    const selected = await selectMembers(session, snapshot, { action: 'restart', names: args.members, role, force })
    const timeout = options.timeout === null ? {} : { timeout: options.timeout }
    const limitMs = STOP_AND_START_MS + (parseInteger(options.timeout ?? '0', 's') ?? 0) * 1000
    if (options.rolling) {
      const order = { names: args.members, onlyPending: options.pending || args.members.length === 0, force }
      // A member that has become the leader meanwhile must not be restarted, so the request demands the role `replica`.
      const body = { role: 'replica', ...timeout }
      return rollingUpdate(session, snapshot, order, (target) =>
        callMember(session, target, { method: 'POST', endpoint: 'restart', body, limitMs }),
      )
    }
    const at = parseScheduled(await scheduleText(session, options), clock.wallMs())
    // For a scheduled restart `--pending` filters nothing here, because each member checks its own mark when the time comes.
    const pending = options.pending && !at ? selected.filter(({ member }) => member.data.pendingRestart) : selected
    if (options.pending && !at && pending.length === 0)
      session.log.warning(
        `No member is marked with Pending restart, none is restarted. After a change the mark comes within ${loopWaitSeconds(snapshot.groups[0])} s`,
      )
    const members = inRestartOrder(options.any ? oneOf(pending, session.random.next()) : pending)
    if (!force) await confirmRestart(session, [...new Set(members)], at, options.pending)
    const body: JsonObject = {
      ...(options.pending ? { restart_pending: true } : {}),
      ...(await versionCondition(session, options)),
      ...(at ? { schedule: printTimestamp(at) } : {}),
      ...timeout,
    }
    if (at && isPaused(snapshot)) throw new CtlError("Can't schedule restart in the paused state")
    if (!at) return restartInTurn(session, members, (target) => restart(session, target, body, limitMs), wait)
    for (const target of new Set(members)) {
      if (force && target.member.data.scheduledRestart) await dropSchedule(session, target)
      await restart(session, target, body, limitMs)
    }
  },
})

/** The time of the restart as text: `--scheduled`, or the user's answer. With `--force` alone it is `null`, which means now. */
async function scheduleText(
  session: Session,
  { scheduled, force }: { readonly scheduled: string | null; readonly force: boolean },
): Promise<string | null> {
  if (scheduled !== null || force) return scheduled
  const example = exampleTime(session.clock.wallMs())
  return askText(session.terminal, `When should the restart take place (e.g. ${example}) `, 'now')
}

/** Picks one member by `chance`, a random number from 0 to below 1. */
function oneOf(members: readonly Target[], chance: number): Target[] {
  const one = members[Math.floor(chance * members.length)]
  return one ? [one] : []
}

async function confirmRestart(
  session: Session,
  members: readonly Target[],
  at: Timestamp | null,
  pending: boolean,
): Promise<void> {
  const question = !at
    ? `Are you sure you want to restart members ${nameList(members)}?`
    : pending
      ? 'The nodes needing a restart will be identified at the scheduled time, and might be different from the ones showing pending restart right now. Is this fine?'
      : `Are you sure you want to schedule restart of members ${nameList(members)} at ${printTimestamp(at, ' ')}?`
  await requireYes(session.terminal, question, `Aborted ${at ? 'scheduled ' : ''}restart`)
}

/** The field of the request that limits the restart to members below a PostgreSQL version. The result is empty if no version is given. */
async function versionCondition(
  session: Session,
  { pgVersion, force }: { readonly pgVersion: string | null; readonly force: boolean },
): Promise<JsonObject> {
  const question = 'Restart if the PostgreSQL version is less than provided (e.g. 9.5.2) '
  const version = pgVersion ?? (force ? '' : await askText(session.terminal, question, ''))
  if (version === '') return {}
  // Each member decides for itself whether it accepts blanks around the numbers.
  const limit = parseVersionLimit(version.trim().replace(/\s*\.\s*/g, '.'))
  if (limit.kind === 'refused') throw new CtlError(limit.text)
  return { postgres_version: version }
}

function isPaused({ groups: [main] }: Snapshot): boolean {
  return main.settings.paused
}

async function dropSchedule(session: Session, target: Target): Promise<void> {
  const answer = await callMember(session, target, { method: 'DELETE', endpoint: 'restart' })
  if (!hasStatus(answer, 200)) reportFailure(session, `flush scheduled restart for member ${target.name}`, answer)
}

async function restart(session: Session, target: Target, body: JsonObject, limitMs: number): Promise<MemberAnswer> {
  const { terminal } = session
  const { name } = target
  const answer = await callMember(session, target, { method: 'POST', endpoint: 'restart', body, limitMs })
  if (hasStatus(answer, 200)) terminal.write(`Success: restart on member ${name}\n`)
  else if (hasStatus(answer, 202)) terminal.write(`Success: restart scheduled on member ${name}\n`)
  else if (hasStatus(answer, 409)) {
    terminal.write(`Failed: another restart is already scheduled on member ${name}\n`)
    session.recordFailure()
  } else reportFailure(session, `restart for member ${name}`, answer)
  return answer
}
