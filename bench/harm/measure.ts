import { longestOutage } from '../../src/ctl/drill/checker.ts'
import { type End, endAll, repeat } from '../../test/chaos/gray-faults.ts'
import { DrillClients } from '../../test/harness/drill-clients.ts'
import type { Member } from '../../test/harness/member.ts'
import { isStopped } from '../../test/harness/processes.ts'
import { type ServerAddress, Session } from '../../test/harness/sql.ts'
import { sleep, until } from '../../test/harness/wait.ts'
import { type Bench, HEAL_MS } from '../bench.ts'
import type { HostGroups } from './host.ts'
import type { Trouble } from './troubles.ts'

const IDLE_SESSIONS = 10
/** A shorter suspension may go uncounted. */
const LOOK_MS = 10
/** An agent that was held up may do its harm only when it runs again. */
const AFTERMATH_MS = 2000
const REJOIN_MS = 45_000
const RECONNECT_MS = 3000
/** The SQLSTATE classes that a lost server or a demotion causes. Any other code means that the load itself is broken. */
const OF_LOST_SERVER = /^(08|25|57|E)/

export interface Harm {
  readonly failovers: number
  readonly suspensions: number
  readonly ended: number
  readonly waitMs: number
  /** The longest wait of a client behind each proxy. */
  readonly proxyWaitsMs: Readonly<Record<string, number>>
  readonly lost: number
  /** How many members came back only after a restart of their agent. */
  readonly stuck: number
  readonly observed: string
}

/** One trouble on a cluster that has healed. */
export async function measure(
  bench: Bench,
  trouble: Trouble,
  hosts: ReadonlyMap<Member, HostGroups>,
  restartMs: number,
  proxies: Readonly<Record<string, ServerAddress>>,
): Promise<Harm> {
  const { cluster, options } = bench
  const primary = await bench.healthy()
  const groups = hosts.get(primary) as HostGroups
  await primary.sql(
    `CREATE TABLE IF NOT EXISTS beats (); DROP TABLE IF EXISTS ballast; ${trouble.setup ?? ''}`,
    [],
    HEAL_MS,
  )
  await primary.sql('CHECKPOINT', [], HEAL_MS)
  const clients = await DrillClients.start(cluster, { everyMs: options.everyMs })
  const commitsGoOn = async (): Promise<number> => {
    const now = performance.now()
    await until('commits go on', HEAL_MS, () => clients.commits.some(({ sentAt }) => sentAt > now))
    return performance.now()
  }
  const sessions: Session[] = []
  const repairs: End[] = []
  const runInAll = (sql: string): Promise<unknown> =>
    Promise.all(sessions.map((one) => one.query(sql, [], HEAL_MS).catch(unlessServerLost)))
  const patient = await commitPatiently(primary.server, options.everyMs)
  const proxied = await Promise.all(
    Object.entries(proxies).map(async ([name, address]) => ({
      name,
      ...(await commitPatiently(address, options.everyMs, true)),
    })),
  )
  const suspensions = countSuspensions(primary.postmasterPid() ?? 0)
  const supervisors = cluster.members.map((member) =>
    repeat(LOOK_MS, () => (member.isRunning ? undefined : sleep(restartMs).then(() => member.start()))),
  )
  try {
    while (sessions.length < (trouble.sessions ?? IDLE_SESSIONS))
      sessions.push(await Session.open(primary.server, HEAL_MS))
    const since = await commitsGoOn()
    const standbys = cluster.members.filter((one) => one !== primary)
    const observed = await trouble.run({
      world: bench.world,
      primary,
      standbys,
      groups,
      runInAll,
      repair: (end) => void repairs.push(end),
    })
    await endAll(...repairs.splice(0))()
    await sleep(AFTERMATH_MS)
    await commitsGoOn()
    const stuck = await heal(bench)
    await commitsGoOn()
    const answers = await Promise.allSettled(sessions.map((one) => one.query('SELECT')))
    const { lost } = await clients.findings(since)
    const writers = clients.commits.filter(({ isLate }) => !isLate).map(({ target }) => target)
    const answered = [...clients.commits, ...patient.commits].toSorted((a, b) => a.at - b.at)
    return {
      failovers: writers.filter((name, i) => name !== (writers[i - 1] ?? primary.name)).length,
      suspensions: suspensions.count(),
      ended: answers.filter(({ status }) => status === 'rejected').length,
      waitMs: longestOutage(answered, since, since).ms,
      proxyWaitsMs: Object.fromEntries(
        proxied.map(({ name, commits }) => [
          name,
          longestOutage([...commits, { at: performance.now() }], since, since).ms,
        ]),
      ),
      lost,
      stuck,
      observed,
    }
  } finally {
    for (const session of sessions) session.destroy()
    await Promise.all([
      endAll(suspensions.stop, ...supervisors, ...proxied.map(({ stop }) => stop), ...repairs)(),
      patient.stop(),
      clients.stop(),
    ])
  }
}

/** Kills the agents of members that do not come back, so that the later rows still get a whole cluster. @returns their number */
async function heal({ world, cluster }: Bench): Promise<number> {
  if (await world.healthy(REJOIN_MS).catch(() => null)) return 0
  const reports = await Promise.all(cluster.members.map((member) => member.report()))
  const stuck = cluster.members.filter((_, i) => reports[i]?.state !== 'running')
  for (const member of stuck) member.signalAgent('SIGKILL')
  await sleep(AFTERMATH_MS)
  await world.healthy(HEAL_MS)
  return stuck.length
}

/**
 * Commits in one session, however long that takes. The drill's clients find a new primary, but reconnect after a slow commit, so on a busy
 * server they alone would measure the login.
 */
async function commitPatiently(
  server: ServerAddress,
  everyMs: number,
  reconnects = false,
): Promise<{ readonly commits: readonly { readonly at: number }[]; readonly stop: End }> {
  let session = await Session.open(server, HEAL_MS)
  const commits: { readonly at: number }[] = []
  const afterError = async (error: Error): Promise<void> => {
    unlessServerLost(error)
    if (!reconnects) return
    session.destroy()
    session = await Session.open(server, RECONNECT_MS).catch(() => session)
  }
  const stop = repeat(everyMs, () =>
    session
      .query('INSERT INTO beats DEFAULT VALUES', [], HEAL_MS)
      .then(() => commits.push({ at: performance.now() }), afterError),
  )
  return {
    commits,
    stop: endAll(
      () => session.destroy(),
      stop,
      () => session.destroy(),
    ),
  }
}

function unlessServerLost(error: Error & { readonly code?: string }): void {
  if (error.code !== undefined && !OF_LOST_SERVER.test(error.code)) throw error
}

/** The guard logs no suspension, so this watches the state of the postmaster. */
export function countSuspensions(postmaster: number): { readonly count: () => number; readonly stop: End } {
  let count = 0
  let wasSuspended = false
  const timer = setInterval(() => {
    try {
      const isSuspended = isStopped(postmaster)
      if (isSuspended && !wasSuspended) count += 1
      wasSuspended = isSuspended
    } catch {
      // The postmaster has ended.
      clearInterval(timer)
    }
  }, LOOK_MS)
  return { count: () => count, stop: () => clearInterval(timer) }
}
