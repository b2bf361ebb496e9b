import { type AgentKind, agentKind } from '../cluster/agent-kind.ts'
import { isVersionBelow } from '../cluster/keys/member.ts'
import { isNofailover, type Tags } from '../cluster/keys/tags.ts'
import { type ClusterView, lockOwner } from '../cluster/keys/view.ts'
import { memberRows } from '../cluster/reports/member-rows.ts'
import { needsNoStream } from '../cluster/reports/stream-need.ts'
import { type ClusterSettings, MINIMUM_TIMING } from '../cluster/settings/settings.ts'
import { type JsonObject, printJson } from '../cluster/text/json.ts'
import { printServerVersion } from '../cluster/text/quantities.ts'

/*
 * Guides a migration between Patroni and Matriarch in a running cluster. The agents are exchanged one member at a time, and this file chooses
 * the next step and names what makes it unsafe.
 */

/** A member as the migration check sees it. */
export interface MigratingMember {
  readonly name: string
  readonly kind: AgentKind
  /** The agent's version, from its member key. */
  readonly version: string | null
  readonly isLeader: boolean
  readonly isNofailover: boolean
  /** The state in the member list, such as `running` or `streaming`. It is empty if it is not known. */
  readonly state: string
  /** The member reports that it is healthy as a standby without streaming. */
  readonly needsNoStream: boolean
  readonly host: string | null
  /** The PostgreSQL version, or `null` if the agent does not answer or the server does not run. */
  readonly postgres: string | null
  /** The postmaster's start time. It shows whether the server kept running or was restarted. */
  readonly startedAt: string | null
  /** Why the agent does not answer, or `null` if it does. */
  readonly silence: string | null
  readonly tags: Tags
  readonly pendingRestart: boolean
}

