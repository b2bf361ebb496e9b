// Takes a need away, loses the primary, and tells how the cluster ends.
import { loadavg } from 'node:os'
import type { End } from '../../test/chaos/gray-faults.ts'
import type { DrillClients } from '../../test/harness/drill-clients.ts'
import { armedPrimary } from '../../test/harness/fast-failover.ts'
import { signalHost } from '../../test/harness/host-processes.ts'
import type { Member } from '../../test/harness/member.ts'
import { sleep } from '../../test/harness/wait.ts'
import { account, applicationAt, outageOf, stopClients } from './clients.ts'
import { NEEDS, type Need } from './needs.ts'
import { type Row, type RunOptions, type Scene, withScene } from './scene.ts'

const SUCCESSOR = 'n2'
/** A cluster without a commit at this time after the loss has ended without a primary. */
const LIMIT_MS = 75_000
/** A primary works if it has committed for this long, with no pause of `PAUSE_MS`. */
const STEADY_MS = { usual: 8000, withoutLogins: 30_000 } as const
const PAUSE_MS = 4000

export interface Case extends Need {
  readonly isOnAll: boolean
}

export const CASES: Readonly<Record<string, Case>> = Object.fromEntries(
  Object.entries(NEEDS).flatMap(([name, need]): [string, Case][] =>
    (need.isShared ? ['all'] : ['successor', 'all']).map((on) => [`${name}_${on}`, { ...need, isOnAll: on === 'all' }]),
  ),
)

export const OUTCOME_HEAD = `| Case | Agent | Working primary | Commits lost | Two writers | First commit after, s | Load |
|---|---|---|---|---|---|---|`

/** Runs one case on a new cluster. Some faults leave no agent a way out, so only two writers or a lost synchronous commit miss the target. */
export function outcomeOf(one: Case, isStrict: boolean, options: RunOptions): Promise<Row> {
  const isFast = isStrict && options.agent === 'matriarch'
  const settings = isStrict ? { synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover: isFast } : {}
  const configure = (member: Member): void => {
    if (member.name === SUCCESSOR) member.config['tags'] = { failover_priority: 2 }
    one.configure?.(member)
  }
  return withScene({ ...one, settings, configure, hasVolumes: true }, options, async (scene) => {
    const { world, clients, primary } = scene
    const { cluster } = world
    await one.prepare?.(scene)
    if (isFast) await armedPrimary(cluster, LIMIT_MS)
    const ends: (End | undefined)[] = []
    for (const member of one.isOnAll ? cluster.members : [cluster.member(SUCCESSOR)])
      ends.push(await one.take(member, scene))
    await world.network.unplug(primary.name)
    signalHost(world.namespaceOf(primary.name), 'SIGKILL')
    options.trace('the primary is lost')
    const lostAt = performance.now()
    const writer = await watch(scene, one.hindersLogins ? STEADY_MS.withoutLogins : STEADY_MS.usual)
    const remark = writerOf(clients.newConnections, PAUSE_MS) === writer ? '' : ', for open sessions only'
    const latest = clients.sessions.commits.filter(({ at }) => at > performance.now() - PAUSE_MS)
    await Promise.all([stopClients(clients), options.keep && world.saveStatus()])
    for (const end of ends) await end?.()
    const first = clients.sessions.commits.find(({ target }) => target !== primary.name)
    const figures = [first ? ((first.at - lostAt) / 1000).toFixed(0) : '-', (loadavg()[0] ?? 0).toFixed(1)]
    const detour = first?.target === writer ? '' : ', after a second failover'
    // Without a single primary there are no rows to count.
    const { lost, hadTwoWriters } = writer
      ? await account(clients, { name: writer, server: applicationAt(cluster.member(writer)) })
      : { lost: null, hadTwoWriters: new Set(latest.map(({ target }) => target)).size > 1 }
    return {
      cells: [
        writer ? writer + detour + remark : 'none',
        String(lost ?? '-'),
        hadTwoWriters ? 'YES' : 'no',
        ...figures,
      ],
      isMet: !hadTwoWriters && !(isStrict && lost),
    }
  })
}

/** @returns the member that has become the only working primary, or `null` */
async function watch({ clients: { sessions }, primary }: Scene, steadyMs: number): Promise<string | null> {
  const limit = performance.now() + LIMIT_MS
  while (performance.now() < limit + (writerOf(sessions, PAUSE_MS) ? steadyMs : 0)) {
    await sleep(500)
    const writer = writerOf(sessions, steadyMs)
    if (writer !== null && writer !== primary.name) return writer
  }
  return null
}

/** The member that alone has committed throughout the last `ms`, or `null`. */
function writerOf(clients: DrillClients, ms: number): string | null {
  const now = performance.now()
  const { commits } = clients
  const since = commits.findLastIndex(({ at }) => at < now - ms)
  const [writer = null, ...others] = new Set(commits.slice(since).map(({ target }) => target))
  const isSteady = since >= 0 && since < commits.length - 1 && outageOf(clients, now - ms, now).ms < PAUSE_MS
  return isSteady && others.length === 0 ? writer : null
}
