import { loadavg } from 'node:os'
import { type End, endAll, repeat } from '../../test/chaos/gray-faults.ts'
import { armedPrimary, isArmed, replaceAgent } from '../../test/harness/fast-failover.ts'
import type { Member } from '../../test/harness/member.ts'
import { sleep } from '../../test/harness/wait.ts'
import { account, outageOf, outageText } from './clients.ts'
import { type RunOptions, type Scene, slowly, withScene } from './scene.ts'

const SETTINGS = { ttl: 30, loop_wait: 10, retry_timeout: 10, fast_failover: true }
const ROUNDS = 4
const STOP_LIMIT_MS = 60_000

type Trouble = (scene: Scene) => Promise<End> | End
type MemberStep = (member: Member, primary: Member) => Promise<void> | undefined

const dcsStalls: Trouble = ({ world: { cluster } }) =>
  repeat(23_000, async () => {
    cluster.store.freeze()
    await sleep(10_000)
    cluster.store.thaw()
  })

function packetLoss(share: number): Trouble {
  return ({ world: { network, cluster, stores } }) => {
    const hosts = [...cluster.members, ...stores].map(({ name }) => name)
    return network.drop(hosts.flatMap((from) => hosts.filter((to) => to !== from).map((to) => ({ from, to, share }))))
  }
}

const restartReplica: MemberStep = async (member, primary) => {
  if (member === primary) return
  await member.stop(STOP_LIMIT_MS)
  await member.start()
}

const upgradePackage: MemberStep = (member) => replaceAgent(member)

/** Runs each step on each member, one after the other. */
function inTurn(...steps: readonly MemberStep[]): Trouble {
  return ({ world: { cluster }, primary }) => {
    const turns = steps.flatMap((step) => cluster.members.map((member) => () => step(member, primary)))
    let turn = 0
    return repeat(15_000, () => turns[turn++ % turns.length]?.())
  }
}

/** The faults of each phase of the soak test. None of them should cause a failover. */
function phasesWith({ losesPackets, hasOnlyLoss }: Conditions): Readonly<Record<string, readonly Trouble[]>> {
  if (hasOnlyLoss) return { '2 % packet loss': [packetLoss(0.02)] }
  const loss = losesPackets ? [packetLoss(0.05)] : []
  return {
    'all together': [...loss, dcsStalls, inTurn(upgradePackage, restartReplica)],
    'DCS stalls of 10 s': [dcsStalls],
    [losesPackets ? '5 % packet loss' : 'no fault']: loss,
    'replica restarts': [inTurn(restartReplica)],
    'package upgrades': [inTurn(upgradePackage)],
  }
}

interface Conditions {
  /** `fast_failover_timeout` in seconds. If it is set, the cluster runs in quorum mode, which the shortest timeouts need. */
  readonly timeout: number | undefined
  /** Whether the faults include packet loss. After a lost heartbeat, the agent uses the default timeout in place of a shorter one for 5 minutes. */
  readonly losesPackets: boolean
  /** Packet loss is the only fault. The soak then runs on the quick start's cluster, whose DCS is the built-in Raft. */
  readonly hasOnlyLoss: boolean
}

/**
 * Runs the soak. It adds no CPU load, and reports the load that the machine has.
 * @returns whether the same postmaster was primary throughout, and no row was lost
 */
export function fastSoak(
  minutes: number,
  options: RunOptions,
  say: (text: string) => void,
  conditions: Conditions,
): Promise<boolean> {
  const { timeout, hasOnlyLoss } = conditions
  const chosen = timeout === undefined ? {} : { synchronous_mode: 'quorum', fast_failover_timeout: timeout }
  const setup = hasOnlyLoss ? { quickStart: 3, settings: chosen } : { settings: { ...SETTINGS, ...chosen } }
  return withScene(setup, options, async (scene) => {
    const { clients, world } = scene
    const phases = Object.entries(phasesWith(conditions))
    const forMs = (minutes * 60_000) / (ROUNDS * phases.length)
    let primary = await armedPrimary(world.cluster, 120_000)
    let failovers = 0
    say('| Phase | Minutes | Armed, % | Suspensions | Longest gap, s | Failover or restart | Load: mean | highest |')
    say('|---|---|---|---|---|---|---|---|')
    for (const [name, troubles] of Array.from({ length: ROUNDS }, () => phases).flat()) {
      const postmaster = primary.postmasterPid()
      const cells = await runPhase({ ...scene, primary }, troubles, forMs)
      const leader = await slowly('a primary', () => world.cluster.writable(0))
      const isSame = leader === primary && primary.postmasterPid() === postmaster
      say(`| ${[name, ...cells.slice(0, -2), isSame ? 'no' : 'YES', ...cells.slice(-2)].join(' | ')} |`)
      if (isSame) continue
      failovers += 1
      primary = leader
      say((await scene.ctl('why')).stdout)
    }
    const { acknowledged, lost, hadTwoWriters } = await account(clients, primary)
    const rows = `${acknowledged} rows acknowledged, ${lost} lost`
    say(`${failovers} failovers or restarts, ${hadTwoWriters ? 'a' : 'no'} split-brain; ${rows}`)
    return failovers === 0 && !hadTwoWriters && lost === 0
  })
}

async function runPhase(scene: Scene, troubles: readonly Trouble[], forMs: number): Promise<readonly string[]> {
  const { primary, clients } = scene
  const from = performance.now()
  const logFrom = primary.logSize()
  const samples: { readonly load: number; readonly armed: number }[] = []
  const ends = [repeat(2000, async () => samples.push({ load: loadavg()[0] ?? 0, armed: isArmed(primary) ? 100 : 0 }))]
  for (const trouble of troubles) ends.push(await trouble(scene))
  await sleep(forMs)
  await endAll(...ends)()
  const to = performance.now()
  const mean = (key: 'load' | 'armed'): number => samples.reduce((sum, one) => sum + one[key], 0) / samples.length
  return [
    ((to - from) / 60_000).toFixed(1),
    String(Math.floor(mean('armed'))),
    String(primary.logSince(logFrom).split('the peer lease expired but').length - 1),
    outageText(outageOf(clients.sessions, from, to)),
    mean('load').toFixed(1),
    Math.max(...samples.map(({ load }) => load)).toFixed(1),
  ]
}
