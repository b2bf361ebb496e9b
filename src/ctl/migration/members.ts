import { type AgentKind, agentKind } from '../../cluster/agent-kind.ts'
import { isNofailover, type Tags } from '../../cluster/keys/tags.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { isObject, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import type { Group, Target } from '../dcs/snapshot.ts'
import { callMember, QUICK_MS } from '../members/calls.ts'
import { printServerVersion } from '../members/server-version.ts'
import type { Session } from '../session.ts'

/** A member as somebody sees it who wants to exchange its agent. */
export interface MigratingMember {
  readonly name: string
  readonly kind: AgentKind
  /** Of the agent, as its key says. */
  readonly version: string | null
  readonly isLeader: boolean
  readonly isNofailover: boolean
  readonly state: string
  readonly host: string | null
  /** `null`: its agent does not answer, or its server does not run. */
  readonly postgres: string | null
  /** When its server was started, as its agent says; tells a server that went on from one that was restarted. */
  readonly startedAt: string | null
  /** Why its agent cannot be asked; `null`: it answers. */
  readonly silence: string | null
  readonly tags: Tags
  readonly pendingRestart: boolean
}

/** Reads the members of a cluster, and asks the agent of each what it knows. */
export async function migratingMembers(session: Session, group: Group): Promise<readonly MigratingMember[]> {
  const answers = await Promise.all(
    group.view.members.map((member) => ask(session, { name: member.name, group, member })),
  )
  return group.view.members
    .map(({ name, data }, i): MigratingMember => {
      const answer = answers[i] ?? 'no member was asked'
      const row = group.rows.find((one) => one.name === name)
      const said = typeof answer === 'string' ? {} : answer
      const { server_version: server, postmaster_start_time: started } = said
      return {
        name,
        kind: agentKind(data),
        version: data.agentVersion,
        isLeader: name === lockOwner(group.view),
        isNofailover: isNofailover(data.tags),
        state: row?.state ?? '',
        host: row?.host ?? null,
        postgres: typeof server === 'number' && server > 0 ? printServerVersion(server) : null,
        startedAt: typeof started === 'string' ? started : null,
        silence: typeof answer === 'string' ? answer : null,
        tags: data.tags,
        pendingRestart: data.pendingRestart,
      }
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** @returns what its agent says of it; a text: why it says nothing */
async function ask(session: Session, target: Target): Promise<JsonObject | string> {
  const call = { method: 'GET', endpoint: 'patroni', body: null, limitMs: QUICK_MS } as const
  const answer = await callMember(session, target, call)
  if (answer.kind !== 'answered') return answer.reason
  const document = parseJson(answer.body)
  return isObject(document) ? document : 'its answer can not be understood'
}
