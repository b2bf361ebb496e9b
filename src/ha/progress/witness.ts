import { leaderMember, memberNamed } from '../../cluster/keys/view.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { PeerAddress, ProbeAnswer, ProbeQuestion } from '../../ports/peers.ts'
import { successorsToAsk } from '../leadership/succession.ts'
import type { Cycle, Ha } from '../world.ts'

const ASK_MS = 2000
/** The time limit of a probe. It fits into the shortest `retry_timeout`, which is the time limit of the member that asks. */
const ANSWER_MS = 700
const POLL_MS = 20
/** The result of a test write is reused for this long. A test write that has been running for this long counts as failed. */
const DISK_MS = 5000

/** Asks other members to run a probe: a connection to the leader, or a test of their disk or the DCS. The answers are in the order of `members`. */
export function askWitnesses(
  c: Pick<Cycle, 'clock' | 'memory' | 'signal' | 'peers'>,
  members: readonly PeerAddress[],
  question: ProbeQuestion,
): Promise<readonly ProbeAnswer[]> {
  return withBudget(c.clock, Math.min(ASK_MS, c.memory.settings.retryTimeoutMs), c.signal, (budget) =>
    Promise.all(members.map((member) => c.peers.probe(member, question, budget))),
  )
}

/**
 * Whether no successor answers a new connection in time, although one accepts it. The primary tests that itself, so that it also works with
 * members that run Patroni or an older release. A port that it cannot reach proves nothing, because its own network may be at fault.
 */
export async function areSuccessorsSlow(
  { name, clock, memory, signal, probes }: Pick<Cycle, 'name' | 'clock' | 'memory' | 'signal' | 'probes'>,
  view: Cycle['view'],
): Promise<boolean> {
  const { settings } = memory
  const urls = successorsToAsk({ name, view, settings }).map((one) => memberNamed(view, one.name)?.data.connUrl ?? '')
  const results = await withBudget(clock, Math.min(ASK_MS, settings.retryTimeoutMs), signal, (budget) =>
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

type WitnessScope = Pick<Ha, 'clock' | 'memory' | 'probes' | 'dcs'>

/** Answers the questions of a primary that suspects a stall. Callers at the same time share one probe. */
export class Witness {
  readonly #ha: WitnessScope
  readonly #running = new Map<ProbeQuestion, Promise<ProbeAnswer>>()

  constructor(ha: WitnessScope) {
    this.#ha = ha
  }

  readonly answer = (question: ProbeQuestion): Promise<ProbeAnswer> => {
    const probe = { leader: reachLeader, candidate: testCandidate, dcs: reachDcs }[question]
    const running =
      this.#running.get(question) ??
      probe(this.#ha, new AbortController().signal).finally(() => this.#running.delete(question))
    this.#running.set(question, running)
    return running
  }
}

/** Tries to connect to the leader. Its address comes from the DCS, never from the caller. */
async function reachLeader({ clock, memory, probes }: WitnessScope, signal: AbortSignal): Promise<ProbeAnswer> {
  const { view } = memory.store
  const connUrl = view && leaderMember(view)?.data.connUrl
  if (!connUrl) return 'unavailable'
  const isReached = await withBudget(clock, ANSWER_MS, signal, (budget) => probes.reaches(connUrl, budget))
  return isReached === null ? 'unavailable' : isReached ? 'passed' : 'failed'
}

/** A DCS that is out of space still answers reads, but no member can take the lock in it. So the last write of the member key counts too. */
async function reachDcs({ clock, memory, dcs }: WitnessScope, signal: AbortSignal): Promise<ProbeAnswer> {
  if (memory.store.view === null || memory.report.failedWrites > 0) return 'failed'
  const read = await withBudget(clock, ANSWER_MS, signal, (budget) => dcs.load(budget))
  return read.kind === 'done' ? 'passed' : 'pending'
}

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
