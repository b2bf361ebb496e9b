// The quick start's cluster is hit in rounds: a fault, a second one while it recovers, and then it has to heal.
import { signalHost } from '../harness/host-processes.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { sleep, until } from '../harness/wait.ts'
import type { Rng } from '../simulation/engine/random.ts'
import type { Violation } from './checker.ts'
import type { Clients } from './clients.ts'
import { needsOperator } from './copies.ts'
import { isAcknowledged, type Moment } from './history.ts'
import { asServerUser } from './host-faults.ts'
import { compareTables } from './integrity.ts'
import type { Nemesis } from './nemesis.ts'
import { playOrdinaryRound } from './ordinary/round.ts'
import { ordinaryRounds } from './ordinary/schedule.ts'
import { type FaultName, planRound } from './plan.ts'
import { stateDirOf } from './quick-start.ts'
import { COLD_TABLES } from './tables.ts'
import type { World } from './world.ts'

export interface Rounds {
  readonly world: World
  readonly clients: Clients
  readonly nemesis: Nemesis
  readonly say: (text: string) => void
  readonly signal: AbortSignal
  readonly tally: Tally
}

export interface Tally {
  rounds: number
  /** One line for each round after which the cluster did not heal without a person. */
  readonly neededPerson: string[]
}

const HEAL_LIMIT_MS = 180_000
/** How long the simulated DBA watches before acting. */
const PATIENCE_MS = 45_000
const LOOK_EVERY_MS = 500

/**
 * Runs rounds of faults for `lengthMs`. It stops early after a round in which the cluster does not become healthy again, or its members end up with
 * different data.
 */
export async function runRounds(
  rounds: Rounds,
  plan: {
    readonly rng: Rng
    readonly kinds: readonly FaultName[]
    readonly lengthMs: number
    readonly isOrdinary: boolean
  },
): Promise<readonly Violation[]> {
  const { world, clients, nemesis, say, signal, tally } = rounds
  if (!(await heals(rounds, HEAL_LIMIT_MS))) return [{ rule: 'healing', text: 'the new cluster did not settle' }]
  const nextOrdinary = ordinaryRounds(plan.rng.fork('ordinary'))
  for (let round = 1; clients.now() < plan.lengthMs && !signal.aborted; round += 1) {
    tally.rounds = round
    const from = clients.now()
    const faults = planRound(plan.rng, nemesis.records.length + 1, plan.kinds)
    const failure = plan.isOrdinary
      ? await playOrdinaryRound(rounds, nextOrdinary(faults), () => recover(rounds, from))
      : await nemesis.run(faults, signal).then(() => nemesis.supervising(() => recover(rounds, from)))
    if (failure !== null) return [{ rule: 'healing', text: `${failure} (round from ${(from / 1000).toFixed(1)} s)` }]
    // The tables are compared after every round, because a later round may replace the damaged copy.
    const differences = signal.aborted ? [] : await compareTables(world.cluster, COLD_TABLES)
    if (differences.length > 0) return differences
    for (const member of world.cluster.members) await removeKeptData(member)
    const rows = clients.rows.filter(isAcknowledged).length
    say(`round ${round} ended after ${((clients.now() - from) / 1000).toFixed(0)} s; ${rows} rows acknowledged so far`)
  }
  return []
}

/** Removes old data directories, as a DBA would. The disks are in memory, and an hour's worth would fill them. */
function removeKeptData({ dataDir }: Member): Promise<string> {
  return asServerUser('cd "$1"/.. && rm -rf ./*.kept-* ./*.replaced-*', [dataDir])
}

