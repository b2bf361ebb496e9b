/**
 * A simulated DBA who knows only the first problem that `status` lists, and which hosts and disks are gone for good. The DBA carries out the first
 * possible remedy (a `Remedy`) of that problem, waits, and runs `status` again. To teach the DBA a further action, add it to `STEPS`.
 */
import { printStatus } from '../../../src/cluster/keys/status.ts'
import { KEYS, viewFromKeys } from '../../../src/cluster/keys/view.ts'
import type { Action } from '../../../src/cluster/problems/actions.ts'
import type { Problem, Remedy } from '../../../src/cluster/reports/problem.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../../src/cluster/settings/settings.ts'
import { printJson } from '../../../src/cluster/text/json.ts'
import { lsn } from '../../../src/cluster/wal/lsn.ts'
import { keysForSolePrimary } from '../../../src/ctl/recovery/new-group.ts'
import { returnWaitMs } from '../../../src/ha/leadership/rules/returning-members.ts'
import { reinitialize } from '../../../src/ha/requests/reinitialize.ts'
import type { Rng } from '../engine/random.ts'
import { holderOf } from '../faults/fault.ts'
import type { Damage } from '../faults/incidents.ts'
import { orderFailover } from '../faults/operator.ts'
import { bootHost, release } from '../faults/processes.ts'
import type { World } from '../world/world.ts'
import { wordsOf } from './claims.ts'
import { illness } from './health.ts'
import type { Inquiry } from './inquiry.ts'
import { Losses } from './losses.ts'

/** The most rounds of running `status` and following its advice. Each round takes between one and three cycles. */
const ROUNDS_MAX = 20

interface Night {
  readonly world: World
  readonly damage: Damage
  /** The servers and witnesses that cannot be started again. */
  readonly gone: ReadonlySet<string>
}

/** Carries out a remedy. It changes nothing unless it returns `done`. `needless` means that what the remedy asks for is already the case. */
type Step = (night: Night, member: string | null, item: Problem) => Outcome
type Outcome = 'done' | 'needless' | 'impossible'

/** An action that is not listed is never possible: there is no spare host and no backup. */
const STEPS: { readonly [A in Action]?: Step } = {
  wait: () => 'done',
  inspect: () => 'done',
  start_host(night, member) {
    const outcome = member === null ? 'impossible' : start(night, member)
    // If the host runs already, the network is repaired, because the remedy also covers the network to that host.
    return outcome === 'needless' ? best([outcome, mend(night)]) : outcome
  },
  repair_network: mend,
  repair_dcs: mend,
  repair_standby(night) {
    const standbys = [...night.world.hosts.keys()].filter((name) => name !== holderOf(night.world)?.name)
    return best(standbys.map((name) => start(night, name)))
  },
  fix_address: ({ damage }, member) => (damage.misaddressed.delete(member ?? '') ? 'done' : 'needless'),
  restore_mount: mountAgain,
  disable_strict_mode({ world: { store } }) {
    const document = { ...viewFromKeys(store.tree.keys).config?.document, synchronous_mode_strict: false }
    store.tree.put(KEYS.config, printJson(document), null, null)
    return 'done'
  },
  failover({ world }, member) {
    orderFailover(world, world.host(member ?? ''))
    return 'done'
  },
  reinit,
  repair(night, member, { code }) {
    if (code === 'data_unusable') return mountAgain(night, member)
    // For `cannot_rewind` the advice points to the manual, which has the DBA save and compare the member's data and then run `reinit`.
    return code === 'cannot_rewind' ? reinit(night, member) : 'impossible'
  },
  remove_member({ damage: { voters }, gone }, member) {
    if (member === null || !gone.has(member) || !voters.includes(member)) return 'impossible'
    voters.splice(voters.indexOf(member), 1)
    return 'done'
  },
  /** Simulates `matriarchctl recover`: the surviving member founds a Raft group of its own, with the keys that the command writes. */
  recover({ world, damage: { voters } }, member) {
    const survivor = world.hosts.get(member ?? '') ?? [...world.hosts.values()].find(({ agent }) => agent)
    if (!survivor?.server.files) return 'impossible'
    const { tree } = world.store
    const {
      config,
      initialize,
      status: { leader: _leader, shutdownLsn: _shutdownLsn, ...status },
    } = viewFromKeys(tree.keys)
    const keys = {
      ...keysForSolePrimary(survivor.name, initialize ?? '', { ...config?.document, synchronous_mode_strict: false }),
      [KEYS.status]: printJson(
        printStatus({ ...status, lastLsn: lsn(Math.min(status.lastLsn, survivor.server.files.position.lsn)) }),
      ),
    }
    voters.splice(0, voters.length, survivor.name)
    world.handsIn(['lost rows'])
    tree.delete(KEYS.leader, null)
    for (const [key, text] of Object.entries(keys)) tree.put(key, text, null, null)
    return 'done'
  },
  remove_cluster({ world }) {
    world.handsIn(['two clusters', 'timeline twice'])
    world.store.tree.wipe()
    return 'done'
  },
}

