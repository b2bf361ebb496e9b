// Implements `matriarchctl demote-cluster` and `promote-cluster`. It warns of the risks, sets or removes `standby_cluster` in the dynamic
// configuration through the leader's REST API, and waits until the leader has its new role.

import { requiredSlots } from '../../cluster/keys/logical-slots.ts'
import { isSystemIdentifier, leaderMember, lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { isOwnSource, OWN_SOURCE_REFUSAL } from '../../cluster/own-source.ts'
import { isKeptOpen, parsePartnerSite, type ServerAddress } from '../../cluster/partner-site.ts'
import { backupExpectation, backupReminder } from '../../cluster/site-backups.ts'
import { nextPromotion, sitePromotion } from '../../cluster/site-promotion.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { isObject, parseJson, sectionOf } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { SAVED_CONFIGURATION } from '../../upgrade/core/in-place/descent.ts'
import { readSnapshot } from '../dcs/reading.ts'
import type { Group, Snapshot } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { answerText, callAt, callMember, documentOf, hasStatus } from '../members/calls.ts'
import { lastingObstacle, sleep } from '../poll.ts'
import { restoreCommandKeys } from '../rejoin/plan.ts'
import { askPartner } from '../rejoin/run.ts'
import type { Session } from '../session.ts'
import { firstRow } from '../sql/ask.ts'
import { memberTable } from '../table/member-table.ts'
import { requireYes } from '../term/prompts.ts'
import { printSeconds } from '../term/time-text.ts'

export interface RoleChange {
  readonly action: 'demote' | 'promote'
  readonly cluster: string
  /** The new section `standby_cluster`, or `null` to remove it. */
  readonly standbyCluster: JsonObject | null
  readonly force: boolean
  /** What the user has said that a promotion is for. */
  readonly purpose?: Purpose | null
}

const POLL_MS = 1000
/** A demotion has to stop and to start PostgreSQL, perhaps with a long checkpoint and a rewind between. */
const LIMIT_MS = 3_600_000

/** Turns a cluster into a standby cluster or back (spec ctl.md 8.15). */
export async function changeClusterRole(session: Session, change: RoleChange): Promise<void> {
  const { terminal } = session
  const { action, cluster, force } = change
  const noun = action === 'demote' ? 'demotion' : 'promotion'
  const before = await readClusterSnapshot(session, cluster)
  const [group] = before.groups
  const leader = lockOwner(group.view)
  if (leader === null) throw new CtlError(`Cluster has no leader, ${noun} is not possible`)
  const target = action === 'demote' ? 'standby_leader' : 'primary'
  const purpose = change.purpose ?? null
  const isRestated = action === 'promote' && canBecomeProduction(group, purpose)
  if (leaderMember(group.view)?.data.role === target && !isRestated)
    throw new CtlError('Cluster is already in the required state')
  if (isOwnSource(change.standbyCluster, group.view.members)) throw new CtlError(OWN_SOURCE_REFUSAL)
  await refuseForeignSource(session, group, change)
  const record = action === 'promote' ? await promotionRecord(session, cluster, group, purpose) : null
  terminal.write(`Current cluster topology\n${await memberTable(before)}`)
  // A swap is the planned exchange of roles between a primary cluster and its standby cluster (`swap-clusters`).
  const swap = group.settings.clusterSwap
  if (swap)
    session.log.warning(
      `A swap with cluster ${swap.peer} is unfinished: unless that cluster is stopped, this risks split-brain. swap-clusters resumes it or rolls it back`,
    )
  const slots = action === 'demote' ? requiredSlots(group.view.status.logicalSlots) : []
  if (slots.length > 0)
    session.log.warning(`A standby cluster drops its logical slots, and their consumers get a gap: ${slots.join(', ')}`)
  if (action === 'demote' && restoreCommandKeys(group.view.config?.document ?? {}).length > 0)
    session.log.warning(
      `If the other cluster was promoted while ${cluster} was a primary, the archive of ${cluster} has abandoned WAL, which can crash its servers later. In that case use demote-cluster --rejoin`,
    )
  if (!force)
    await requireYes(terminal, `Are you sure you want to ${action} ${cluster} cluster?`, `Aborted cluster ${noun}`)
  await patchStandbySection(session, group, leader, change, record)
  await awaitNewRole(session, { ...change, target, leader })
  if (record?.['kind'] === 'drill')
    session.log.warning(
      `This is a drill, so the other site stays open. To make ${cluster} production, run promote-cluster --production`,
    )
  const reminder = action === 'promote' ? backupReminder(cluster, group.view.config?.document ?? {}) : null
  if (reminder !== null) session.log.warning(reminder)
}

/**
 * Refuses a replication source that reports another system identifier. A source that cannot be asked is accepted, because this host may be unable to
 * reach it or to log in there.
 */
async function refuseForeignSource(session: Session, { view }: Group, change: RoleChange): Promise<void> {
  const source = parsePartnerSite(change.standbyCluster)
  if (!source || !isSystemIdentifier(view.initialize)) return
  const answers = await askPartner(session, source)
  const other = answers.find(({ systemIdentifier }) => systemIdentifier)
  if (!other || answers.some(({ systemIdentifier }) => systemIdentifier === view.initialize)) return
  throw new CtlError(
    `Nothing was changed: ${other.host}:${other.port} has other data, which ${change.cluster} cannot follow. Its system identifier is ${other.systemIdentifier}, and this cluster's is ${view.initialize}`,
  )
}

/** `promote-cluster` and `demote-cluster` have no `--group`, so in a Citus formation they work on the coordinator. */
function readClusterSnapshot(session: Session, cluster: string): Promise<Snapshot> {
  return readSnapshot(session, cluster, session.config.citus === null ? null : 0)
}

async function patchStandbySection(
  session: Session,
  group: Group,
  leader: string,
  { action, cluster, standbyCluster }: RoleChange,
  record: JsonObject | null,
): Promise<void> {
  const failed = `Failed to ${action} ${cluster} cluster`
  const member = memberNamed(group.view, leader)
  if (!member) throw new CtlError(`${failed}: the leader ${leader} has no member key`)
  const expectation = action === 'promote' ? backupExpectation(group.view.config?.document ?? {}) : {}
  const body = { standby_cluster: standbyCluster, ...expectation, ...(record && { site_promotion: record }) }
  const call = { method: 'PATCH', endpoint: 'config', body } as const
  let answer = await callMember(session, { name: leader, member }, call)
  // A REST API without a password takes a restore_command only from its own host, which may be another member's.
  for (const other of group.view.members.filter(({ name }) => name !== leader)) {
    if (!hasStatus(answer, 403)) break
    const next = await callMember(session, { name: other.name, member: other }, call)
    if (next.kind !== 'not sent') answer = next
  }
  if (answer.kind !== 'answered') throw new CtlError(`${failed}: ${answer.reason}`)
  if (answer.status !== 200) {
    const details = `status code=${answer.status}, (${answerText(answer.body)})`
    throw new CtlError(`${failed}: ${failed}: /config PATCH ${details}`)
  }
}

async function awaitNewRole(
  session: Session,
  { action, cluster, target, leader }: RoleChange & { readonly target: string; readonly leader: string },
): Promise<void> {
  const { terminal, clock } = session
  const deadline = clock.now() + LIMIT_MS
  while (clock.now() < deadline) {
    await sleep(session, POLL_MS)
    const snapshot = await readClusterSnapshot(session, cluster)
    const { view } = snapshot.groups[0]
    const currentLeader = leaderMember(view)
    const former = memberNamed(view, leader)
    // A demotion stops the former primary, so it is complete only when that server runs again.
    const isFormerLeaderBack = action === 'promote' || former?.data.state === 'running'
    const at = printSeconds(clock.wallMs())
    if (currentLeader?.data.role === target && currentLeader.data.state === 'running' && isFormerLeaderBack)
      return terminal.write(`${at} cluster is successfully ${action}d\n${await memberTable(snapshot)}`)
    const unlocked = lockOwner(view) === null
    const moved = action === 'demote' && !unlocked && lockOwner(view) !== leader
    const formerState = moved && former?.data.state ? `, previous leader state: '${former.data.state}'` : ''
    const states = `leader role: ${currentLeader?.data.role ?? 'None'}, leader state: ${currentLeader?.data.state ?? 'None'}`
    terminal.write(`${at} cluster is unlocked: ${textForm(unlocked)}, ${states}${formerState}\n`)
  }
  throw new CtlError(`The cluster is not ${action}d after ${LIMIT_MS / 60_000} minutes; it goes on by itself`)
}

// Decides what `promote-cluster` records as `site_promotion`, and refuses a promotion that would give two primaries by accident.

type Purpose = 'drill' | 'production'

/** The standby leader's report on the other site is some seconds old, so a site that was lost just now may still be in it. */
const REPORT_AGE_MS = 8000

/** Whether the command may record a cluster that is promoted already as production, as when a drill turns into a disaster. */
function canBecomeProduction({ view }: Group, purpose: Purpose | null): boolean {
  const { kind } = sitePromotion(view.config?.document ?? {})
  return purpose === 'production' || (purpose === null && (kind === 'drill' || kind === 'unstated'))
}

/**
 * @returns `null` if the cluster has no other site, and the user has named no purpose
 * @throws {CtlError} if the other site takes writes, and neither the user nor its `partner_site.keep_open` says that this is meant
 */
async function promotionRecord(
  session: Session,
  cluster: string,
  group: Group,
  purpose: Purpose | null,
): Promise<JsonObject | null> {
  const document = group.view.config?.document ?? {}
  const partner = parsePartnerSite(document['partner_site'])
  if (!partner && purpose === null) return null
  const answers = await askPartner(session, partner)
  const ofSite = answers.filter(({ systemIdentifier }) => systemIdentifier === group.view.initialize)
  const primary = ofSite.find(({ kind }) => kind === 'primary')
  const theirs = primary ? await savedConfiguration(session, primary) : {}
  const known = [document, theirs].map((one) => sitePromotion(one).number)
  const kind = purpose ?? (isKeptOpen(theirs) ? 'drill' : null)
  // This host may be unable to log in where the standby leader can.
  const sign = kind
    ? null
    : primary
      ? `has a primary at ${primary.host}:${primary.port}`
      : await lastingObstacle(session, { everyMs: POLL_MS, limitMs: REPORT_AGE_MS }, () => reportedSign(session, group))
  if (sign === null) return nextPromotion(kind ?? 'production', session.clock.wallMs(), known)
  throw new CtlError(
    `Nothing was changed: the other site ${sign}, so both sites would take writes. For a planned move, use swap-clusters. For a drill, run matriarchctl promote-cluster ${cluster} --drill. To give up the other site and the commits that only it has, stop it or add --production`,
  )
}

async function savedConfiguration(session: Session, server: ServerAddress): Promise<JsonObject> {
  const row = await firstRow(session, server, SAVED_CONFIGURATION)
  const document = typeof row === 'string' ? null : parseJson(row[0] ?? '')
  return isObject(document) ? document : {}
}

/** What the leader's report shows of a primary in the other site. */
async function reportedSign(session: Session, { view }: Group): Promise<string | null> {
  const { apiUrl = null, replicationState = null } = leaderMember(view)?.data ?? {}
  const report =
    apiUrl === null ? null : documentOf(await callAt(session, apiUrl, { method: 'GET', endpoint: 'dashboard/member' }))
  const site = sectionOf(sectionOf(report ?? {}, 'dashboard'), 'other_site')
  const { cause } = sectionOf(site, 'fault')
  if (site['role'] === 'primary' && cause !== 'other_data') return 'has a primary that answers the leader of this one'
  return cause === 'unasked' && replicationState === 'streaming'
    ? 'still sends WAL, but cannot be asked for its role'
    : null
}
