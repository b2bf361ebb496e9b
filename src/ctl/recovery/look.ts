/**
 * Finds out what still runs before `matriarchctl recover` makes a new primary, because a host that is wrongly taken for lost means split-brain. The
 * DCS has no quorum then, so each agent is asked at its Raft port for a survey: its Raft state, its copy of the keys and a report on its data.
 */

import { sessionOptions } from '../../cluster/connections/session-settings.ts'
import { type Member, raftAddressOf } from '../../cluster/keys/member.ts'
import { version } from '../../cluster/keys/stored.ts'
import { type ClusterView, EMPTY_VIEW, viewFromKeys } from '../../cluster/keys/view.ts'
import { MEASURING, parseHostReport } from '../../cluster/reports/host-report.ts'
import { memberAddress } from '../../cluster/reports/member-rows.ts'
import { joinHostPort, splitHostPort } from '../../cluster/text/host-port.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { textAt } from '../../config/document-path.ts'
import { storeConfig, storePrefix } from '../../config/sections/section-store.ts'
import { parseRaftOptions, type RaftOptions } from '../../dcs/raft/index.ts'
import { withBudget } from '../../ports/clock.ts'
import { parseSurvey, type Survey } from '../../raft/node/lineage.ts'
import { addressOf } from '../../raft/replica/identity.ts'
import { settingsOf } from '../dcs/snapshot.ts'
import { CtlError, SetupError } from '../errors.ts'
import type { Session } from '../session.ts'
import { superuserLogin } from '../sql/ask.ts'
import type { Peer, RecoveryFacts, StrayServer } from './verdict.ts'

const ASK_MS = 5000
/** How long to wait for a host's report. It is longer than the two minutes after which an agent gives up looking for the end of its WAL. */
const MEASURE_MS = 150_000
const UNREACHABLE = /ECONNREFUSED|EHOSTUNREACH|ENETUNREACH|ETIMEDOUT|ENOTFOUND|EAI_AGAIN|timeout expired/

export type OwnRaftOptions = RaftOptions & { readonly selfAddress: string }

/** The `raft` section of this host's configuration. `partners` are its `partner_addrs`. */
export function ownRaftOptions({ config }: Pick<Session, 'config'>): OwnRaftOptions {
  const parsed = parseRaftOptions(storeConfig(config.document).section)
  if (parsed.kind === 'problems') throw new CtlError(parsed.problems[0]?.message ?? 'raft')
  const { selfAddress } = parsed.options
  if (selfAddress === null) throw new SetupError("raft.self_addr is missing: use the agent's configuration file")
  return { ...parsed.options, selfAddress }
}

export function clusterPrefix({ config }: Session, cluster: string): string {
  return storePrefix(textAt(config.document, ['namespace']) || 'service', cluster, null)
}

/**
 * Asks every host that this one has heard of, at its Raft port and at its PostgreSQL. Changes nothing. Of the other agents, `peers` have answered and
 * `silent` are the addresses that have not.
 */
export async function surveyHosts(
  session: Session,
  cluster: string,
): Promise<RecoveryFacts & { readonly tookMs: number }> {
  const { selfAddress, partners } = ownRaftOptions(session)
  const own = await askPeer(session, selfAddress)
  if (typeof own === 'string')
    throw new CtlError(
      `Nothing was changed: the agent on this host does not answer (${own}). Start it: systemctl start matriarch`,
    )
  const { survey, host } = own
  const askedAt = session.clock.now()
  if (host === null) throw new CtlError('Nothing was changed: this is a witness. Run this on a host with data')
  const view = viewOf(survey, clusterPrefix(session, cluster))
  const members = [...survey.voters, ...survey.learners].map(addressOf)
  // An earlier `recover` may have founded a group with further members.
  const addresses = [...new Set([...members, ...(survey.successor?.members.map(addressOf) ?? []), ...partners])].filter(
    (address) => address !== selfAddress,
  )
  const endpoints = postgresEndpoints(session, view, addresses, host.name)
  const [answers, servers] = await Promise.all([
    Promise.all(addresses.map((address) => askPeer(session, address))),
    Promise.all(endpoints.map(async (place) => ({ ...place, role: await serverRoleAt(session, place.address) }))),
  ])
  const peers = answers.filter((answer) => typeof answer !== 'string').filter((peer) => peer.survey.id !== survey.id)
  const silent = addresses.filter((_, i) => typeof answers[i] === 'string')
  const hasAnsweringAgent = ({ name, raftAddress }: PostgresEndpoint): boolean =>
    peers.some((peer) => peer.host?.name === name || addressOf(peer.survey.id) === raftAddress)
  return {
    own: { survey, host },
    tookMs: elapsedMs(askedAt, session.clock.now()),
    peers,
    // Only the silence of a Raft member counts, because `raft.partner_addrs` may name hosts that were removed long ago. If this host knows of no Raft
    // member, every silent address counts.
    silent: silent.filter((address) => members.length === 0 || members.includes(address)),
    // A stray is a PostgreSQL server that answers although its agent does not.
    strays: servers.flatMap((one) =>
      one.role && !hasAnsweringAgent(one) ? [{ address: one.address, role: one.role }] : [],
    ),
    view,
    // Without a valid `config` key, the dynamic configuration in this host's own report counts.
    settings: settingsOf(view.config?.valid ? view.config.document : host.dynamic),
  }
}

/**
 * Asks the agent at a Raft address for its survey. In the result, `host` is the report on its data, or `null` for a witness.
 * @returns the report, or the reason why the host cannot be reached
 * @throws {CtlError} if the host answers, but its answer is of no use
 */
