// A round that starts from an ordinary state: the state begins, faults and maintenance meet it, it ends, and the cluster has to heal.
import { sleep } from '../../harness/wait.ts'
import type { Rounds } from '../rounds.ts'
import { JOBS } from './maintenance.ts'
import type { OrdinaryRound, PlannedJob } from './schedule.ts'
import { awaitState, type Cast, STATES } from './states.ts'

/** The state outlasts the faults by up to this long. That is more than any limit on outages, so that its end cannot rescue a cluster unnoticed. */
const LINGER_MS = 75_000
const LOOK_EVERY_MS = 500

/**
 * @param recover waits until the cluster is healthy, and returns what went wrong otherwise
 * @returns what went wrong, or `null`
 */
export async function playOrdinaryRound(
  rounds: Rounds,
  round: OrdinaryRound,
  recover: () => Promise<string | null>,
): Promise<string | null> {
  const { clients, nemesis, say, signal } = rounds
  const { job } = round
  const state = STATES[round.state]
  const cast = await castOf(rounds, round.index)
  const absent = state.isAbsent ? [cast.spare.name] : []
  say(`state: ${round.state} (leader ${cast.leader.name}, spare ${cast.spare.name}, other ${cast.other.name})`)
  // The record lasts until the cluster has healed, because the spare has to catch up before it can lead or confirm commits again.
  const endRecord = nemesis.record(`state: ${round.state}`, absent, clients.now(), {
    isUnavoidable: false,
    ...(state.restriction && { restriction: state.restriction(cast) }),
  })
  try {
    const { work } = await nemesis.without(absent, () => inState(rounds, round, cast))
    const isDone = await nemesis.supervising(() => work)
    const failure = await nemesis.supervising(recover)
    if (failure !== null || isDone || job === null || signal.aborted) return failure
  } finally {
    endRecord()
  }
  return nemesis.supervising(async () => {
    say(`${job.kind} is repeated on the healthy cluster`)
    const isDone = await JOBS[job.kind]({ ...rounds, faultsOver: Promise.resolve() }, job)
    return isDone ? recover() : `${job.kind} fails on a healthy cluster`
  })
}

async function castOf({ world, clients }: Rounds, index: number): Promise<Cast> {
  const leader = await world.healthy(LINGER_MS)
  const standbys = world.cluster.members.filter((member) => member !== leader)
  const [spare, other] = [standbys[index % standbys.length], standbys[(index + 1) % standbys.length]]
  if (!spare || !other) throw new Error('a cluster without standbys')
  return { world, clients, leader, spare, other }
}

/** @returns the maintenance, which can still be waiting for the end of the state */
async function inState(rounds: Rounds, round: OrdinaryRound, cast: Cast): Promise<{ readonly work: Promise<boolean> }> {
  const { nemesis, say, signal } = rounds
  const end = await STATES[round.state].begin(cast)
  try {
    await awaitState(round.state, cast)
    const faults = nemesis.run(round.faults, signal)
    const work = maintain(rounds, round.job, faults)
    // An error of the maintenance is thrown where `work` is awaited.
    const workOver = Promise.allSettled([work])
    await faults
    await nemesis.supervising(() => linger(rounds, workOver))
    return { work }
  } finally {
    await end()
    say('the state has ended')
  }
}

async function maintain(rounds: Rounds, job: PlannedJob | null, faults: Promise<void>): Promise<boolean> {
  if (job === null) return true
  const faultsOver = Promise.allSettled([faults])
  await sleep(job.atMs)
  rounds.say(`maintenance: ${job.kind}`)
  return JOBS[job.kind]({ ...rounds, faultsOver }, job)
}

/** Waits until the maintenance is over and a later write has been acknowledged. */
async function linger({ clients, signal }: Rounds, workOver: Promise<unknown>): Promise<void> {
  let since = Number.POSITIVE_INFINITY
  let deadline = clients.now() + LINGER_MS
  void workOver.then(() => {
    since = clients.now()
    deadline = since + LINGER_MS
  })
  const writes = (): boolean => clients.rows.slice(-50).some(({ at, sentAt }) => at !== null && sentAt > since)
  do await sleep(LOOK_EVERY_MS)
  while (!writes() && clients.now() < deadline && !signal.aborted)
}
