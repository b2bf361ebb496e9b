/**
 * Decides for the cluster's status whether clients can write. The agents give their own verdict in `GET /dashboard/state`. The operator also checks
 * that the primary's Service leads to the leader, because clients connect through it.
 */
import { parseRole } from '../../cluster/instance.ts'
import { parseProblems } from '../../cluster/reports/member-problem.ts'
import { writeObstacle } from '../../cluster/reports/write-obstacle.ts'
import type { AgentState, MemberKey } from './agent-answers.ts'
import { type Kinds, nameOf } from './kubernetes.ts'
import type { Member } from './steps/rollout.ts'

export interface WriteVerdict {
  /** `follows` means a standby cluster, which is read-only by design. */
  readonly writes: 'yes' | 'no' | 'follows' | 'unknown'
  readonly message: string
}

export interface WriteFacts {
  /** An agent's answer to `GET /dashboard/state`, or `null` if there is none. */
  readonly state: AgentState | null
  readonly leader: Pick<Member, 'name' | 'isHealthy' | 'isStandbyLeader'> | undefined
  /** The content of the leader's member key. */
  readonly leaderKey: MemberKey
  readonly leaderIp: string
  /** The Endpoints of the primary's Service, or `null` if they could not be read. */
  readonly endpoints: Kinds['Endpoints'] | null
}

/** The key is the code of the agents' verdict. Any other code, such as one of a later release, counts as unknown. */
const WRITES: ReadonlyMap<string, WriteVerdict['writes']> = new Map([
  ['writable', 'yes'],
  ['writable-without-store', 'yes'],
  ['follows', 'follows'],
  ['commits-wait', 'no'],
  ['not-writable', 'no'],
  ['no-primary', 'no'],
] as const)

/** @returns `null` if no member leads and no agent has a verdict */
export function writeVerdict(facts: WriteFacts): WriteVerdict | null {
  const { state, leader, leaderIp, endpoints } = facts
  const verdict = !state?.verdict?.code ? fromMemberKey(facts) : fromAgentsVerdict(facts)
  if (verdict?.writes !== 'yes' || endpoints === null) return verdict
  // The agents say that clients can write. The rest checks that the Service leads to the leader, and to no other pod.
  const addresses = (endpoints.subsets ?? []).flatMap((one) => one.addresses ?? [])
  const name = nameOf(endpoints)
  // In a pause a primary can run without the leader lock, and so without the label that the Service selects.
  if (!leader)
    return addresses.length > 0
      ? verdict
      : { writes: 'no', message: `${verdict.message} The Service ${name} leads nowhere` }
  const service = `${leader.name} is the leader, but the Service ${name}`
  // In a dual-stack cluster the Service may have the pod's other address.
  const isLeader = (one: (typeof addresses)[number]): boolean =>
    (one.ip ?? '') === leaderIp || one.targetRef?.name === leader.name
  if (!addresses.some(isLeader)) return { writes: 'no', message: `${service} does not lead to it` }
  return addresses.every(isLeader) ? verdict : { writes: 'unknown', message: `${service} leads to another pod too` }
}

const following = (leader: string): WriteVerdict => ({
  writes: 'follows',
  message: `${leader} follows another cluster`,
})

function fromAgentsVerdict({ state, leader }: WriteFacts): WriteVerdict {
  const writes = WRITES.get(state?.verdict?.code ?? '') ?? 'unknown'
  // The agents' own sentence says how long the leader has led, so it would change the status in every reconcile.
  if (writes === 'yes' && leader) return { writes, message: `${leader.name} is the leader` }
  if (writes === 'follows' && leader?.isStandbyLeader) return following(leader.name)
  return { writes, message: state?.verdict?.sentence ?? '' }
}

/** Patroni answers without a verdict, so the operator judges by its leader's member key. */
function fromMemberKey({ state, leader, leaderKey }: WriteFacts): WriteVerdict | null {
  if (!leader) return null
  const leads = `${leader.name} is the leader`
  if (leader.isStandbyLeader) return following(leader.name)
  const obstacle = writeObstacle(parseRole(leaderKey.role), parseProblems(leaderKey.problems))
  if (obstacle !== null) return { writes: 'no', message: `${leads}: ${obstacle}` }
  if (!leader.isHealthy) return { writes: 'no', message: leads }
  return state === null
    ? { writes: 'unknown', message: `${leader.name} has the lock, and its agent does not answer the operator` }
    : { writes: 'yes', message: leads }
}

const RECHECK_MS = 5000

/**
 * Decides whether to poll, because commits can resume, or the Service can catch up, without a change of any watched object.
 * @returns the milliseconds until the next reconcile, or `null` if the cluster serves its clients
 */
export function writesRecheckMs(verdict: WriteVerdict | null): number | null {
  return verdict?.writes === 'no' || verdict?.writes === 'unknown' ? RECHECK_MS : null
}