function mountAgain(night: Night, member: string | null): Outcome {
  const { world, damage, gone } = night
  const outcomes = (member === null ? [...world.hosts.keys()] : [member]).map((name): Outcome => {
    const mount = gone.has(name) ? undefined : damage.unmounted.get(name)
    if (!mount) return world.host(name).server.files ? start(night, name) : 'impossible'
    mount()
    damage.unmounted.delete(name)
    return 'done'
  })
  return best(outcomes)
}

function reinit({ world }: Night, member: string | null): Outcome {
  const { agent } = world.host(member ?? '')
  const request = { force: false, fromLeader: false }
  agent?.process.deliver(() => void reinitialize(agent.ha, request, new AbortController().signal))
  return agent ? 'done' : 'impossible'
}

/** Starts a server or a witness, and repairs the network to it. */
function start({ world, damage, gone }: Night, name: string): Outcome {
  if (gone.has(name)) return 'impossible'
  const host = world.hosts.get(name)
  if (!host) return damage.lostWitnesses.delete(name) ? 'done' : 'needless'
  if (host.agent && !damage.cuts.has(name)) return 'needless'
  damage.cuts.get(name)?.()
  damage.cuts.delete(name)
  bootHost(world, host)
  release(world, host)
  return 'done'
}

function mend(night: Night): Outcome {
  return best([...night.damage.cuts.keys()].map((name) => start(night, name)))
}

function best(outcomes: readonly Outcome[]): Outcome {
  return (['done', 'needless'] as const).find((one) => outcomes.includes(one)) ?? 'impossible'
}

/**
 * Carries out the first possible remedy. If a remedy turns out to be needless, the DBA knows that its host or disk is not lost, and stops before any
 * later remedy that loses data.
 */
function takeWay(night: Night, item: Problem): Remedy | undefined {
  let isCareful = false
  // The remedies of the problem's consequences are tried too. `status` lists those only if they work while the cause lasts.
  for (const way of [item, ...(item.consequences ?? [])].flatMap(({ ways }) => ways)) {
    if (isCareful && way.loses !== null) return undefined
    const outcome = STEPS[way.action]?.(night, way.member, item)
    if (outcome === 'done') {
      // `status` shows remedies with the same text for several hosts as one, so all of them are carried out.
      for (const twin of item.ways.filter(({ text, member }) => text === way.text && member !== way.member))
        STEPS[twin.action]?.(night, twin.member, item)
      return way
    }
    isCareful ||= outcome === 'needless'
  }
  return undefined
}

/**
 * The problem that the DBA works on. With an external DCS, the problem about a lost server stays for a day, and no command ends it. The DBA skips
 * that problem, but only while commits succeed.
 */
function firstItem(night: Night, problems: readonly Problem[]): Problem | undefined {
  const isSettled = ({ member, ways }: Problem): boolean =>
    night.gone.has(member ?? '') && !ways.some(({ action }) => action === 'remove_member')
  return problems.find((item) => !(isWritable(night.world) && isSettled(item)))
}