export async function askPeer({ raft, clock, signal }: Session, address: string): Promise<Peer | string> {
  const end = clock.now() + MEASURE_MS
  const refuse = (why: string): CtlError =>
    new CtlError(`Nothing was changed: ${address} cannot be compared: ${why}. Repair or stop the agent there`)
  for (let attempt = 1; clock.now() < end && !signal.aborted; attempt += 1) {
    const answer = await withBudget(clock, ASK_MS, signal, (budget) => raft.ask(address, { do: 'survey' }, budget))
    if (answer.kind === 'nobody') {
      if (answer.cause === 'refused') throw refuse(answer.reason)
      // A timeout or a first failure is tried again, because a busy host must not be taken for a lost one.
      if (answer.cause === 'timeout' || attempt === 1) continue
      return answer.reason
    }
    const survey = parseSurvey(answer.body)
    if (!survey) throw refuse('it does not answer as an agent of 5.6 or later')
    // The agent is still looking for the end of its WAL.
    if (survey.host === MEASURING) continue
    const host = parseHostReport(survey.host)
    if (survey.host === null || host) return { survey, host }
    throw refuse(typeof survey.host === 'string' ? survey.host : 'its answer cannot be understood')
  }
  throw refuse('it is connected, but has not told where its WAL ends')
}

/** Builds the cluster's view from one host's copy of the DCS keys. A survey has no versions, so every key gets the same dummy version. */
function viewOf({ keys }: Survey, prefix: string): ClusterView {
  const own = keys.filter(({ key }) => key.startsWith(prefix))
  return viewFromKeys(
    new Map(
      own.map(({ key, value }) => [key.slice(prefix.length), { text: value, version: version('1'), session: null }]),
    ),
  )
}

interface PostgresEndpoint {
  readonly address: string
  readonly name: string | null
  readonly raftAddress: string | undefined
}

/** Returns the PostgreSQL addresses of the other hosts. A host whose member key has expired is assumed to use the same port as this host. */
function postgresEndpoints(
  { config }: Session,
  view: ClusterView,
  raftAddresses: readonly string[],
  self: string,
): readonly PostgresEndpoint[] {
  const own = splitHostPort(textAt(config.document, ['postgresql', 'connect_address']), 5432)
  const ownRaftHost = splitHostPort(ownRaftOptions({ config }).selfAddress, null).host
  const published = (member: Member): readonly PostgresEndpoint[] => {
    const { host, port } = memberAddress(member)
    const place = { name: member.name, raftAddress: raftAddressOf(member.data) }
    return host === null || port === null ? [] : [{ ...place, address: joinHostPort(host, String(port)) }]
  }
  const known = view.members.filter(({ name }) => name !== self).flatMap(published)
  const guessed = raftAddresses
    .filter((raftAddress) => !known.some((place) => place.raftAddress === raftAddress))
    .map((raftAddress) => ({ raftAddress, host: splitHostPort(raftAddress, null).host }))
    .filter(({ host }) => host !== ownRaftHost && host !== own.host)
  return [
    ...known,
    ...guessed.map(({ raftAddress, host }) => ({ raftAddress, name: null, address: joinHostPort(host, own.port) })),
  ]
}

/**
 * Asks the PostgreSQL server at `address` whether it is a primary or a standby.
 * @returns `null` if no server answers there; `unknown`, with the error, if the login or the query fails in another way
 */
async function serverRoleAt(
  { sql, config: { member }, clock, signal }: Session,
  address: string,
): Promise<StrayServer['role'] | null> {
  const { host, port } = splitHostPort(address, null)
  const options = sessionOptions({ major: 0, isSuperuser: true }, { synchronous_commit: 'local' })
  const connected = await sql.connect({ ...superuserLogin(member, host, port ?? '5432'), options })
  if (connected.kind === 'failed') return UNREACHABLE.test(connected.message) ? null : { unknown: connected.message }
  const answer = await Promise.race([
    connected.session.run('SELECT pg_catalog.pg_is_in_recovery()'),
    clock.sleep(ASK_MS, signal),
  ])
  connected.session.close()
  if (answer?.kind !== 'rows') return { unknown: answer?.kind === 'failed' ? answer.message : 'it answers no query' }
  return answer.rows[0]?.[0] === 't' ? 'standby' : 'primary'
}

/**
 * Checks before `recover --from-backup` whether the old cluster is alive.
 * @returns what still runs on this host or on a Raft partner, or `null` if nothing answers
 */
export async function whatStillRuns(session: Session): Promise<string | null> {
  const { selfAddress, partners } = ownRaftOptions(session)
  const endpoints = postgresEndpoints(session, EMPTY_VIEW, partners, '')
  const [answers, roles] = await Promise.all([
    Promise.all([selfAddress, ...partners].map((address) => askPeer(session, address))),
    Promise.all(endpoints.map(({ address }) => serverRoleAt(session, address))),
  ])
  const running = answers.filter((answer) => typeof answer !== 'string')
  const survivor = running.find(({ host }) => host?.systemIdentifier)?.host
  if (survivor)
    return `${survivor.name} runs and has data, which may be newer than any backup. Run matriarchctl status on that host`
  if (running.length > 0)
    return `stop the agents at ${running.map(({ survey }) => addressOf(survey.id)).join(', ')} first: systemctl stop matriarch`
  const server = endpoints.find((_, i) => roles[i] !== null)
  return server ? `PostgreSQL at ${server.address} answers. Start its agent, or stop it` : null
}
