import { lockOwner } from '../../cluster/keys/view.ts'
import { parseWorkProgress } from '../../cluster/reports/work-progress.ts'
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { readSnapshot } from '../dcs/reading.ts'
import { allTargets, type Target } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callMember, hasStatus, QUICK_MS } from '../members/calls.ts'
import type { Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress-display.ts'
import { awaitBackup } from './backup-wait.ts'

const POLL_MS = 2000
/**
 * How long to wait while the member neither runs a backup or restore test nor accepts the request for one. Once the work runs, the member enforces
 * its own deadline.
 */
const IDLE_LIMIT_MS = 180_000

/** `full` is a full backup, and `test` a restore test. */
type Work = 'full' | 'test'
type Find = (backups: readonly JsonObject[]) => JsonObject | undefined

/**
 * Waits for a full backup and its restore test, and returns the backup's label. The agents do both by themselves, so each is requested only
 * if it is neither done nor under way.
 */
export async function firstBackup(session: Session, cluster: string): Promise<string> {
  const { terminal } = session
  terminal.write('Waiting for a full backup\n')
  await awaitListed(session, cluster, 'full', (backups) => backups.findLast(isUsable))
  terminal.write('Waiting for its restore test\n')
  const findTested: Find = (backups) => backups.findLast((one) => isUsable(one) && isObject(one['test']))
  await awaitListed(session, cluster, 'test', findTested)
  // `matriarchctl backups` asks the leader, which learns of a replica's restore test some seconds later. So this waits until the leader lists the
  // test.
  return textForm((await awaitListed(session, cluster, 'nothing', findTested))['label'])
}

/** A backup is usable if its tool has reported no errors, and it has not failed a restore test. An untested one counts. */
function isUsable({ has_errors: hasErrors, test }: JsonObject): boolean {
  return hasErrors !== true && !(isObject(test) && test['problem'] !== null)
}

/** Polls a member's list of backups until `find` matches one, and requests `work` if the member stays idle. With `nothing` it only waits. */
async function awaitListed(session: Session, cluster: string, work: Work | 'nothing', find: Find): Promise<JsonObject> {
  const { clock, signal } = session
  const display = new ProgressDisplay(session)
  let activeAt = clock.now()
  let [idlePolls, wasRequested] = [0, false]
  try {
    for (; ; await clock.sleep(POLL_MS, signal)) {
      signal.throwIfAborted()
      const target = await memberFor(session, cluster, work)
      const report = target ? await reportOf(session, target) : 'the cluster has no leader'
      const { backups, running }: JsonObject = typeof report === 'string' ? {} : report
      const found = find(Array.isArray(backups) ? (backups as readonly Json[]).filter(isObject) : [])
      if (found) return found
      // `running` is the member's present backup or test. It is `null` if the member is idle, and undefined if there is no report.
      idlePolls = running === null ? idlePolls + 1 : 0
      let reason = typeof report === 'string' ? report : 'the repository does not list the result'
      // The work is requested only after two polls have found the member idle, because it may be about to begin by itself.
      if (target && idlePolls > 1 && !wasRequested && work !== 'nothing') {
        display.clear()
        const refusal = await requestWork(session, target, work)
        wasRequested = refusal === null
        if (refusal === null) activeAt = clock.now()
        else reason = refusal
      }
      if (isObject(running)) activeAt = clock.now()
      if (elapsedMs(activeAt, clock.now()) > IDLE_LIMIT_MS)
        throw new CtlError(`After ${IDLE_LIMIT_MS / 1000} s ${reason}`)
      const progress = isObject(running) ? parseWorkProgress(running['progress']) : null
      if (progress) display.showProgress(progress)
      else display.show([`Waiting: ${reason}`])
    }
  } finally {
    display.clear()
  }
}

/** Picks the member as the agents do. The leader takes backups, and the first running replica by name tests them. */
async function memberFor(session: Session, cluster: string, work: Work | 'nothing'): Promise<Target | undefined> {
  const members = allTargets(await readSnapshot(session, cluster, null))
  const leader = members.find(({ name, group }) => name === lockOwner(group.view))
  const replica = members.find((one) => one !== leader && one.member.data.state === 'running')
  return (work === 'test' && leader && replica) || leader
}

/** Returns the member's answer to `GET /backups`, or why there is none. */
async function reportOf(session: Session, target: Target): Promise<JsonObject | string> {
  const call = { method: 'GET', endpoint: 'backups', body: null, limitMs: QUICK_MS } as const
  const answer = await callMember(session, target, call)
  const report = answer.kind === 'answered' && answer.status === 200 ? parseJson(answer.body) : null
  return isObject(report)
    ? report
    : `${target.name}: ${answer.kind === 'answered' ? answer.body.trim() : answer.reason}`
}

/** Requests the work and waits for it. Returns the member's refusal, or `null` when the work is done. Throws a CtlError if the work fails. */
async function requestWork(session: Session, target: Target, work: Work): Promise<string | null> {
  const answer = await callMember(session, target, {
    method: 'POST',
    endpoint: 'backups',
    body: { work },
    limitMs: QUICK_MS,
  })
  if (!hasStatus(answer, 202))
    return `${target.name}: ${answer.kind === 'answered' ? answer.body.trim() : answer.reason}`
  await awaitBackup(session, target.name, () => reportOf(session, target))
  return null
}
