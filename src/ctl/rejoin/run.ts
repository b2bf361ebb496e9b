/*
 * `matriarchctl demote-cluster --rejoin`. A *site* is one cluster of a pair, and its *partner* is the other. A site is *lost* if its partner was
 * promoted in its place, so its data may have diverged and every member has to copy the partner anew. A standby cluster needs the same after its
 * partner's major upgrade or rollback, which changes the system identifier.
 */
import { leaderMember } from '../../cluster/keys/view.ts'
import {
  expectedSystem,
  type PartnerSite,
  parsePartnerSite,
  rejoinedMembers,
  type ServerAddress,
  serversOf,
} from '../../cluster/partner-site.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { generationInForce, type InPlaceRecord, isInPlaceUpgradeOver } from '../../upgrade/core/in-place/record.ts'
import { readGroup, readSnapshot, storeConfig } from '../dcs/reading.ts'
import { allTargets, type Group } from '../dcs/snapshot.ts'
import { CtlError } from '../errors.ts'
import { statusOf } from '../members/live-status.ts'
import { poll } from '../poll.ts'
import type { Session } from '../session.ts'
import { firstRow } from '../sql/ask.ts'
import { memberTable } from '../table/member-table.ts'
import { requireYes } from '../term/prompts.ts'
import { printSeconds } from '../term/time-text.ts'
import {
  archiveKeys,
  changedSourceBlockers,
  forceWithoutHostBlockers,
  ownBlockers,
  type PartnerAnswer,
  type PartnerPrimary,
  partnerBlockers,
  pendingSteps,
  rejoiningDocument,
  upgradedDocument,
  withGuardedSite,
} from './plan.ts'
import { hostBlockers, membersWithoutOwnCommits, proveUpgrade } from './upgraded.ts'

export interface RejoinRequest {
  readonly cluster: string
  /** Keys of `partner_site` from the command line. */
  readonly given: JsonObject
  readonly force: boolean
}

const ALREADY_STANDBY = 'it is a standby cluster already'
/** The limit is a day, because the copy of a large database takes long. */
const REJOIN_POLLING = { everyMs: 1000, limitMs: 86_400_000 }
const SERVER_STATE_SQL = `SELECT pg_catalog.pg_is_in_recovery(), system_identifier::text,
(SELECT pg_catalog.string_agg(slot_name::text, ',') FROM pg_catalog.pg_replication_slots WHERE slot_type = 'physical'),
EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time())::text
FROM pg_catalog.pg_control_system()`

/** Checks both sites, makes a single write to the dynamic configuration, and waits while the agents do the rest. */
export async function rejoinSite(session: Session, request: RejoinRequest): Promise<void> {
  const { cluster } = request
  if (session.config.citus) throw new CtlError('A Citus cluster cannot use --rejoin')
  const group = await readGroup(session, cluster)
  await (group.settings.standbyCluster ? beginInStandby : beginInLostSite)(session, group, request)
  await awaitRejoin(session, cluster)
}

/** The functions named `...Blockers` return the reasons against a rejoin. This ends the command if there is any. */
function refuseIfAny(cluster: string, reasons: readonly string[]): void {
  if (reasons.length > 0)
    throw new CtlError(
      `Cluster ${cluster} cannot rejoin, and nothing was changed:${reasons.map((one) => `\n- ${one}`).join('')}`,
    )
}

async function beginInLostSite(session: Session, group: Group, request: RejoinRequest): Promise<void> {
  const { cluster, given } = request
  const { config } = group.view
  if (!config?.valid) throw new CtlError(`Cluster ${cluster} has no configuration in ${session.stores.description}`)
  const configured = config.document['partner_site']
  const partner = parsePartnerSite({ ...(isObject(configured) ? configured : {}), ...given })
  if (!partner)
    throw new CtlError(`Cluster ${cluster} has no partner_site: name the hosts of the other site with --host`)
  refuseIfAny(cluster, ownBlockers(group, session.config.document))
  await checkAndStore(session, group, request, await askSites(session, group, partner))
}

/**
 * Begins `--rejoin` in a cluster that is a standby cluster already. Only its configured source is accepted, because an upgraded clone of the
 * partner has the same upgrade record, and so would pass for the partner.
 */
