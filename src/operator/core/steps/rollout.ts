/** A pod of the cluster as Kubernetes has it. */
export interface Pod {
  readonly name: string
  readonly uid: string
  readonly ordinal: number
  /** Made from the template as it is now. */
  readonly isCurrent: boolean
  readonly isReady: boolean
  readonly isEnding: boolean
  /** Its node is being drained, or gone. */
  readonly mustMove: boolean
}

/** A member as the agents see it (`GET /cluster`). */
export interface Member {
  readonly name: string
  readonly isLeader: boolean
  readonly isSynchronous: boolean
  /** PostgreSQL runs; a replica streams. */
  readonly isHealthy: boolean
  /** Bytes behind the leader; `null`: nobody knows. */
  readonly lagBytes: number | null
}

export interface RolloutFacts {
  /** How many pods the manifest wants. */
  readonly wanted: number
  /** How many Kubernetes has been told to keep. */
  readonly replicas: number
  readonly pods: readonly Pod[]
  /** `null`: no agent answers. */
  readonly members: readonly Member[] | null
  /** Only a synchronous standby may take over without loss. */
  readonly isSynchronous: boolean
}

/** The next thing to do to the pods. One at a time: after it everything is looked at again. */
export type RolloutStep =
  | { readonly kind: 'nothing' }
  /** `reason` for people: it stands in the status of the cluster. */
  | { readonly kind: 'wait'; readonly reason: string }
  | { readonly kind: 'replace'; readonly pod: Pod; readonly reason: string }
  | { readonly kind: 'switchover'; readonly from: string; readonly to: string; readonly reason: string }
  /** The number of pods may become the wanted one. */
  | { readonly kind: 'scale'; readonly to: number }

/** Further behind than this a replica does not count as caught up: replacing the next pod would leave the cluster with old copies only. */
const CAUGHT_UP_BYTES = 16 * 1024 * 1024

/**
 * Pods are replaced replicas first, the leader's last, after another member has taken over. Nothing is taken away before all others
 * stream again. What this prevents: the night in which every copy was being rebuilt when the last one failed.
 */
export function nextStep(facts: RolloutFacts): RolloutStep {
  const { pods, members, wanted, replicas: kept } = facts
  const ending = pods.find(({ isEnding }) => isEnding)
  if (ending) return { kind: 'wait', reason: `pod ${ending.name} is ending` }
  if (wanted === 0 || wanted > kept) return kept === wanted ? { kind: 'nothing' } : { kind: 'scale', to: wanted }
  if (pods.length < kept) return { kind: 'wait', reason: `${pods.length} of ${kept} pods are there` }
  const leader = members?.find(({ isLeader }) => isLeader)
  const leaderPod = pods.find(({ name }) => name === leader?.name)
  const surplus = pods.filter(({ ordinal }) => ordinal >= wanted)
  if (surplus.length > 0) return shrink(facts, leaderPod)
  const leaving = pods.filter(({ isCurrent, mustMove }) => !isCurrent || mustMove)
  if (leaving.length === 0) return settled(facts)
  const replicas = leaving.filter((pod) => pod !== leaderPod)
  // Nothing can be lost with a pod that does not work, and it may be the old template that keeps it from working.
  const broken = replicas.find(({ name, isReady }) => !isReady && !isHealthy(facts, name))
  if (broken && (leaderPod || members === null)) return { kind: 'replace', pod: broken, reason: whyOf(broken) }
  const obstacle = missing(facts, pods)
  if (obstacle !== null) return { kind: 'wait', reason: obstacle }
  if (!leaderPod) return { kind: 'wait', reason: 'no member is the leader' }
  const [next] = [...replicas].sort((a, b) => lagOf(facts, b.name) - lagOf(facts, a.name) || b.ordinal - a.ordinal)
  if (next) return { kind: 'replace', pod: next, reason: whyOf(next) }
  if (pods.length === 1)
    return { kind: 'replace', pod: leaderPod, reason: `${whyOf(leaderPod)}, and there is no other member` }
  return handOver(facts, leaderPod, pods, whyOf(leaderPod))
}

function whyOf({ mustMove }: Pod): string {
  return mustMove ? 'its node is being drained' : 'its template has changed'
}

/** Pods with the highest numbers go. Kubernetes does not ask whether one of them is the leader. */
function shrink(facts: RolloutFacts, leaderPod: Pod | undefined): RolloutStep {
  const { wanted, pods } = facts
  if (!leaderPod) return { kind: 'wait', reason: 'no member is the leader: nobody knows which pods can go' }
  if (leaderPod.ordinal < wanted) return { kind: 'scale', to: wanted }
  const staying = pods.filter(({ ordinal }) => ordinal < wanted)
  return handOver(facts, leaderPod, staying, `pod ${leaderPod.name} is one of those that go`)
}

function handOver(facts: RolloutFacts, from: Pod, candidates: readonly Pod[], reason: string): RolloutStep {
  const able = (facts.members ?? []).filter(
    (member) =>
      !member.isLeader &&
      member.isHealthy &&
      member.lagBytes !== null &&
      (!facts.isSynchronous || member.isSynchronous) &&
      candidates.some(({ name, mustMove }) => name === member.name && !mustMove),
  )
  const [best] = able.sort(
    (a, b) => Number(b.isSynchronous) - Number(a.isSynchronous) || (a.lagBytes ?? 0) - (b.lagBytes ?? 0),
  )
  if (!best) return { kind: 'wait', reason: `no member can take over from ${from.name}` }
  return { kind: 'switchover', from: from.name, to: best.name, reason }
}

function settled(facts: RolloutFacts): RolloutStep {
  const obstacle = missing(facts, facts.pods)
  return obstacle === null ? { kind: 'nothing' } : { kind: 'wait', reason: obstacle }
}

/** Why the cluster is not whole; `null`: it is. */
function missing(facts: RolloutFacts, pods: readonly Pod[]): string | null {
  if (facts.members === null) return 'no agent answers'
  const absent = pods.find(({ name }) => !isHealthy(facts, name))
  if (absent) return `member ${absent.name} does not stream yet`
  const behind = pods.find(({ name }) => lagOf(facts, name) > CAUGHT_UP_BYTES)
  return behind ? `member ${behind.name} is still behind the leader` : null
}

function isHealthy({ members }: RolloutFacts, name: string): boolean {
  return members?.find((member) => member.name === name)?.isHealthy ?? false
}

function lagOf({ members }: RolloutFacts, name: string): number {
  const member = members?.find((one) => one.name === name)
  return member?.isLeader ? 0 : (member?.lagBytes ?? Number.POSITIVE_INFINITY)
}