/** Returns what went wrong, or `null` if the cluster is healthy. */
async function recover(rounds: Rounds, from: Moment): Promise<string | null> {
  const { world, clients, nemesis, say, tally } = rounds
  const destroyed = nemesis.destructions.filter(({ at }) => at > from).map(({ member }) => member)
  const writes = clients.rows.filter(isAcknowledged).filter(({ at }) => at > from)
  const mayWait = needsOperator(destroyed, {
    size: world.names.length,
    primaries: [...new Set(writes.map(({ node }) => node))],
    standbys: writes.reduce((least, { standbys = 0 }) => Math.min(least, standbys), world.names.length),
  })
  if (await heals(rounds, mayWait ? PATIENCE_MS : HEAL_LIMIT_MS)) return null
  await world.saveStatus()
  const cause = mayWait ? `the disks of ${[...new Set(destroyed)].join(' and ')} were destroyed` : 'it did not heal'
  tally.neededPerson.push(`round ${tally.rounds}: ${cause}`)
  if (!mayWait) return `not healthy ${HEAL_LIMIT_MS / 1000} s after the faults, although no operator should be needed`
  const end = nemesis.record('operator', world.names, from)
  try {
    if (new Set(destroyed).size > world.names.length / 2) {
      const survivor = bestSurvivor(rounds, destroyed)
      say(`the operator founds a new Raft group on ${survivor.name}`)
      await nemesis.holding(world.names, () => foundNewGroup(world, survivor))
    } else if ((await world.cluster.leader()) === null) say(`the operator fails over: ${await failOverToBest(world)}`)
    return (await heals(rounds, HEAL_LIMIT_MS)) ? null : 'not healthy after the documented steps of an operator'
  } finally {
    end()
  }
}

/** Waits until every member runs, the primary takes writes, and this many standbys count for its commits. */
export async function heals(
  { world, clients, signal }: Pick<Rounds, 'world' | 'clients' | 'signal'>,
  limitMs: number,
  standbys = world.names.length - 1,
): Promise<boolean> {
  const from = clients.now()
  while (clients.now() - from < limitMs && !signal.aborted) {
    await sleep(LOOK_EVERY_MS)
    const stream = clients.streams.at(-1)
    const isWhole = stream && stream.at > clients.now() - 2000 && stream.replicas.length >= standbys
    const writes = clients.rows.slice(-50).some(({ at, sentAt }) => at !== null && sentAt > from)
    if (isWhole && writes && (await world.cluster.healthy(0).catch(() => null))) return true
  }
  return signal.aborted
}

/** The last primary if its disk is left, else the member that has shown the newest row. */
function bestSurvivor({ world, clients }: Rounds, destroyed: readonly string[]): Member {
  const rank = ({ name }: Member): number =>
    name === clients.lastWriter
      ? Number.MAX_SAFE_INTEGER
      : (clients.reads.findLast(({ node }) => node === name)?.newest[0] ?? 0)
  const [best] = world.cluster.members.filter(({ name }) => !destroyed.includes(name)).sort((a, b) => rank(b) - rank(a))
  if (!best) throw new Error('no disk is left')
  return best
}

/** The steps of docs/choose-dcs.md#built-in-raft for a lost majority. */
async function foundNewGroup(world: World, survivor: Member): Promise<void> {
  const { members } = world.cluster
  await Promise.all(members.map((member) => member.stop(PATIENCE_MS)))
  for (const member of members) {
    signalHost(world.namespaceOf(member.name), 'SIGKILL')
    await asServerUser('rm -rf "$1"/raft/matriarch-raft-*', [stateDirOf(member.dataDir)])
  }
  const raft = survivor.config['raft'] as ConfigDocument
  survivor.config['raft'] = { ...raft, partner_addrs: [raft['self_addr']] }
  await survivor.start()
  survivor.config['raft'] = raft
  await until(`${survivor.name} is the primary of a new group`, HEAL_LIMIT_MS, async () => {
    await sleep(LOOK_EVERY_MS)
    return (await survivor.sql('SELECT WHERE NOT pg_is_in_recovery()')).length > 0
  })
  for (const member of members) if (member !== survivor) await member.start()
}

/** @returns the answer to the failover request */
async function failOverToBest(world: World): Promise<string> {
  const positionOf = async (member: Member): Promise<number> => {
    const report = (await member.rest('GET', '/patroni'))?.json as { xlog?: { replayed_location?: number } } | null
    return report?.xlog?.replayed_location ?? 0
  }
  const ranked = await Promise.all(
    world.cluster.members.map(async (member) => ({ member, at: await positionOf(member) })),
  )
  const best = ranked.sort((a, b) => b.at - a.at)[0]?.member
  const answer = await best?.rest('POST', '/failover', { candidate: best.name }, PATIENCE_MS)
  return `${best?.name}: ${answer?.text ?? 'no answer'}`
}