function isWritable({ writer, scheduler }: World): boolean {
  return writer.lastAckAt > scheduler.now - 3000
}

export interface Shift {
  readonly world: World
  readonly damage: Damage
  readonly inquiry: Inquiry
  readonly rng: Rng
  /** Changes the advice before the DBA reads it, to show that bad advice is noticed. */
  readonly misread: (first: Problem) => Problem
}

/** @returns what went wrong, and a label for each remedy that was carried out */
export async function followAdvice({
  world,
  damage,
  inquiry,
  rng,
  misread,
}: Shift): Promise<{ readonly wrong: readonly string[]; readonly judged: readonly string[] }> {
  const down = [...world.hosts.values()].filter(({ isUp }) => !isUp).map(({ name }) => name)
  const night = { world, damage, gone: new Set([...down, ...damage.lostWitnesses].filter(() => rng.chance(0.4))) }
  // If no agent runs, `status` could only advise starting one, so one is started here. That server is never among those that are gone for good.
  const [spared] = inquiry.agents.length === 0 ? rng.shuffle([...world.hosts.keys()]) : []
  if (spared !== undefined) night.gone.delete(spared)
  if (spared !== undefined) start(night, spared)
  await world.run(automaticTakeoverMs(world))
  const losses = new Losses(world, night.gone)
  const forgotten = new Set<string>()
  const taken: Remedy[] = []
  const log = [`gone for good: ${[...night.gone].join() || 'nothing'}`]
  /** The last output of `status` in which no remedy was possible. */
  let screen = ''
  let trouble: string | null = null
  for (let round = 0; round < ROUNDS_MAX && world.violations.found.length === 0; round += 1) {
    await world.run(rng.between(6000, 15_000))
    trouble = troubleIn(night, forgotten)
    if (trouble === null) break
    const state = await inquiry.status(rng.pick(inquiry.agents))
    const first = firstItem(night, state?.problems.map(misread) ?? [])
    // With an external DCS, `status` lists neither a member that was stopped, nor one that went down before all other agents started.
    if (state && !first && isWritable(world))
      for (const { name, agent } of world.hosts.values()) if (!agent) forgotten.add(name)
    losses.look()
    const way = first && takeWay(night, first)
    const line = `${state?.teller}: ${first?.reason} (${first?.text}) -> ${way ? `${way.action} ${way.member ?? ''}` : 'nothing'}`
    world.trace.add('dba', line)
    if (!way && state) screen = wordsOf(state)
    if (!log.slice(-3).includes(line)) log.push(line)
    if (way) taken.push(way)
    if (way) losses.accept(way)
  }
  const wrong = trouble === null ? losses.faults() : [`the incident does not end: ${trouble}`]
  return {
    wrong: wrong.map((text) => [`dba: ${text}`, ...log, screen].join('\n')),
    judged: [
      ...new Set(taken.map(({ action }) => `dba ${action}`)),
      ...(losses.bytes > 0 ? ['dba loss'] : []),
      ...[...forgotten].map(() => 'dba never told of a host'),
    ],
  }
}

/**
 * For how long a running member may still wait for returning members before it takes over by itself. The DBA comes after that time, because no advice
 * can prevent what such a takeover gives up.
 */
function automaticTakeoverMs(world: World): number {
  const view = viewFromKeys(world.store.tree.keys)
  const settings = clusterSettings(view.config?.document ?? {}, DEFAULT_TIMING)
  return holderOf(world) ? 0 : returnWaitMs({ view, settings, mayFollowFullOutage: true })
}

/** @returns `null` if commits succeed, and every server that is left streams and can be asked */
function troubleIn({ world, damage, gone }: Night, forgotten: ReadonlySet<string>): string | null {
  if (!isWritable(world)) return 'no commit succeeds'
  const [misaddressed] = damage.misaddressed
  if (misaddressed !== undefined) return `${misaddressed} cannot be asked`
  return illness(world, ...[...gone, ...forgotten].map((name) => world.hosts.get(name) ?? null))
}