async function beginInStandby(session: Session, group: Group, request: RejoinRequest): Promise<void> {
  const { cluster, given } = request
  const document = group.view.config?.document ?? {}
  // An earlier `--rejoin` has already written the configuration, so this run may only have to wait for it.
  const isRepeated = rejoinedMembers(document) !== null
  if (group.settings.paused) throw new CtlError(`Cluster ${cluster} is paused; resume it`)
  const changed = changedSourceBlockers(document, given)
  refuseIfAny(
    cluster,
    isRepeated || changed.length === 0 ? changed : [`${ALREADY_STANDBY}, and follows another source`],
  )
  const partner = parsePartnerSite(document['standby_cluster'])
  const sites = partner && (await askSites(session, group, partner))
  // The partner has another system identifier, so it may have been upgraded or rolled back.
  if (sites?.other) {
    refuseIfAny(cluster, ownBlockers(group, session.config.document))
    await checkAndStore(session, group, request, sites)
  } else if (!isRepeated)
    refuseIfAny(cluster, [
      `${ALREADY_STANDBY}, and has found no upgraded partner`,
      ...(sites ? partnerBlockers(group.view, sites.partner, sites.answers, sites.leader) : []),
    ])
}

interface Sites {
  readonly partner: PartnerSite
  /** The answer of this site's own leader. */
  readonly leader: PartnerAnswer | null
  readonly answers: readonly PartnerAnswer[]
  /** A primary of the partner that has another system identifier. */
  readonly other: PartnerPrimary | undefined
}

async function askSites(session: Session, group: Group, partner: PartnerSite): Promise<Sites> {
  const [leader, answers] = await Promise.all([askLeader(session, group), askPartner(session, partner)])
  const other = answers
    .filter((answer) => answer.kind === 'primary')
    .find(({ systemIdentifier }) => systemIdentifier !== expectedSystem(group.view))
  return { partner, leader, answers, other }
}

/** Refuses a rejoin that is unsafe, tells the user what happens to the data, asks for confirmation, and writes the configuration. */
async function checkAndStore(session: Session, group: Group, request: RejoinRequest, sites: Sites): Promise<void> {
  const { view, settings } = group
  const { cluster, given, force } = request
  const { partner, leader, answers, other } = sites
  // A partner with another system identifier is accepted only if its upgrade record shows that it descends from this cluster.
  const proof = other ? await proveUpgrade(session, group, other) : null
  refuseIfAny(cluster, partnerBlockers(view, partner, answers, leader, proof))
  const record = typeof proof === 'string' ? null : proof
  if (other && record) refuseIfAny(cluster, await hostBlockers(session, view.members, other, record))
  if (force && !('host' in given) && !settings.standbyCluster)
    refuseIfAny(cluster, forceWithoutHostBlockers(view, partner))
  // These members have no commit that the partner lacks, so their old data may be deleted.
  const replaceable = record ? await membersWithoutOwnCommits(session, group, record) : []
  const document = record
    ? upgradedDocument(group, partner, record, replaceable)
    : rejoiningDocument(view.config?.document ?? {}, partner)
  if (record) session.terminal.write(upgradeAnnouncement(group, partner, record, replaceable))
  if (!settings.standbyCluster) session.terminal.write(lostSiteAnnouncement(group, cluster, partner))
  const aim = settings.standbyCluster ? `copy ${partner.host} anew` : `make ${cluster} a standby cluster`
  if (!force) await requireYes(session.terminal, `Are you sure you want to ${aim}?`, 'Aborted cluster demotion')
  // A lost site also gets `partner_site` without `keep_open`, so that it closes again if its partner is promoted later.
  const documentToStore = settings.standbyCluster ? document : withGuardedSite(document, partner)
  await storeConfig(session, { cluster, group: null }, documentToStore, view.config?.version ?? null)
}

