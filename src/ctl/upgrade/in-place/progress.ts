// The agents carry out an in-place upgrade by themselves, and keep its state in a record in the dynamic configuration. With these functions
// `matriarchctl upgrade` reads and writes that record, and shows the progress.

import { type ClusterView, leaderMember, memberNamed } from '../../../cluster/keys/view.ts'
import { parsePartnerSite } from '../../../cluster/partner-site.ts'
import { replicaUpgradeText } from '../../../cluster/reports/replica-upgrade.ts'
import type { WorkProgress } from '../../../cluster/reports/work-progress.ts'
import { elapsedMs, later } from '../../../cluster/time.ts'
import { readReport } from '../../../diagnostics/status/reading/report.ts'
import { type InPlaceRecord, inPlaceRecordOf, withInPlaceRecord } from '../../../upgrade/core/in-place/record.ts'
import { readGroup, tryWriteConfig } from '../../dcs/reading.ts'
import type { Group } from '../../dcs/snapshot.ts'
import { CtlError } from '../../errors.ts'
import { callAt, documentOf } from '../../members/calls.ts'
import { poll } from '../../poll.ts'
import type { MemberAnswer, Session } from '../../session.ts'
import { ProgressDisplay } from '../../term/progress.ts'

/** A cluster and the record of its in-place upgrade. */
export interface InPlaceState {
  readonly scope: string
  readonly group: Group
  readonly record: InPlaceRecord
}

const POLL_MS = 250
const ASK_LEADER_EVERY_MS = 1000
const LIMIT_MS = 3_600_000

/** Returns `null` if the cluster has never begun an in-place upgrade. */
export async function readInPlace(session: Session, scope: string): Promise<InPlaceState | null> {
  const group = await readGroup(session, scope)
  const record = inPlaceRecordOf(group.view.config?.document)
  return record && { scope, group, record }
}

/** @throws {CtlError} if the configuration has changed since `group` was read */
export async function writeInPlace(session: Session, { scope, group, record }: InPlaceState): Promise<void> {
  const { config } = group.view
  if (!config) throw new CtlError(`${scope} has no dynamic configuration`)
  const written = await tryWriteConfig(
    session,
    { cluster: scope, group: null },
    withInPlaceRecord(config.document, record),
    config.version,
  )
  if (written.kind === 'refused') throw new CtlError(`The configuration of ${scope} has changed meanwhile: try again`)
  if (written.kind === 'unknown')
    throw new CtlError(`The DCS did not answer: ${written.reason}. See matriarchctl upgrade status ${scope}`)
}

/**
 * Prints each phase until the upgrade or its rollback is done and a primary runs, or the upgrade is aborted. The agents do not depend on this
 * command.
 */
export async function awaitPrimary(session: Session, scope: string): Promise<InPlaceState> {
  const display = new ProgressDisplay(session)
  const showWork = leaderWorkDisplay(session, display)
  let shown = ''
  const settled = await poll(session, { everyMs: POLL_MS, limitMs: LIMIT_MS }, async () => {
    const found = await readInPlace(session, scope)
    if (!found) throw new CtlError(`The record of the upgrade is gone from the configuration of ${scope}`)
    if (isSettled(found)) return found
    if (inPlaceText(found) !== shown) {
      shown = inPlaceText(found)
      display.clear()
      session.terminal.write(shown)
    }
    showWork(found)
    return null
  }).finally(() => display.clear())
  if (!settled) throw new CtlError(`The agents are still at work: matriarchctl upgrade status ${scope}`)
  return settled
}

/** Shows what the leader is working on. The poll does not wait for the leader, so a slow answer cannot delay the next phase. */
function leaderWorkDisplay(session: Session, display: ProgressDisplay): (upgrade: InPlaceState) => void {
  const { clock } = session
  const began = clock.now()
  let nextAt = later(began, ASK_LEADER_EVERY_MS)
  let work: WorkProgress | undefined
  return ({ group, record }) => {
    const now = clock.now()
    const apiUrl = memberNamed(group.view, record.leader)?.data.apiUrl
    if (apiUrl && now >= nextAt) {
      nextAt = later(now, ASK_LEADER_EVERY_MS)
      const take = (answer: MemberAnswer): void => {
        work = readReport(documentOf(answer))?.work.find(({ operation }) => operation === 'in-place upgrade')
      }
      const limitMs = 2 * ASK_LEADER_EVERY_MS
      callAt(session, apiUrl, { method: 'GET', endpoint: 'dashboard/member', limitMs }).then(take, () => undefined)
    }
    const waiting = {
      step: 'waiting for the agents',
      elapsedMs: elapsedMs(began, now),
      amount: null,
      bytesPerSecond: null,
    }
    display.showProgress(work ?? waiting)
  }
}