/** `answers` has each member's answer to `GET /patroni` in the order of the view, or the reason why there is none. */
export function migratingMembersOf(
  view: ClusterView,
  settings: ClusterSettings,
  answers: readonly (JsonObject | string)[],
): readonly MigratingMember[] {
  const rows = memberRows(view, settings)
  return view.members
    .map(({ name, data }, i): MigratingMember => {
      const answer = answers[i] ?? 'no member was asked'
      const row = rows.find((one) => one.name === name)
      const status = typeof answer === 'string' ? {} : answer
      const { server_version: server, postmaster_start_time: started } = status
      return {
        name,
        kind: agentKind(data),
        version: data.agentVersion,
        isLeader: name === lockOwner(view),
        isNofailover: isNofailover(data.tags),
        state: row?.state ?? '',
        needsNoStream: needsNoStream(status),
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

/** The agent that is to run all members after the migration. */
export const DESTINATIONS = ['matriarch', 'patroni'] as const
export type Destination = (typeof DESTINATIONS)[number]
export const AGENT_TITLES: Readonly<Record<AgentKind, string>> = {
  matriarch: 'Matriarch',
  patroni: 'Patroni',
  unknown: 'not known',
}

export interface MigrationFacts {
  readonly members: readonly MigratingMember[]
  readonly isPaused: boolean
  /** As configured, in seconds. */
  readonly ttl: number
  /** A switchover or failover is pending. */
  readonly isMoving: boolean
  /** The lock belongs to one pod, and PostgreSQL ends with its pod, so the agent of a primary cannot be exchanged in place. */
  readonly isInPods: boolean
  /** The DCS is Raft, and Patroni and Matriarch cannot share a Raft group. */
  readonly isOnRaft: boolean
}

export type NextStep =
  | { readonly kind: 'done' }
  /** These faults must be repaired first. */
  | { readonly kind: 'mend'; readonly faults: readonly string[] }
  /** The members cannot be migrated one by one. */
  | { readonly kind: 'all at once' }
  /** The cluster is still paused from an earlier step, and every agent answers again. */
  | { readonly kind: 'resume' }
  | { readonly kind: 'switchover'; readonly from: string; readonly to: string }
  /** Replace the agent of this member by the other kind. */
  | { readonly kind: 'exchange'; readonly member: MigratingMember; readonly because: string }

/** The oldest Patroni whose keys and REST answers are known to be compatible. */
const OLDEST_PATRONI = [4]

/**
 * Chooses the next step. Toward Matriarch, one replica goes first to test the new agent, and the primary second: from then on a lease guard fences
 * the primary before a Patroni member takes over. Toward Patroni the primary comes last, so that it keeps its lease guard longest.
 */
export function nextStep(facts: MigrationFacts, to: Destination): NextStep {
  if (facts.isOnRaft && to === 'patroni') return { kind: 'all at once' }
  const step = nextStepOnHosts(facts, to)
  if (!facts.isInPods || step.kind !== 'exchange' || !step.member.isLeader) return step
  const successor = facts.members.find((one) => one.kind === to && !one.isLeader && !one.isNofailover)
  if (successor) return { kind: 'switchover', from: step.member.name, to: successor.name }
  return { kind: 'mend', faults: [`No replica run by ${AGENT_TITLES[to]} could take over from ${step.member.name}`] }
}

/** The next step if every agent can be exchanged in place. `nextStep` adds the exceptions for pods and for Raft. */
function nextStepOnHosts(facts: MigrationFacts, to: Destination): NextStep {
  const faults = migrationObstacles(facts, to)
  if (faults.length > 0) return { kind: 'mend', faults }
  if (facts.isPaused) return { kind: 'resume' }
  const unmigrated = facts.members.filter(({ kind }) => kind !== to)
  const leader = unmigrated.find(({ isLeader }) => isLeader)
  // A replica that may lead is a better test of the agent than one with `nofailover`.
  const replica = unmigrated
    .filter((one) => one !== leader)
    .sort((a, b) => Number(a.isNofailover) - Number(b.isNofailover))[0]
  if (to === 'patroni') {
    if (replica)
      return {
        kind: 'exchange',
        member: replica,
        because: 'the primary comes last: until then its lease guard is there',
      }
    return leader ? { kind: 'exchange', member: leader, because: 'it is the last one' } : { kind: 'done' }
  }
  const isAnyMigrated = facts.members.some(({ kind }) => kind === to)
  if (replica && !isAnyMigrated)
    return { kind: 'exchange', member: replica, because: 'try the agent on a replica first' }
  if (leader) {
    const because = 'the primary: from then on its lease guard ends it before another member takes over'
    return { kind: 'exchange', member: leader, because }
  }
  return replica ? { kind: 'exchange', member: replica, because: 'the primary is guarded already' } : { kind: 'done' }
}

/** Lists the reasons not to exchange an agent now. A member whose agent or state is unknown is such a reason. */
export function migrationObstacles(
  { members, isPaused, ttl, isMoving }: Omit<MigrationFacts, 'isInPods' | 'isOnRaft'>,
  to: Destination,
): string[] {
  const faults = members.flatMap((member) => faultsOf(member, isPaused))
  if (!members.some(({ isLeader }) => isLeader)) faults.unshift('The cluster has no leader')
  if (isMoving) faults.push('A switchover or failover was asked for and has not happened yet')
  const usesPatroni = to === 'patroni' || members.some(({ kind }) => kind === 'patroni')
  if (usesPatroni && ttl < MINIMUM_TIMING.ttl)
    faults.push(
      `ttl is ${ttl}: Patroni uses ${MINIMUM_TIMING.ttl} at least, so the members disagree about the lease. matriarchctl edit-config --set ttl=${MINIMUM_TIMING.ttl}`,
    )
  return faults
}

/** Returns the first reason why this member keeps the migration from going on, or an empty list. */
function faultsOf(member: MigratingMember, isPaused: boolean): string[] {
  const { name, kind, version, silence, state, isLeader } = member
  if (kind === 'unknown')
    return [
      `${name}: its key in the DCS says ${version === null ? 'no version of its agent' : `version ${JSON.stringify(version.slice(0, 40))}`}: who runs it is not known`,
    ]
  if (silence !== null)
    return [`${name}: its agent does not answer (${silence})${isPaused ? '. Start it before you resume' : ''}`]
  if (kind === 'patroni' && isVersionBelow(version, OLDEST_PATRONI))
    return [`${name}: Patroni ${version} is too old to be beside Matriarch: update it to 4.1 first`]
  const isHealthy = isLeader
    ? state === 'running'
    : state === 'streaming' || state === 'in archive recovery' || member.needsNoStream
  return isHealthy
    ? []
    : [`${name}: it is ${state === '' ? 'in no known state' : state}, not ${isLeader ? 'running' : 'streaming'}`]
}

/** Lists the differences between the members, apart from the kind of their agents. */
export function differences(members: readonly MigratingMember[]): readonly string[] {
  const ofPatroni = members.filter(({ kind }) => kind === 'patroni')
  return [
    ...differing('PostgreSQL', members, ({ postgres }) => postgres ?? 'not known'),
    ...differing('Patroni', ofPatroni, ({ version }) => version ?? 'not known'),
    ...differing('Tags', members, ({ tags }) => (Object.keys(tags).length === 0 ? 'none' : printJson(tags))),
    ...differing('Restart pending', members, ({ pendingRestart }) => (pendingRestart ? 'yes' : 'no')),
  ]
}

/** Returns one line that says which members have which value, or none if all have the same. */
function differing(
  what: string,
  members: readonly MigratingMember[],
  of: (member: MigratingMember) => string,
): readonly string[] {
  const names = new Map<string, readonly string[]>()
  for (const member of members) names.set(of(member), [...(names.get(of(member)) ?? []), member.name])
  if (names.size < 2) return []
  return [`${what}: ${[...names].map(([value, those]) => `${value} on ${those.join(', ')}`).join('; ')}`]
}

/** Describes the protection against split-brain now, which depends on the agents of the primary and of the replicas. */
export function splitBrainProtectionText(members: readonly MigratingMember[]): string {
  const leader = members.find(({ isLeader }) => isLeader)
  const names = (kind: AgentKind): string =>
    members
      .filter((member) => member !== leader && member.kind === kind)
      .map(({ name }) => name)
      .join(', ')
  if (!leader) return 'There is no primary.'
  if (leader.kind === 'matriarch')
    return `If only the agent of the primary ${leader.name} is lost, its lease guard ends PostgreSQL before another member takes over.`
  const lost = `If only the agent of the primary ${leader.name} is lost, PostgreSQL goes on taking writes.`
  const patroniReplicas = names('patroni')
  if (patroniReplicas === '') return `${lost} The others leave it alone while it answers.`
  return `${lost} ${patroniReplicas} may take over all the same: then there are two primaries, as among members of Patroni alone.`
}
