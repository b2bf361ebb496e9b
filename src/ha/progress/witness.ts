/**
 * A primary cannot tell by itself whether others reach it, or whether a successor would do better: their disks may share its storage, and their
 * servers its load. So before a stall leads to a failover, it asks the other members, as witnesses, to run a probe. This file has both the questions
 * and the answers. It has nothing to do with a Raft witness.
 */
import { withDistance } from '../../cluster/distance.ts'
import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { budgetOf, withBudget } from '../../ports/clock.ts'
import type { PeerAddress, ProbeAnswer, ProbeQuestion } from '../../ports/peers.ts'
import { successorCandidates } from '../leadership/facts/known-members.ts'
import type { Cycle, Ha } from '../world.ts'

/**
 * How long the primary waits for the other members on a LAN. `withDistance` adds the round trips that a new connection (`greeting`) or a request
 * needs.
 */
const ASK_MS = 2000
/**
 * The time limit of a probe on a LAN; `withDistance` adds the round trips to distant members. It fits into the shortest `retry_timeout`, which is the
 * time limit of the member that asks.
 */
const ANSWER_MS = 700
/** The time that is reserved for sending the result back to the primary. */
const REPLY_MS = 300
const POLL_MS = 20
/** The result of a test write is reused for this long. A test write that has been running for this long counts as failed. */
const DISK_MS = 5000

type Prober = Pick<Cycle, 'name' | 'clock' | 'memory' | 'signal' | 'probes' | 'peers'>

/** Asks other members to run a probe: a connection to a member, or a test of their disk or the DCS. The answers are in the order of `members`. */
export function askMembersToProbe(
  c: Pick<Cycle, 'clock' | 'memory' | 'signal' | 'peers'>,
  members: readonly PeerAddress[],
  question: ProbeQuestion,
): Promise<readonly ProbeAnswer[]> {
  const limitMs = withDistance(withDistance(ASK_MS, 'greeting', c.peers), 'request', c.peers)
  return withBudget(c.clock, Math.min(limitMs, c.memory.settings.retryTimeoutMs), c.signal, (budget) =>
    Promise.all(members.map((member) => c.peers.probe(member, question, budget))),
  )
}

/**
 * Returns those of `members` that may themselves be the reason why they cannot connect to this primary, because neither it nor a third member reaches
 * their PostgreSQL port. A firewall that closes the primary's port in both directions looks the same to two members. So each end also tries its own
 * address, and a member is cleared if it succeeds where the primary fails.
 * @param witnesses the members that have just answered, and so can be asked again without a long wait
 */
export async function findCutOff(
  c: Prober,
  members: readonly PeerAddress[],
  witnesses: readonly PeerAddress[],
): Promise<readonly string[]> {
  const began = c.clock.now()
  // A starved agent may give up before it has tried, which says nothing about its port.
  const isOwnPortBlocked = reachMember(c, c.name, c.signal, ASK_MS).then(
    (answer) => answer === 'failed' && (c.clock.starvedMs?.(began) ?? 0) < ASK_MS / 2,
  )
  const isCleared = await Promise.all(
    members.map(async ({ name }) => {
      const asked = askMembersToProbe(c, witnesses, `port:${name}`)
      if ((await reachMember(c, name, c.signal, ASK_MS)) === 'passed') return true
      const answers = await asked
      const reachedBy = witnesses.filter((_, i) => answers[i] === 'passed')
      return reachedBy.some((one) => one.name !== name) || (reachedBy.length > 0 && (await isOwnPortBlocked))
    }),
  )
  return members.filter((_, i) => !isCleared[i]).map(({ name }) => name)
}

/**
 * Whether no possible successor's PostgreSQL answers a new connection in time, although at least one accepts the TCP connection. The primary tests
 * that itself, so that it also works with members that run Patroni. A port that it cannot reach proves nothing, because its own
 * network may be at fault.
 */
export async function areSuccessorsSlow(c: Prober, view: Cycle['view']): Promise<boolean> {
  const { name, clock, memory, signal, probes, peers } = c
  const { settings } = memory
  const urls = successorCandidates({ name, view, settings, request: null }).map(({ data }) => data.connUrl ?? '')
  const limitMs = Math.min(withDistance(ASK_MS, 'greeting', peers), settings.retryTimeoutMs)
  const results = await withBudget(clock, limitMs, signal, (budget) =>
    Promise.all(
      urls
        .filter((url) => URL.canParse(url))
        .map(async (url) => {
          const { hostname, port } = new URL(url)
          const [accepts, answers] = await Promise.all([
            probes.accepts(hostname.replace(/^\[|\]$/g, ''), Number(port || 5432), budget.signal),
            probes.reaches(url, budget),
          ])
          return { accepts, answers }
        }),
    ),
  )
  return results.some(({ accepts }) => accepts) && results.every(({ answers }) => answers === false)
}

