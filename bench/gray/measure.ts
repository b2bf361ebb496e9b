import { loadavg } from 'node:os'
import type { Outage } from '../../src/ctl/drill/checker.ts'
import { repeat } from '../../test/chaos/gray-faults.ts'
import { OUTAGE_MS } from '../../test/chaos/outages.ts'
import { sleep } from '../../test/harness/wait.ts'
import { account, type Clients, outageOf, stopClients } from './clients.ts'
import { forecastOn } from './forecast.ts'
import type { Scenario } from './scenarios.ts'
import { type RunOptions, type Scene, slowly, withScene } from './scene.ts'

const WATCH_SECONDS = { atLeast: 8, atMost: 75, forCause: 40 } as const
const STATUS_PAUSE_MS = 3000
/** Writes count as resumed when they have gone on for this long. */
const STEADY_MS = 3000
/** How long the clients go on after the fault has ended, to catch a resumed old primary that wrongly acknowledges commits. */
const AFTERMATH_MS = 4000

export interface Measurement {
  readonly newConnections: Outage
  readonly openSessions: Outage
  readonly lost: number
  readonly hadTwoWriters: boolean
  /** The time until another member first acknowledged a write, or `null` if none did. */
  readonly newPrimaryAfterMs: number | null
  /** What `status` said just before the fault, or `null` if it was not asked. */
  readonly forecast: string | null
  /** The time until `status` named the cause, or `null` if it did not or the agent is Patroni. */
  readonly namedAfterMs: number | null
  readonly load: number
}

/** One scenario on a new cluster. */
export function measure(scenario: Scenario, options: RunOptions): Promise<Measurement> {
  return withScene(scenario, options, async (scene) => {
    const { clients, world, primary } = scene
    const isOurs = options.agent === 'matriarch'
    const undo = await scenario.prepare?.(scene)
    const forecast = isOurs && scenario.forecast ? forecastOn((await scene.ctl('status')).stdout) : null
    options.trace('the clock starts')
    const from = performance.now()
    const end = await scenario.begin(scene)
    const { to, namedAfterMs } = await watch(scene, scenario, from, isOurs)
    const load = loadavg()[0] ?? 0
    options.trace('the fault ends')
    await Promise.all([undo?.(), end()])
    await sleep(AFTERMATH_MS)
    await slowly('writes after the fault', async () => isSteady(clients))
    await stopClients(clients)
    if (isOurs) await scene.ctl('why')
    const last = await slowly('a primary after the fault', () => world.cluster.writable(0))
    const takeover = clients.sessions.commits.find(({ target, at }) => at < to && target !== primary.name)
    const { lost, hadTwoWriters } = await account(clients, last)
    return {
      newConnections: outageOf(clients.newConnections, from, to),
      openSessions: outageOf(clients.sessions, from, to),
      lost,
      hadTwoWriters,
      newPrimaryAfterMs: takeover ? takeover.at - from : null,
      forecast,
      namedAfterMs,
      load,
    }
  })
}

async function watch(
  scene: Scene,
  scenario: Scenario,
  from: number,
  asksStatus: boolean,
): Promise<{ readonly to: number; readonly namedAfterMs: number | null }> {
  const { atLeast, atMost, forCause } = { ...WATCH_SECONDS, ...scenario }
  const victim = scenario.victim === null ? '' : scene[scenario.victim ?? 'primary'].name
  let namedAfterMs: number | null = null
  const lacksCause = (): boolean => asksStatus && namedAfterMs === null
  await sleep(STATUS_PAUSE_MS / 2)
  const stopAsking = repeat(STATUS_PAUSE_MS, async () => {
    if (!lacksCause()) return
    const items = statements((await scene.ctl('status')).stdout)
    if (items.some((item) => item.includes(victim) && scenario.cause.test(item)))
      namedAfterMs = performance.now() - from
  })
  for (;;) {
    await sleep(250)
    const seconds = (performance.now() - from) / 1000
    const lacksFailover =
      scenario.failsOverWithin !== undefined && scene.clients.sessions.commits.at(-1)?.target === scene.primary.name
    const isOver = seconds >= atLeast && isSteady(scene.clients) && !lacksFailover
    if (seconds >= atMost || (isOver && (!lacksCause() || seconds >= forCause))) break
  }
  const to = performance.now()
  await stopAsking()
  if (asksStatus) await scene.ctl('status')
  return { to, namedAfterMs }
}

/** Splits the screen into the verdict, each problem without its advice, and the last event, on one line each. */
function statements(screen: string): readonly string[] {
  return screen
    .replace(/^ {5}\S.*\n/gm, '')
    .split(/\n\n|\n [!-] /)
    .filter((part) => !part.startsWith('Member '))
    .map((part) => part.replace(/\s+/g, ' '))
}

function isSteady({ newConnections }: Clients): boolean {
  const now = performance.now()
  return outageOf(newConnections, now - STEADY_MS, now).ms < OUTAGE_MS
}
