import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { clusterStateOf } from '../../../src/diagnostics/status/state.ts'
import { factsSeenBy } from '../checks/forecast-facts.ts'
import { USUAL_TEMPO } from '../pg/surroundings.ts'
import { FAST, perform, type Stage } from '../scenario.ts'
import { type Before, commitsWithin, PLAYS } from './events.ts'
import { LAYOUTS, MODES, type Row, stateOfRow, titleOf } from './table.ts'

const NEVER = [1e7, 1e7] as const

export interface Played {
  /** What went wrong, with the end of the log; `null`: nothing did. */
  readonly wrong: string | null
  readonly told: Before['told']['writes'] | null
  /** The member that holds the lock in the end is not the one that held it before the event. */
  readonly hasMoved: boolean
  /** The primary that ran before the event still runs. */
  readonly isUnbroken: boolean
  /** Commits are acknowledged in the end. */
  readonly commits: boolean
}

/** The dynamic configuration of the row's cluster. It has as many synchronous standbys as `matriarch init` would choose. */
export function configOf(row: Row): JsonObject {
  const counted = { synchronous_node_count: Math.floor(LAYOUTS[row.layout].size / 2) }
  return { ...FAST, ...MODES[row.mode], ...counted, fast_failover: row.fastFailover, ...stateOfRow(row).config }
}

/** Brings a whole cluster into the row's state, asks `status`, and plays the row's event. */
export async function playRow(row: Row, { seed = '', traceLines = 0 } = {}): Promise<Played> {
  const { size, ...layout } = LAYOUTS[row.layout]
  const state = stateOfRow(row)
  const tempo = { ...USUAL_TEMPO, baseBackup: [500, 1000] as readonly [number, number] }
  const sites: Record<string, string> = {}
  let outcome: Omit<Played, 'wrong'> = { told: null, hasMoved: false, isUnbroken: false, commits: false }
  const play = async (stage: Stage): Promise<void> => {
    const { world } = stage
    await stage.run(3000)
    const [spare, other = spare] = stage.scene.rng.fork(seed + titleOf(row)).shuffle(stage.standbys)
    if (!spare || !other) throw new Error('the cluster has no standby')
    const slowDownRepairs = (): void => void Object.assign(tempo, { baseBackup: NEVER, rewind: NEVER })
    await state.begin?.({ stage, spare, other, sites, slowDownRepairs })
    // The key of an absent member has to expire. Any other change is known after two cycles.
    const isAbsent = [...world.hosts.values()].some(({ agent }) => !agent)
    await stage.run(isAbsent ? 27_000 : 12_000)
    const leader = world.hosts.get(stage.holder ?? '')
    // In strict mode a winner without any standby is not promoted. No event can make that worse.
    if (!leader?.agent || stage.primary !== leader) return
    // The leader reads its own change of the sync key only in its next cycle, and until then the forecast is "unknown".
    leader.agent.wake()
    await stage.run(500)
    const facts = await factsSeenBy(world, leader.agent, () => world.quorum?.raftGroup(leader.name) ?? null)
    const status = facts && clusterStateOf(facts)
    const told = status?.forecasts.find(({ host }) => host === leader.name)
    if (!status || !told) return stage.expect(false, 'status has a forecast')
    const able = status.members.filter(({ takeover }) => takeover?.can).map(({ name }) => name)
    const candidate = other === leader ? (stage.standbys.at(-1) ?? spare) : other
    const { postmaster } = leader.server
    await PLAYS[row.event]({ stage, leader, candidate, told, able, hasCommits: await commitsWithin(stage, 1500) })
    const hasMoved = stage.holder !== undefined && stage.holder !== leader.name
    const commits = await commitsWithin(stage, 15_000)
    outcome = {
      told: told.writes,
      hasMoved,
      isUnbroken: leader.server.postmaster === postmaster && leader.server.isWritable,
      commits,
    }
  }
  const { violations, trace } = await perform(
    {
      name: seed + titleOf(row),
      members: ['a', 'b', 'c', 'd', 'e'].slice(0, size),
      config: configOf(row),
      options: { ...layout, tempo, sites, writeEveryMs: 400 },
      guard: { name: 'none', out: {} },
      play,
    },
    { guarded: true, traceLines },
  )
  const [first] = violations
  return {
    ...outcome,
    wrong: first ? [`${titleOf(row)}: ${first.invariant}: ${first.text}`, ...trace].join('\n') : null,
  }
}
