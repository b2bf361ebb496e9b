import { leaderMember } from '../../cluster/keys/view.ts'
import {
  type PartnerSite,
  parsePartnerSite,
  rejoinedMembers,
  type ServerAddress,
  serversOf,
} from '../../cluster/partner-site.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { aborted, withBudget } from '../../ports/clock.ts'
import { readSnapshot } from '../dcs/reading.ts'
import type { Group } from '../dcs/snapshot.ts'
import { storeConfig } from '../edit-config/store-config.ts'
import { CtlError } from '../errors.ts'
import { poll } from '../poll.ts'
import type { Session } from '../session.ts'
import { memberTable } from '../table/member-table.ts'
import { confirm } from '../term/prompts.ts'
import { printSeconds } from '../term/time-text.ts'
import {
  archiveKeys,
  changedSourceBlockers,
  ownBlockers,
  type PartnerAnswer,
  partnerBlockers,
  pendingSteps,
  rejoiningDocument,
  unnamedSiteBlockers,
} from './plan.ts'

export interface RejoinRequest {
  readonly cluster: string
  /** Keys of `partner_site` from the command line. */
  readonly given: JsonObject
  readonly force: boolean
}

const ANSWER_MS = 10_000
/** The limit is a day, because the copy of a large database takes long. */
const COPYING = { everyMs: 1000, limitMs: 86_400_000 }
const QUESTION = `SELECT pg_catalog.pg_is_in_recovery(), system_identifier::text,
(SELECT pg_catalog.string_agg(slot_name::text, ',') FROM pg_catalog.pg_replication_slots WHERE slot_type = 'physical'),
EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time())::text
FROM pg_catalog.pg_control_system()`

/** Makes a lost site the standby cluster of its partner. One write to the DCS decides it, and the agents do the rest. */
export async function rejoinSite(session: Session, request: RejoinRequest): Promise<void> {
  const { cluster } = request
  if (session.config.citus) throw new CtlError('A Citus cluster cannot use --rejoin')
  const [group] = (await readSnapshot(session, cluster, null)).groups
  const document = group.view.config?.document ?? {}
  if (rejoinedMembers(document) === null) await begin(session, group, request)
  else if (group.settings.paused) throw new CtlError(`Cluster ${cluster} is paused; resume it`)
  else refuse(cluster, changedSourceBlockers(document, request.given))
  await follow(session, cluster)
}

function refuse(cluster: string, reasons: readonly string[]): void {
  if (reasons.length > 0)
    throw new CtlError(
      `Cluster ${cluster} cannot rejoin, and nothing was changed:${reasons.map((one) => `\n- ${one}`).join('')}`,
    )
}

async function begin(session: Session, group: Group, { cluster, given, force }: RejoinRequest): Promise<void> {
  const { view } = group
  if (!view.config?.valid)
    throw new CtlError(`Cluster ${cluster} has no configuration in ${session.stores.description}`)
  const { document, version } = view.config
  const configured = document['partner_site']
  const partner = parsePartnerSite({ ...(isObject(configured) ? configured : {}), ...given })
  if (!partner)
    throw new CtlError(`Cluster ${cluster} has no partner_site: name the hosts of the other site with --host`)
  refuse(cluster, ownBlockers(group, session.config.document))
  const [leader, ...answers] = await Promise.all([
    askLeader(session, group),
    ...serversOf(partner).map((server) => ask(session, server)),
  ])
  refuse(cluster, partnerBlockers(view, partner, answers, leader))
  if (force && !('host' in given)) refuse(cluster, unnamedSiteBlockers(view, partner))
  session.terminal.write(announcement(group, cluster, partner))
  if (!force && !(await confirm(session.terminal, `Are you sure you want to make ${cluster} a standby cluster?`)))
    throw new CtlError('Aborted cluster demotion')
  await storeConfig(session, { cluster, group: null }, rejoiningDocument(document, partner), version)
}

function announcement({ view }: Group, cluster: string, { host }: PartnerSite): string {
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
  return address?.host ? ask(session, { host: address.host, port: String(address.port) }) : null
}

export async function ask(
  { sql, config: { member }, clock, signal }: Session,
  server: ServerAddress,
): Promise<PartnerAnswer> {
  const unfit = (reason: string): PartnerAnswer => ({ ...server, kind: 'unfit', reason })
  const connected = await sql.connect({
    ...member?.security,
    ...server,
    user: member?.superuser ?? 'postgres',
    dbname: 'postgres',
    application_name: 'matriarchctl',
    ...(member?.password ? { password: member.password } : {}),
  })
  if (connected.kind === 'failed') return unfit(connected.message)
  const answer = await withBudget(clock, ANSWER_MS, signal, (budget) =>
    Promise.race([connected.session.run(QUESTION), aborted(budget.signal)]),
  )
  connected.session.close()
  if (answer?.kind !== 'rows') return unfit(answer?.kind === 'failed' ? answer.message : 'it answers no query')
  const [inRecovery, systemIdentifier, slots, startedAt] = answer.rows[0] ?? []
  if (inRecovery !== 'f') return { ...unfit('it is a standby'), systemIdentifier: systemIdentifier ?? '' }
  return {
    ...server,
    kind: 'primary',
    systemIdentifier: systemIdentifier ?? '',
    slots: slots?.split(',') ?? [],
    startedAt: startedAt ?? '',
  }
}

async function follow(session: Session, cluster: string): Promise<void> {
  const { terminal, clock } = session
  let shown: readonly string[] = []
  const done = await poll(session, COPYING, async () => {
    const snapshot = await readSnapshot(session, cluster, null)
    const { view } = snapshot.groups[0]
    if (rejoinedMembers(view.config?.document ?? {}) === null)
      throw new CtlError(`The section standby_cluster of ${cluster} was changed or removed meanwhile`)
    const pending = pendingSteps(view)
    for (const step of pending) if (!shown.includes(step)) terminal.write(`${printSeconds(clock.wallMs())} ${step}\n`)
    shown = pending
    return pending.length === 0 && snapshot
  })
  if (!done) throw new CtlError(`Cluster ${cluster} has not rejoined after a day; its agents go on by themselves`)
  terminal.write(
    `${await memberTable(done)}${cluster} is a standby cluster. After a swap back, set up its backups in a new, empty location.\n`,
  )
}
