/**
 * Asks every member for `status` at seeded moments of an incident, and has claims.ts judge each answer.
 * `CLAIMS_STATES=1000` plays more incidents, from number `CLAIMS_FROM` on.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LostMembers } from '../../../src/agent/lost-members.ts'
import { stateOf } from '../../../src/diagnostics/status/state.ts'
import { Rng } from '../engine/random.ts'
import { INCIDENTS, type Plot } from '../faults/incidents.ts'
import { perform, type Stage } from '../scenario.ts'
import type { Agent } from '../world/agent.ts'
import { falseClaims, type Truth, truthOf, wordsOf } from './claims.ts'
import { factsSeenBy, standInForRaft } from './forecast-facts.ts'

const STATES = Number(process.env['CLAIMS_STATES'] ?? 60)
const FROM = Number(process.env['CLAIMS_FROM'] ?? 0)

const LOOK_MS = 100
/** A state that is older than `ttl` and two cycles is known to every agent, and no key of a lost member is left. */
const LASTING_MS = 30_000

interface Answer {
  readonly verdict: string
  readonly isLasting: boolean
  readonly wrong: readonly string[]
}

/** Records the truth from now on. @returns a function that asks all running agents, and judges their answers */
function watch({ world }: Stage, voters: readonly string[], misaddressed: readonly string[]): () => Promise<Answer[]> {
  const group = standInForRaft(world, voters, new Set())
  const truths: Truth[] = []
  const memories = new Map<Agent, LostMembers>()
  const agents = (): Agent[] => [...world.hosts.values()].flatMap(({ agent }) => (agent?.servesStatus ? [agent] : []))
  const look = (): Truth => {
    const present = group()?.members.filter(({ isConnected }) => isConnected).length ?? 1
    const truth = truthOf(world, present * 2 > voters.length, truths.at(-1))
    truths.push(truth)
    for (const agent of agents()) {
      const memory = memories.get(agent) ?? new LostMembers()
      memories.set(agent, memory)
      memory.note(agent.ha.memory.store.view, agent.ha.clock.now())
    }
    return truth
  }
  const poll = (): void => {
    look()
    world.scheduler.after(LOOK_MS, poll)
  }
  poll()
  const outline = ({ primaries, holder, running, isStoreUp }: Truth): string =>
    [primaries, holder, running, isStoreUp].join('/')
  const ask = async (teller: Agent): Promise<Answer[]> => {
    const asked = look()
    const { name, clock, memory } = teller.ha
    const lost =
      memories
        .get(teller)
        ?.list(clock.now(), memory.settings)
        .map((one) => one.name) ?? []
    const reachable = asked.running.filter(
      (one) => one === name || (!misaddressed.includes(one) && world.network.isSound(name, one)),
    )
    const facts = await factsSeenBy(world, teller, group, { lost, misaddressed })
    if (!facts) return []
    const state = stateOf(facts)
    const answered = look()
    const since = (ms: number): Truth[] => truths.filter(({ at }) => at >= asked.at - ms)
    const isLasting = since(LASTING_MS).every((one) => outline(one) === outline(answered))
    const found = falseClaims({ state, asked, recent: since(state.storeHeardMsAgo + LOOK_MS), isLasting, reachable })
    const wrong = found.map((claim) => `${claim}\n${name} said at ${Math.round(asked.at)} ms: ${wordsOf(state)}`)
    return [{ verdict: state.verdict.code, isLasting, wrong }]
  }
  return async () => {
    const answers: Answer[] = []
    for (const teller of agents()) answers.push(...(await ask(teller)))
    return answers
  }
}

async function judgeIncident(number: number): Promise<readonly Answer[]> {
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
  const config = { synchronous_mode: rng.pick([false, false, true, 'quorum']) }
  const answers: Answer[] = []
  const play = async (stage: Stage): Promise<void> => {
    const misaddressed: string[] = []
    const askAll = watch(stage, voters, misaddressed)
    const pass: Plot['pass'] = async (ms) => {
      const end = stage.world.scheduler.now + ms
      while (stage.world.scheduler.now < end && stage.world.violations.found.length === 0) {
        await stage.run(rng.between(100, 10_000))
        answers.push(...(await askAll()))
      }
    }
    await pass(10_000)
    await happen({ stage, rng, pass, misaddressed })
    await pass(3 * LASTING_MS)
  }
  const removal = { removeOnRewindFailure: false, removeOnDivergedTimelines: false }
  const options = { writeEveryMs: 1000, rewind: rng.chance(0.3), removal }
  const scenario = { name: seed, members, config, options, guard: { name: 'none', out: {} }, play }
  assert.deepEqual((await perform(scenario, { guarded: true })).violations, [], seed)
  const story = `${seed} (${incident}; ${JSON.stringify({ members, voters, ...config })})`
  return answers.map((one) => ({ ...one, wrong: one.wrong.map((claim) => `${story}\n${claim}`) }))
}

test('status says nothing false about the primary, the last leader and the commits, and gives up no last copy', async (t) => {
  const answers: Answer[] = []
  for (let number = FROM; number < FROM + STATES; number += 1) answers.push(...(await judgeIncident(number)))
  const lasting = answers.filter(({ isLasting }) => isLasting).map(({ verdict }) => verdict)
  t.diagnostic(`${answers.length} answers, ${lasting.length} of them in a lasting state`)
  const firstOfEachKind = new Map(
    answers.flatMap(({ wrong }) => wrong.map((one) => [one.split('\n', 2).join(), one] as const)),
  )
  assert.equal([...firstOfEachKind.values()].join('\n\n'), '')
  assert.ok(lasting.includes('no-primary') && lasting.includes('writable'))
})
