// `matriarchctl` on an application's host has only the router's configuration file, and no access to the DCS. There the
// members' `GET /cluster` and `GET /config` stand in for the DCS. Patroni's members answer them too.

import { parseMember } from '../../cluster/keys/member.ts'
import { version } from '../../cluster/keys/stored.ts'
import { NO_SYNC } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { type Json, type JsonObject, printJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { textForm } from '../../cluster/text/values.ts'
import { aborted, type Budget, inTime } from '../../ports/clock.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import { CtlError } from '../errors.ts'
import { documentOf } from '../members/calls.ts'
import type { Session, Stores } from '../session.ts'
import type { Site } from './router-file.ts'

/** After the first answer, the other members get this long for theirs. So a lost host delays no read by more. */
const OTHER_ANSWERS_MS = 250
/** The members do not tell the versions of keys, which only a write would need. */
const NO_VERSION = version('0')

type Link = Pick<Session, 'members' | 'clock'>

/** A read-only DCS for one cluster. It learns the addresses of further members from the answers. */
export function relayedStores(link: Link, { scope, agentUrls }: Site): Stores {
  const origins = new Set(agentUrls.map((url) => new URL(url).origin))
  const load = async (budget: Budget): Promise<StoreOutcome<ClusterView>> => {
    const outcome = await readViewFromMembers(link, { scope, agentUrls: [...origins] }, budget)
    for (const { data } of outcome.kind === 'done' ? outcome.value.members : [])
      if (data.apiUrl !== null && URL.canParse(data.apiUrl)) origins.add(new URL(data.apiUrl).origin)
    return outcome
  }
  const refuse = (): Promise<never> => Promise.reject(new CtlError("The router's file gives no access to the DCS"))
  return {
    description: 'the DCS (read through the members)',
    section: 'tls',
    clusters: async () => [scope],
    open: async () => ({
      load,
      loadGroups: refuse,
      writeFailover: refuse,
      writeConfig: refuse,
      writeInitialize: refuse,
      deleteSync: refuse,
      deleteCluster: refuse,
    }),
  }
}

/** Asks all members. A member that is cut off may answer from its cache, so the answer that knows the latest timeline counts. */
export async function readViewFromMembers(link: Link, site: Site, budget: Budget): Promise<StoreOutcome<ClusterView>> {
  const answers: (ClusterView | string)[] = site.agentUrls.map((url) => `${url}: timed out`)
  let resolveFirstAnswer = (): void => {}
  const firstAnswer = new Promise<void>((resolve) => {
    resolveFirstAnswer = resolve
  })
  const all = Promise.all(
    site.agentUrls.map(async (url, i) => {
      answers[i] = await viewFrom(link, url, site.scope, budget)
      if (typeof answers[i] !== 'string') resolveFirstAnswer()
    }),
  )
  await Promise.race([all, firstAnswer.then(() => inTime(link.clock, OTHER_ANSWERS_MS, all)), aborted(budget.signal)])
  const timelineOf = ({ members }: ClusterView): number => Math.max(0, ...members.map(({ data }) => data.timeline ?? 0))
  const [value] = answers.filter((one) => typeof one !== 'string').sort((a, b) => timelineOf(b) - timelineOf(a))
  if (value) return { kind: 'done', value }
  return { kind: 'unknown', reason: answers.filter((one) => typeof one === 'string').join('; ') }
}

/** @returns the reason if this member gives no view */
async function viewFrom(link: Link, url: string, scope: string, budget: Budget): Promise<ClusterView | string> {
  const get = async (endpoint: string): Promise<JsonObject | string> => {
    const limitMs = Math.max(1, budget.deadline - link.clock.now())
    const answer = await link.members.call(url, { method: 'GET', endpoint, body: null, limitMs })
    if (answer.kind !== 'answered') return answer.reason
    return documentOf(answer, 200) ?? `${url}: GET /${endpoint} gave no document (status ${answer.status})`
  }
  const [cluster, config] = await Promise.all([get('cluster'), get('config')])
  if (typeof cluster === 'string') return cluster
  if (typeof config === 'string') return config
  const { members, scope: reportedScope = scope } = cluster
  if (reportedScope !== scope) return `${url}: it belongs to ${textForm(reportedScope)}`
  const rows = s.read(s.goodItems(s.jsonObject), members)
  return rows ? viewOf(rows, config) : `${url}: GET /cluster lists no members`
}

/** The view has the leader, the members, the synchronous standbys and the settings. It lacks WAL positions, the history and the size of the quorum. */
function viewOf(rows: readonly JsonObject[], document: JsonObject): ClusterView {
  const nameOf = (row: JsonObject): string => textForm(row['name'] ?? '')
  const withRole = (...roles: readonly Json[]): readonly string[] =>
    rows.filter(({ role = null }) => roles.includes(role)).map(nameOf)
  const [leader = null] = withRole('leader', 'standby_leader')
  return {
    ...EMPTY_VIEW,
    config: { version: NO_VERSION, valid: true, document },
    leader: leader === null ? null : { name: leader, version: null, session: null },
    sync: { ...NO_SYNC, leader, voters: withRole('sync_standby', 'quorum_standby') },
    members: rows.map((row) => parseMember(nameOf(row), printJson(memberKeyOf(row)), NO_VERSION, null)),
  }
}

/** Turns a row of `GET /cluster` back into the member key from which it was made. */
function memberKeyOf({ host = null, port = null, role, state = null, ...published }: JsonObject): JsonObject {
  // `GET /cluster` shows the replication state in place of `running`.
  const isReplicating = state === 'streaming' || state === 'in archive recovery'
  return {
    ...published,
    conn_kwargs: { host, port },
    role: role === 'leader' ? 'primary' : role === 'standby_leader' ? role : 'replica',
    ...(isReplicating ? { state: 'running', replication_state: state } : { state }),
  }
}