type WitnessScope = Pick<Ha, 'clock' | 'memory' | 'probes' | 'dcs' | 'peers'>

/**
 * Answers the questions of a primary that suspects a stall. Callers that ask the same question at the same time share one probe. The answer is
 * `passed`, `failed`, `pending` if there is no result in time, or `unavailable` if this member cannot run the probe.
 */
export class Witness {
  readonly #ha: WitnessScope
  readonly #running = new Map<ProbeQuestion, Promise<ProbeAnswer>>()

  constructor(ha: WitnessScope) {
    this.#ha = ha
  }

  readonly answer = (question: ProbeQuestion): Promise<ProbeAnswer> => {
    const running = this.#running.get(question) ?? this.#probe(question).finally(() => this.#running.delete(question))
    this.#running.set(question, running)
    return running
  }

  #probe(question: ProbeQuestion): Promise<ProbeAnswer> {
    const [ha, { signal }] = [this.#ha, new AbortController()]
    if (question === 'candidate') return testCandidate(ha, signal)
    if (question === 'dcs') return reachDcs(ha, signal)
    const { view } = ha.memory.store
    return reachMember(ha, question === 'leader' ? view && lockOwner(view) : question.slice('port:'.length), signal)
  }
}

/** Tries to connect to a member's PostgreSQL. The address comes from the DCS, never from the caller. */
async function reachMember(
  { clock, memory, probes, peers }: Omit<WitnessScope, 'dcs'>,
  name: string | null,
  signal: AbortSignal,
  lanMs = ANSWER_MS,
): Promise<ProbeAnswer> {
  const { view } = memory.store
  const connUrl = view && name !== null && memberNamed(view, name)?.data.connUrl
  if (!connUrl) return 'unavailable'
  // The result must reach the leader within its `retry_timeout`, or a blocked port would never be reported.
  const awaitedMs = memory.settings.retryTimeoutMs - withDistance(REPLY_MS, 'request', peers)
  const limitMs = Math.max(ANSWER_MS, Math.min(withDistance(lanMs, 'greeting', peers), awaitedMs))
  const isReached = await withBudget(clock, limitMs, signal, (budget) => probes.reaches(connUrl, budget))
  return isReached === null ? 'unavailable' : isReached ? 'passed' : 'failed'
}

/**
 * Tests whether this member can use the DCS. A DCS that is out of space still answers reads, but no member can take the lock in it. So the last write
 * of the member key counts too.
 */
async function reachDcs({ clock, memory, dcs, peers }: WitnessScope, signal: AbortSignal): Promise<ProbeAnswer> {
  if (memory.store.view === null || memory.report.failedWrites > 0) return 'failed'
  // An adapter sends nothing with less than a second left, so it gets the usual deadline, and the signal ends its read sooner.
  const read = await withBudget(clock, withDistance(ANSWER_MS, 'dcs', peers), signal, (short) =>
    dcs.load(budgetOf(clock, memory.settings.retryTimeoutMs, short.signal)),
  )
  return read.kind === 'done' ? 'passed' : 'pending'
}

/** Tells whether this member could take over: its PostgreSQL responds, and a test write to its disk succeeds. */
async function testCandidate({ clock, memory, probes }: WitnessScope, signal: AbortSignal): Promise<ProbeAnswer> {
  // A stuck replay does not disqualify this candidate, because a promotion terminates the sessions that block replay.
  if (memory.progress.stalls.some(({ cause }) => cause === 'not_responding' || cause === 'login_fails')) return 'failed'
  const deadline = later(clock.now(), ANSWER_MS)
  for (let readings = probes.read(); readings !== null; readings = probes.read()) {
    const { at, disk } = readings
    if (disk.last?.kind === 'failed' || elapsedMs(disk.openSince ?? at, at) >= DISK_MS) return 'failed'
    if (disk.last && elapsedMs(disk.settledAt, at) < DISK_MS) return disk.last.kind
    if (at >= deadline) return 'pending'
    probes.testDisk()
    await clock.sleep(POLL_MS, signal)
  }
  return 'unavailable'
}
