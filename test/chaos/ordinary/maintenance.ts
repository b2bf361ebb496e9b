// The maintenance that a DBA does while faults hit the cluster, with the commands of docs/operations.md.
import { ctl } from '../../harness/ctl.ts'
import { replaceAgent } from '../../harness/fast-failover.ts'
import type { Member } from '../../harness/member.ts'
import { sleep, until } from '../../harness/wait.ts'
import type { Rounds } from '../rounds.ts'
import type { JobName, PlannedJob } from './schedule.ts'

export interface Workplace extends Rounds {
  /** Settles when the faults of the round have ended. */
  readonly faultsOver: Promise<unknown>
}

/** @returns whether the work is done. A cluster under a fault may refuse it, or fail in it. */
type Job = (place: Workplace, job: PlannedJob) => Promise<boolean>

/** This allows for the faults, for the rest of the state, and for the healing. */
const LIMIT_MS = 420_000
const STOP_LIMIT_MS = 60_000
const RETRY_MS = 2000
/** A member publishes a pending restart within `loop_wait`; the rest is for a busy machine. */
const NOTICE_MS = 15_000
const SCHEDULED_IN_MS = 8000
/** PostgreSQL's default of `max_locks_per_transaction`. */
const LOCKS = 64

export const JOBS: Readonly<Record<JobName, Job>> = {
  'rolling-restart': (place) =>
    recorded(place, 'rolling-restart', () =>
      succeeds(place, 'restart', 'chaos', ...place.world.names, '--rolling', '--force'),
    ),
  'new-parameter': raiseParameter,
  pause: pauseDuringFaults,
  'restart-agent': (place, job) =>
    onAgent(place, job, async (member) => {
      await member.stop(STOP_LIMIT_MS)
      await member.start()
    }),
  'replace-agent': (place, job) => onAgent(place, job, replaceAgent),
  'scheduled-switchover': scheduleSwitchover,
}

/** A standby needs at least its primary's value of this parameter, so the order of the restarts matters, and a fault can upset it. */
async function raiseParameter(place: Workplace, { round }: PlannedJob): Promise<boolean> {
  const { members } = place.world.cluster
  const value = String(LOCKS + round)
  if (!(await succeeds(place, 'edit-config', '--pg', `max_locks_per_transaction=${value}`, '--force'))) return false
  const hasValue = async (member: Member): Promise<boolean> =>
    (await member.sql('SHOW max_locks_per_transaction').catch(() => []))[0]?.['max_locks_per_transaction'] === value
  // `restart --pending` goes by the marks in the DCS, which come later than those of `GET /patroni`.
  const areMarked = async (): Promise<boolean> => {
    const marked = (await place.world.cluster.rows()).filter((row) => 'pending_restart' in row).map(({ name }) => name)
    return holdsForAll(members, async (member) => marked.includes(member.name) || hasValue(member))
  }
  // A member under a fault may not notice the change. The DBA restarts the others all the same.
  await until('the restart is pending', NOTICE_MS, areMarked).catch(() => {})
  const restart = (): Promise<boolean> => succeeds(place, 'restart', 'chaos', '--pending', '--force')
  return (await recorded(place, 'new-parameter', restart)) && holdsForAll(members, hasValue)
}

async function holdsForAll(members: readonly Member[], holds: (member: Member) => Promise<boolean>): Promise<boolean> {
  return (await Promise.all(members.map(holds))).every(Boolean)
}

/**
 * A paused cluster neither fails over nor starts a server, so it owes no writes until the resume. That comes only when every agent runs again,
 * as docs/disaster-recovery.md#by-hand demands.
 */
async function pauseDuringFaults(place: Workplace): Promise<boolean> {
  const end = place.nemesis.record('pause', [], place.clients.now())
  const isPaused = await succeeds(place, 'pause')
  let mayHavePaused = isPaused
  try {
    await place.faultsOver
    // A pause whose command has failed may have reached the DCS all the same.
    await until('the cluster is resumed', LIMIT_MS, async () => {
      await sleep(RETRY_MS)
      const running = place.world.cluster.members.filter(({ isRunning }) => isRunning)
      if (!(await holdsForAll(running, async (member) => (await member.report()) !== null))) return false
      const { code, text } = await command(place, 'resume')
      const wasNotPaused = /not paused/.test(text)
      mayHavePaused ||= !wasNotPaused
      return code === 0 || wasNotPaused
    })
    return isPaused
  } finally {
    // A pause that never began excuses no outage.
    if (mayHavePaused) end()
  }
}

async function scheduleSwitchover(place: Workplace): Promise<boolean> {
  const at = new Date(Date.now() + SCHEDULED_IN_MS)
  const isScheduled = await succeeds(place, 'switchover', 'chaos', '--scheduled', at.toISOString(), '--force')
  await sleep(Math.max(0, at.getTime() - Date.now()))
  await recorded(place, 'scheduled-switchover', () =>
    until('the agents have carried out or dropped the scheduled switchover', LIMIT_MS, async () => {
      await sleep(RETRY_MS)
      const answer = await (await place.world.cluster.leader())?.rest('GET', '/cluster')
      return answer?.status === 200 && !answer.text.includes('scheduled_switchover')
    }),
  )
  return isScheduled
}

function onAgent(
  place: Workplace,
  { kind, on }: PlannedJob,
  work: (member: Member) => Promise<void>,
): Promise<boolean> {
  return place.nemesis.occupying(kind, on, work)
}

/** Like a switchover, this work restarts the count of an outage when it begins, but excuses no member. */
async function recorded<T>({ nemesis, clients }: Workplace, kind: JobName, work: () => Promise<T>): Promise<T> {
  const end = nemesis.record(kind, [], clients.now(), { isUnavoidable: false })
  try {
    return await work()
  } finally {
    end()
  }
}

async function succeeds(place: Workplace, ...words: readonly string[]): Promise<boolean> {
  return (await command(place, ...words)).code === 0
}

async function command(
  { world, say }: Workplace,
  ...words: readonly string[]
): Promise<{ readonly code: number | null; readonly text: string }> {
  const { code, stdout, stderr } = await ctl(world.cluster, words, { limitMs: LIMIT_MS })
  const text = `${stdout}${stderr}`.trim()
  say(`  matriarchctl ${words.join(' ')}: exit code ${code}, ${text.split('\n').at(-1)}`)
  return { code, text }
}
