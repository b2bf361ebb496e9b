import assert from 'node:assert/strict'
import { Rng } from '../engine/random.ts'
import { type Damage, INCIDENTS, type Plot } from '../faults/incidents.ts'
import { perform, type Stage } from '../scenario.ts'
import type { Filters } from '../world/filters.ts'
import { followAdvice, type Shift } from './dba.ts'
import { Inquiry, LASTING_MS } from './inquiry.ts'
import { JournalDisk } from './journals.ts'

export interface IncidentResult {
  /** The seed, its incident and its cluster. */
  readonly title: string
  /** The failed checks. The first line of each text says what is wrong. */
  readonly wrong: readonly string[]
  /** A label for each thing that was checked. */
  readonly judged: readonly string[]
  readonly trace: readonly string[]
}

/**
 * Plays the incident of one seed, while every member is asked for `status` and `why` at seeded moments. Then the simulated DBA (dba.ts) repairs the
 * cluster.
 */
export async function playIncident(
  number: number,
  { traceLines = 0, misread = (first) => first }: Partial<Pick<Shift, 'misread'> & { traceLines: number }> = {},
): Promise<IncidentResult> {
  const seed = `claims/${number}`
  const rng = new Rng(seed)
  const incidents = Object.entries(INCIDENTS)
  const [incident, happen] = incidents[number % incidents.length] ?? assert.fail('there is no incident')
  const members = rng.pick([
    ['a', 'b'],
    ['a', 'b'],
    ['a', 'b', 'c'],
  ])
  const voters = rng.pick([[], members.length === 2 ? [...members, 'w1'] : members])
  const mode = rng.pick([false, false, true, 'quorum'])
  const config = { synchronous_mode: mode, synchronous_mode_strict: mode !== false && rng.chance(0.3) }
  const journals = new Map<string, JournalDisk>()
  const journal: Filters['journal'] = (checks, host) => {
    const disk = journals.get(host.name) ?? new JournalDisk(host, rng.fork(`journal/${host.name}`))
    journals.set(host.name, disk)
    return disk.open(checks)
  }
  let found: ReturnType<Inquiry['judge']> = { wrong: [], judged: [] }
  const play = async (stage: Stage): Promise<void> => {
    const { scheduler, violations } = stage.world
    const damage: Damage = {
      voters: [...voters],
      lostWitnesses: new Set(),
      misaddressed: new Set(),
      unmounted: new Map(),
      cuts: new Map(),
      journals,
    }
    const inquiry = new Inquiry(stage.world, damage)
    const pass: Plot['pass'] = async (ms) => {
      const end = scheduler.now + ms
      while (scheduler.now < end && violations.found.length === 0) {
        await stage.run(rng.between(100, 10_000))
        await inquiry.askAll()
      }
    }
    await pass(10_000)
    await happen({ stage, rng, pass, damage })
    await pass(2.3 * LASTING_MS)
    const dba = await followAdvice({ world: stage.world, damage, inquiry, rng, misread })
    await pass(1)
    const { wrong, judged } = inquiry.judge()
    found = { wrong: [...wrong, ...dba.wrong], judged: [...judged, ...dba.judged] }
  }
  const removal = { removeOnRewindFailure: false, removeOnDivergedTimelines: false }
  const options = { writeEveryMs: 1000, rewind: rng.chance(0.3), removal }
  const scenario = {
    name: seed,
    members,
    config,
    options,
    filters: { journal },
    guard: { name: 'none', out: {} },
    play,
  }
  const { violations, trace } = await perform(scenario, { guarded: true, traceLines })
  return {
    title: `${seed} (${incident}; ${JSON.stringify({ members, voters, ...config })})`,
    wrong: [...violations.map(({ invariant, text }) => `${invariant}: ${text}`), ...found.wrong],
    judged: found.judged,
    trace,
  }
}