/**
 * Whether there is nothing more to wait for: the upgrade was aborted (`called off`), or it was done or rolled back (`returned`) and a primary runs.
 */
function isSettled({ record: { phase }, group }: InPlaceState): boolean {
  return phase === 'called off' || (['upgraded', 'finished', 'returned'].includes(phase) && primaryRuns(group.view))
}

export function primaryRuns(view: ClusterView): boolean {
  const leader = leaderMember(view)?.data
  return leader?.role === 'primary' && leader.state === 'running'
}

/** Describes the phase, the way that each replica has taken, and the problems that block members. */
export function inPlaceText(upgrade: InPlaceState): string {
  const stuck = upgrade.group.view.members.flatMap(({ name, data }) =>
    data.problems
      .filter(({ code }) => code === 'upgrade_stuck' || code === 'cannot_start')
      .map(({ text }) => `  ${name}: ${text}\n`),
  )
  const { phase, replicas = {} } = upgrade.record
  const ways = Object.entries(phase === 'upgraded' || phase === 'finished' ? replicas : {}).map(
    ([name, way]) => `  ${name}: ${replicaUpgradeText(way)}\n`,
  )
  return `${phaseText(upgrade)}\n${[...ways, ...stuck].join('')}`
}

/** Tells the user what to do in the partner site, if there is one. This cluster does not know whether that has been done already. */
export function partnerText({ group, record }: InPlaceState): string {
  const partner = parsePartnerSite(group.view.config?.document['partner_site'])
  if (!partner || group.settings.standbyCluster) return ''
  const site = `the standby cluster at ${partner.host}`
  const step = 'run on one of its hosts: matriarchctl demote-cluster --rejoin'
  return record.phase === 'returned'
    ? `If ${site} has followed the upgrade, ${step}. Otherwise it streams again by itself\n`
    : `Unless ${site} has followed the upgrade already, it gets no WAL. Install PostgreSQL ${record.new.major} there, and ${step}\n`
}

function phaseText({ scope, record, group: { view, settings } }: InPlaceState): string {
  // `kept` is the replica that keeps the old version's data for a rollback.
  const { leader, kept, phase } = record
  const [old, next] = [`PostgreSQL ${record.old.major}`, `PostgreSQL ${record.new.major}`]
  if (settings.standbyCluster && phase === 'upgraded')
    return `${scope} follows its partner's upgrade to ${next}, and keeps the data of ${old} until upgrade finish there`
  switch (phase) {
    case 'preparing':
      return `${leader} prepares ${next}. Clients go on`
    case 'converting':
      return `${leader} converts its data. Clients wait`
    case 'starting':
    case 'upgraded':
      if (lacksLeader(view, leader))
        return `${leader} has the data of ${next}, and is away. Start its agent, or: matriarchctl upgrade back ${scope}`
      if (phase === 'starting' || !primaryRuns(view)) return `${next} starts`
      return `${scope} runs ${next}. ${kept === null ? 'No replica' : kept} keeps the data of ${old} until: matriarchctl upgrade finish ${scope}`
    case 'finished':
      return `${scope} was upgraded in place to ${next}`
    case 'called off':
      return `The upgrade was aborted, and ${scope} stays on ${old}: ${record.reason ?? 'no reason is known'}`
    case 'returning':
      return `${next} stops, and ${kept} takes over with ${old}`
    case 'returned':
      return primaryRuns(view) || settings.standbyCluster ? `${scope} is back on ${old}` : `${old} starts`
  }
}

/** Whether the cluster has no leader, and the member that has converted its data (`leader`) has no key in the DCS. */
function lacksLeader(view: ClusterView, leader: string): boolean {
  return !leaderMember(view) && !view.members.some(({ name }) => name === leader)
}
