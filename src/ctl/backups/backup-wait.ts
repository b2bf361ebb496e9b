import { lockOwner } from '../../cluster/keys/view.ts'
import { parseWorkProgress } from '../../cluster/reports/work-progress.ts'
import type { Json } from '../../cluster/text/json.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { inOneLine, textForm } from '../../cluster/text/values.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { callMember, documentOf } from '../members/calls.ts'
import { leaderFirst } from '../members/roles.ts'
import { sleep } from '../poll.ts'
import type { MemberAnswer, Session } from '../session.ts'
import { ProgressDisplay } from '../term/progress-display.ts'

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
export async function backupReport(session: Session, target: Target): Promise<JsonObject | string> {
  const answer = await callMember(session, target, { method: 'GET', endpoint: 'backups' })
  if (answer.kind !== 'answered') return answer.reason
  // Patroni answers every path that it does not know with its status.
  if ('server_version' in (documentOf(answer) ?? {})) return 'it is run by Patroni, which makes no backups'
  return documentOf(answer, 200) ?? inOneLine(answer.body.trim() || `status ${answer.status}`, 200)
}

export function objectsIn(list: Json | undefined): readonly JsonObject[] {
  return Array.isArray(list) ? (list as readonly Json[]).filter(isObject) : []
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
      if (!isObject(requested))
        throw new CtlError(
          `${member} cannot report the result: its agent was restarted, or is too old for --wait. See matriarchctl backups`,
        )
      if (requested['state'] === 'done') return
      if (requested['state'] === 'failed')
        throw new CtlError(`Failed on ${member}: ${inOneLine(textForm(requested['reason'] ?? ''), 500)}`)
      const progress = isObject(running) ? parseWorkProgress(running['progress']) : null
      if (progress) display.showProgress(progress)
      else display.show([`${member}: waiting for the repository`])
    }
  } finally {
    display.clear()
  }
}