function upgradeAnnouncement(
  { view, settings }: Group,
  { host }: PartnerSite,
  record: InPlaceRecord,
  replaceable: readonly string[],
): string {
  const change = record.phase === 'returned' ? 'rolled back' : 'upgraded'
  const head = `The partner at ${host} was ${change} to PostgreSQL ${generationInForce(record).major}.\n`
  if (!settings.standbyCluster) return head
  const final = isInPlaceUpgradeOver(record) ? '' : ', and the partner has run upgrade finish'
  const keepingMembers = view.members.map(({ name }) => name).filter((name) => !replaceable.includes(name))
  const replaced = `Each of these keeps its old data in DATA_DIR.replaced-TIME, and deletes them once its copy streams${final}: ${replaceable.join(', ')}.\n`
  const kept = `Each of these keeps its old data in DATA_DIR.kept-TIME until you delete them, because nothing shows that the partner has all their commits: ${keepingMembers.join(', ')}.\n`
  return `${head}Each member stops, and makes a new copy. Until the first is ready, this site cannot be promoted.
${replaceable.length > 0 ? replaced : ''}${keepingMembers.length > 0 ? kept : ''}`
}

function lostSiteAnnouncement({ view }: Group, cluster: string, { host }: PartnerSite): string {
  const leader = leaderMember(view)
  const removed = archiveKeys(view.config?.document ?? {})
  return [
    ...(leader?.data.role === 'primary' && leader.data.state === 'running'
      ? [`${leader.name} is a primary, and is stopped at once. Make sure that ${cluster} is the site to give up.`]
      : []),
    `Each member of ${cluster} keeps its data in DATA_DIR.kept-TIME, and copies ${host}.`,
    ...(removed.length > 0
      ? [`The old archive may hold abandoned WAL, so these settings are removed: ${removed.join(', ')}.`]
      : []),
    '',
  ].join('\n')
}

async function askLeader(session: Session, { view }: Group): Promise<PartnerAnswer | null> {
  const leader = leaderMember(view)
  const address = leader && memberAddress(leader)
  return address?.host ? askPartnerServer(session, { host: address.host, port: String(address.port) }) : null
}

export function askPartner(session: Session, partner: PartnerSite | null): Promise<readonly PartnerAnswer[]> {
  return Promise.all((partner ? serversOf(partner) : []).map((server) => askPartnerServer(session, server)))
}

/** Asks a server whether it is a primary, and for its system identifier and physical slots. A standby or a silent server is `unfit` as a source. */
async function askPartnerServer(session: Session, server: ServerAddress): Promise<PartnerAnswer> {
  const unfit = (reason: string): PartnerAnswer => ({ ...server, kind: 'unfit', reason })
  const row = await firstRow(session, server, SERVER_STATE_SQL)
  if (typeof row === 'string') return unfit(row)
  const [inRecovery, systemIdentifier, slots, startedAt] = row
  if (inRecovery !== 'f') return { ...unfit('it is a standby'), systemIdentifier: systemIdentifier ?? '' }
  return {
    ...server,
    kind: 'primary',
    systemIdentifier: systemIdentifier ?? '',
    slots: slots?.split(',') ?? [],
    startedAt: startedAt ?? '',
  }
}

/** Prints the steps that are still pending until all members follow the partner, and then the table of members. */
async function awaitRejoin(session: Session, cluster: string): Promise<void> {
  const { terminal, clock } = session
  let shown: readonly string[] = []
  const done = await poll(session, REJOIN_POLLING, async () => {
    const snapshot = await readSnapshot(session, cluster, null)
    const { view } = snapshot.groups[0]
    if (rejoinedMembers(view.config?.document ?? {}) === null)
      throw new CtlError(`The section standby_cluster of ${cluster} was changed or removed meanwhile`)
    // Replicas that do not stream and are not expected to.
    const withoutStream: string[] = []
    for (const target of allTargets(snapshot)) {
      const { state, role, replicationState } = target.member.data
      if (state !== 'running' || role !== 'replica' || replicationState === 'streaming') continue
      if ((await statusOf(session, target))?.needsNoStream) withoutStream.push(target.name)
    }
    const pending = pendingSteps(view, withoutStream)
    for (const step of pending) if (!shown.includes(step)) terminal.write(`${printSeconds(clock.wallMs())} ${step}\n`)
    shown = pending
    return pending.length === 0 && snapshot
  })
  if (!done) throw new CtlError(`Cluster ${cluster} has not rejoined after a day; its agents go on by themselves`)
  const backups = done.groups[0].settings.backup
    ? ''
    : ' After a swap back, set up its backups in a new, empty location.'
  terminal.write(`${await memberTable(done)}${cluster} is a standby cluster.${backups}\n`)
}
