// Requests backups and restore tests from the members, and waits for them.

import { isLocked, lockOwner } from '../../cluster/keys/view.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { parseEpochMs } from '../../cluster/text/timestamp.ts'
import { inOneLine } from '../../cluster/text/values.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { readGroup } from '../dcs/reading.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callMember, documentOf, hasStatus, reportFailure, textOf } from '../members/calls.ts'
import { statusOf } from '../members/live-status.ts'
import { leaderFirst } from '../members/roles.ts'
import { sleep } from '../poll.ts'
import type { MemberAnswer, Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress.ts'
import { BackupReport, type ListedBackup } from './report.ts'

const POLL_MS = 1000
const SILENCE_LIMIT_MS = 300_000

/** The member that does this work, as the agents choose it: a restore test goes to the first running replica by name, and all else to the leader. */
export function memberFor(group: Group, work: string): Target | undefined {
  const members = leaderFirst(group)
  const leader = members.find(({ name }) => name === lockOwner(group.view))
  const replicas = members.filter((one) => one !== leader && one.member.data.state === 'running')
  return (work === 'test' ? replicas.sort((a, b) => (a.name < b.name ? -1 : 1))[0] : null) ?? leader
}

export function requestWork(session: Session, target: Target, work: string): Promise<MemberAnswer> {
  return callMember(session, target, { method: 'POST', endpoint: 'backups', body: { work } })
}

/** Returns the member's backup report, or the reason why it gives none. */
export async function backupDocument(session: Session, target: Target): Promise<JsonObject | string> {
  const answer = await callMember(session, target, { method: 'GET', endpoint: 'backups' })
  if (answer.kind !== 'answered') return answer.reason
  // Patroni answers every path that it does not know with its status.
  if ('server_version' in (documentOf(answer) ?? {})) return 'it is run by Patroni, which makes no backups'
  return documentOf(answer, 200) ?? inOneLine(answer.body.trim() || `status ${answer.status}`, 200)
}

async function backupReport(session: Session, target: Target): Promise<BackupReport | string> {
  const document = await backupDocument(session, target)
  return typeof document === 'string' ? document : s.readFields(BackupReport, document)
}

/**
 * Shows the progress of the backup or test restore that a member has accepted, until it ends. The member enforces the deadline.
 * @throws {CtlError} unless the work succeeded
 */
export async function awaitBackup(session: Session, target: Target): Promise<void> {
  const { clock } = session
  const member = target.name
  const display = new ProgressDisplay(session)
  let heardAt = clock.now()
  try {
    for (; ; await sleep(session, POLL_MS)) {
      const report = await backupReport(session, target)
      if (typeof report === 'string') {
        if (elapsedMs(heardAt, clock.now()) > SILENCE_LIMIT_MS)
          throw new CtlError(`${member} has not answered for ${SILENCE_LIMIT_MS / 1000} s: ${report}`)
        display.show([`${member}: no answer`])
        continue
      }
      heardAt = clock.now()
      const { requested, running } = report
      if (!requested)
        throw new CtlError(
          `${member} cannot report the result: its agent was restarted, or is too old for --wait. See matriarchctl backups`,
        )
      if (requested.state === 'done') return
      if (requested.state === 'failed') throw new CtlError(`Failed on ${member}: ${requested.reason}`)
      if (running?.progress) display.showProgress(running.progress)
      else display.show([`${member}: waiting for the repository`])
    }
  } finally {
    display.clear()
  }
}

/** A restore needs a new backup, because those that ended after its recovery target contain data that the cluster no longer has. */
export async function backUpRestoredData(session: Session, leader: Target): Promise<void> {
  const answer = await requestWork(session, leader, 'incremental')
  if (hasStatus(answer, 202) || (await isBackingUpPresentData(session, leader)))
    session.terminal.write(`${leader.name} makes a backup of the restored data\n`)
  else reportFailure(session, 'backup of the restored data: matriarchctl backups --make incremental does it', answer)
}

/** An interrupted restore may have begun the backup. One that is older than the server's start may be of the replaced data. */
async function isBackingUpPresentData(session: Session, member: Target): Promise<boolean> {
  const [report, status] = await Promise.all([backupReport(session, member), statusOf(session, member)])
  if (typeof report === 'string' || report.running === null || report.running.work === 'test') return false
  const serverStartMs = parseEpochMs(status?.postmaster_start_time ?? '')
  return serverStartMs !== null && (parseEpochMs(report.running.since) ?? 0) > serverStartMs
}

const LISTING_POLL_MS = 2000
/**
 * How long to wait while the member neither runs a backup or restore test nor accepts the request for one. Once the work runs, the member enforces
 * its own deadline.
 */
const IDLE_LIMIT_MS = 180_000

/** `full` is a full backup, and `test` a restore test. */
type Work = 'full' | 'test'
type Find = (backups: readonly ListedBackup[]) => ListedBackup | undefined

/**
 * Waits for a full backup and its restore test, and returns the backup's label. The agents do both by themselves, so each is requested only
 * if it is neither done nor under way.
 */
export async function firstBackup(session: Session, cluster: string): Promise<string> {
  const { terminal } = session
  terminal.write('Waiting for a full backup\n')
  await awaitListed(session, cluster, 'full', (backups) => backups.findLast(isUsable))
  terminal.write('Waiting for its restore test\n')
  const findTested: Find = (backups) => backups.findLast((one) => isUsable(one) && one.test !== null)
  await awaitListed(session, cluster, 'test', findTested)
  // `matriarchctl backups` asks the leader, which learns of a replica's restore test some seconds later. So this waits until the leader lists the
  // test.
  return (await awaitListed(session, cluster, 'nothing', findTested)).label
}

/** A backup is usable if its tool has reported no errors, and it has not failed a restore test. An untested one counts. */
function isUsable({ hasErrors, test }: ListedBackup): boolean {
  return !hasErrors && (test === null || test.problem === null)
}

/** Polls a member's list of backups until `find` matches one, and requests `work` if the member stays idle. With `nothing` it only waits. */
async function awaitListed(
  session: Session,
  cluster: string,
  work: Work | 'nothing',
  find: Find,
): Promise<ListedBackup> {
  const { clock } = session
  const display = new ProgressDisplay(session)
  let activeAt = clock.now()
  let [idlePolls, wasRequested] = [0, false]
  try {
    for (; ; await sleep(session, LISTING_POLL_MS)) {
      const group = await readGroup(session, cluster)
      const target = isLocked(group.view) ? memberFor(group, work) : undefined
      const report = target ? await backupReport(session, target) : 'the cluster has no leader'
      const { backups = [], running }: Partial<BackupReport> = typeof report === 'string' ? {} : report
      const found = find(backups)
      if (found) return found
      // Without a report, the member does not count as idle.
      idlePolls = running === null ? idlePolls + 1 : 0
      const prefix = target ? `${target.name}: ` : ''
      let reason = typeof report === 'string' ? prefix + report : 'the repository does not list the result'
      // The work is requested only after two polls have found the member idle, because it may be about to begin by itself.
      if (target && idlePolls > 1 && !wasRequested && work !== 'nothing') {
        display.clear()
        const refusal = await haveDone(session, target, work)
        wasRequested = refusal === null
        if (refusal === null) activeAt = clock.now()
        else reason = refusal
      }
      if (running) activeAt = clock.now()
      if (elapsedMs(activeAt, clock.now()) > IDLE_LIMIT_MS)
        throw new CtlError(`After ${IDLE_LIMIT_MS / 1000} s ${reason}`)
      if (running?.progress) display.showProgress(running.progress)
      else display.show([`Waiting: ${reason}`])
    }
  } finally {
    display.clear()
  }
}

/** Requests the work and waits for it. Returns the member's refusal, or `null` when the work is done. Throws a CtlError if the work fails. */
async function haveDone(session: Session, target: Target, work: Work): Promise<string | null> {
  const answer = await requestWork(session, target, work)
  if (!hasStatus(answer, 202)) return `${target.name}: ${textOf(answer)}`
  await awaitBackup(session, target)
  return null
}
