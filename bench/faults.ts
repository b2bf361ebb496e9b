// The faults of the table in results/failover.md, and the events after a failover.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { pauseHost } from '../test/chaos/host-faults.ts'
import { PORTS } from '../test/chaos/quick-start.ts'
import { replaceAgent } from '../test/harness/fast-failover.ts'
import type { Member } from '../test/harness/member.ts'
import { startProgram } from '../test/harness/processes.ts'
import { serverUser } from '../test/harness/server-user.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { Rng } from '../test/simulation/engine/random.ts'
import { type Bench, dynamicConfigOf, HEAL_MS, slowly } from './bench.ts'
import { type Probe, probe, rejoinMs, streamsAfterMs } from './probe.ts'
import { DCS_OUTAGE_MS, HANG_MS, PAUSE_MS, REBOOT_MS, SECOND_LOSS_MS } from './rows.ts'
import type { Figures } from './run.ts'
import type { Scenario } from './scenarios.ts'

const SITES = ['east', 'east', 'west', 'west', 'north']
/** After a fault that may cause no outage at once, the clients write for this long. */
const DELAYED_MS = 5000

export const FAULTS: readonly Scenario[] = [
  { name: 'switchover', runs: 8, isLossless: true, run: switchover },
  { name: 'crash', run: crash },
  { name: 'host-silent', run: (bench) => loseHosts(bench, (old) => [old]) },
  { name: 'agent-killed', run: killAgent },
  { name: 'partition', run: isolatePrimary },
  { name: 'disk-hung', run: hangDisk },
  { name: 'standby-silent', run: loseStandby },
  { name: 'pause-one-off', run: pauseWithOneOff },
  { name: 'dcs-outage', run: cutDcs },
  { name: 'site-lost', members: SITES.length, prepare: placeInSites, run: loseSite },
]

export const FURTHER_EVENTS: readonly Scenario[] = [
  { name: 'hosts-in-a-row', runs: 40, isChained: true, run: loseNextHost },
  { name: 'host-reboots', run: (bench) => loseHosts(bench, (old) => [old], { returnsAfterMs: REBOOT_MS }) },
  { name: 'new-copy', run: copyAnew },
  { name: 'second-loss', members: 5, run: loseSuccessor },
  { name: 'deposed-primary', run: rejoinDeposed },
  { name: 'replicas-upgraded', run: upgradeReplicas },
]

function switchover(bench: Bench): Promise<Figures> {
  return probe(bench, {
    act: async (old) => {
      const to = bench.cluster.members.find((member) => member !== old)
      const answer = await old.rest('POST', '/switchover', { leader: old.name, candidate: to?.name }, 120_000)
      // A 503 with "status unknown" means that the request timed out while the switchover is still going on.
      if (answer?.status !== 200 && !answer?.text.includes('status unknown'))
        throw new Error(`switchover: ${answer?.status} ${answer?.text}`)
    },
  })
}

function crash(bench: Bench): Promise<Figures> {
  return probe(bench, {
    before: () => forgetFailover(bench, 'crash_failover_at'),
    waitsForLease: true,
    act: async (old) => old.killPostmaster(),
    inPlace: true,
  })
}

/** Deletes the `status` key, which the leader rewrites without the last failover's time. Otherwise a repeat within 10 minutes would not fail over. */
async function forgetFailover({ cluster }: Bench, record: 'crash_failover_at' | 'stall_failover_at'): Promise<void> {
  const key = cluster.key('status')
  await slowly('the last failover is forgotten', async () => {
    const status = await cluster.store.get(key)
    if (status?.includes(record)) await cluster.store.delete(key)
    return status !== null && !status.includes(record)
  })
}

function loseHosts(
  bench: Bench,
  victims: (primary: Member) => readonly Member[],
  more: Pick<Probe, 'inPlace' | 'watchMs' | 'returnsAfterMs' | 'load' | 'staysOff'> = {},
): Promise<Figures> {
  return probe(bench, {
    waitsForLease: !more.inPlace,
    ...more,
    act: async (old, { repair }) => {
      await Promise.all(victims(old).map(async (member) => repair(await bench.silence(member))))
    },
  })
}

/**
 * Each run boots the host that the last one lost, and loses the primary 0 to 10 s after that member streams. It waits for nothing else, such as the
 * `sync` key or arming, because a real loss does not either. All agents get the same pauses.
 */
async function loseNextHost(bench: Bench): Promise<Figures> {
  const pauseMs = new Rng(`loss ${bench.runs}`).int(0, 10_000)
  let rejoin = {}
  const load = async (primary: Member): Promise<void> => {
    const lost = bench.cluster.members.find((member) => !member.isRunning)
    if (lost) rejoin = { rejoinMs: await rejoinMs(lost, primary) }
    await sleep(pauseMs)
  }
  return { ...(await loseHosts(bench, (old) => [old], { load, staysOff: true })), ...rejoin, pauseMs }
}

/** The lost standby is the synchronous one, or the first of the quorum. */
async function loseStandby(bench: Bench): Promise<Figures> {
  const rows = await bench.cluster.rows()
  const row = rows.find(({ role }) => role === 'sync_standby') ?? rows.find(({ role }) => role !== 'leader')
  return loseHosts(bench, () => [bench.cluster.member(row?.name ?? '')], { inPlace: true, watchMs: DELAYED_MS })
}

/** The standby stays off while the clients are watched, so a failover that the pause has set off would have to wait for the old primary. */
function pauseWithOneOff(bench: Bench): Promise<Figures> {
  const { cluster, world, timing } = bench
  return probe(bench, {
    load: async (primary, { repair }) => {
      const standby = cluster.members.find((member) => member !== primary) ?? primary
      repair(await bench.silence(standby))
      await slowly(`the member key of ${standby.name} expires`, async () => {
        const names = (await cluster.rows()).map(({ name }) => name)
        return names.includes(primary.name) && !names.includes(standby.name)
      })
      // The leader needs up to one cycle to take the standby out of the quorum.
      await sleep(timing.loopWait * 1000)
    },
    act: async (primary) => {
      const resume = pauseHost(world, primary, 0)
      await sleep(PAUSE_MS)
      await resume()
    },
    inPlace: true,
    watchMs: DELAYED_MS,
  })
}

/** Kills the primary's agent for good. A plain cluster is watched beyond `ttl`: it is asynchronous, so its old primary could go on committing. */
function killAgent(bench: Bench): Promise<Figures> {
  return probe(bench, {
    waitsForLease: true,
    act: async (old) => {
      old.signalAgent('SIGKILL')
      await old.agentEnd()
    },
    watchMs: bench.options.conditions.dcs === null ? 3000 : (bench.timing.ttl + 5) * 1000,
  })
}

/** The primary reaches neither its standbys nor the DCS, but its clients reach it. */
function isolatePrimary(bench: Bench): Promise<Figures> {
  const { network, names, stores } = bench.world
  return probe(bench, {
    waitsForLease: true,
    act: async (old, { repair }) => {
      const others = [...names, ...stores.map(({ name }) => name)].filter((name) => name !== old.name)
      const drops = others.flatMap((name) => [
        { from: name, to: old.name, share: 1 },
        { from: old.name, to: name, share: 1 },
      ])
      repair(await network.drop(drops))
    },
  })
}

async function hangDisk(bench: Bench): Promise<Figures> {
  let untilRepair = 0
  const figures = await probe(bench, {
    before: () => forgetFailover(bench, 'stall_failover_at'),
    waitsForLease: true,
    act: async (old, { repair }) => {
      const thaw = await bench.world.diskOf(old).freeze()
      const over = new AbortController()
      const thawed = sleep(HANG_MS, null, { signal: over.signal }).then(() => {
        untilRepair = 1
        return thaw()
      }, thaw)
      repair(() => {
        over.abort()
        return thawed
      })
    },
    inPlace: true,
  })
  return { ...figures, untilRepair }
}

/** No packet reaches etcd, or the Raft port of any member. The members still reach each other on their other ports. */
function cutDcs(bench: Bench): Promise<Figures> {
  const { network, names, stores } = bench.world
  const drops =
    stores.length > 0
      ? stores.map(({ name }) => ({ from: null, to: name, share: 1 }))
      : names.map((to) => ({ from: null, to, share: 1, port: PORTS.raft }))
  return probe(bench, {
    waitsForLease: true,
    act: async () => {
      const reconnect = await network.drop(drops)
      await sleep(DCS_OUTAGE_MS)
      await reconnect()
    },
    inPlace: true,
    watchMs: DELAYED_MS,
  })
}

async function placeInSites({ cluster: { members } }: Bench): Promise<void> {
  for (const [i, member] of members.entries()) {
    member.config['site'] = SITES[i] ?? null
    dynamicConfigOf(member)['synchronous_cross_site'] = 'remote_only'
  }
}

/** The primary and the other member of its site fall silent at once. */
async function loseSite(bench: Bench): Promise<Figures> {
  const { members } = bench.cluster
  const siteOf = ({ config }: Member): readonly Member[] =>
    members.filter((one) => one.config['site'] === config['site'])
  const leader = await bench.healthy()
  if (siteOf(leader).length === 1) {
    await leader.rest('POST', '/switchover', { leader: leader.name, candidate: members[0]?.name }, HEAL_MS)
    await slowly('another primary', () => bench.cluster.writable(0, { otherThan: leader }))
    await bench.ready()
  }
  return loseHosts(bench, siteOf)
}

/** The primary's host goes silent, and so does its successor's just after its first commit. The outage is that of the second loss. */
function loseSuccessor(bench: Bench): Promise<Figures> {
  let successor = ''
  return probe(bench, {
    load: async (old, { clients, repair }) => {
      repair(await bench.silence(old))
      const { target, at } = await until('the successor commits', HEAL_MS, () =>
        clients.commits.find((commit) => commit.target !== null && commit.target !== old.name),
      )
      successor = target ?? ''
      await sleep(Math.max(0, at + SECOND_LOSS_MS - performance.now()))
    },
    act: async (_, { repair }) => repair(await bench.silence(bench.cluster.member(successor))),
    inPlace: true,
  })
}

/** After a handover, the former primary's server is started by hand and commits. Its agent then has to stop it and rewind it. */
async function rejoinDeposed(bench: Bench): Promise<Figures> {
  const { cluster, world } = bench
  const old = await bench.healthy()
  await old.stop(HEAL_MS)
  const primary = await slowly('a successor', () => cluster.writable(0, { otherThan: old }))
  await primary.sql('CHECKPOINT')
  rmSync(join(old.dataDir, 'standby.signal'), { force: true })
  const pgCtl = await startProgram([join(cluster.programs.postgresBin, 'pg_ctl'), 'start', '-D', old.dataDir], {
    cwd: old.folder,
    user: serverUser(),
    namespace: world.namespaceOf(old.name),
    logFile: old.logFile,
  })
  if ((await pgCtl.ended).code !== 0) throw new Error(`pg_ctl did not start the server of ${old.name}`)
  await old.sql('SET synchronous_commit = local; CREATE TABLE diverged AS SELECT 1')
  const figures = { rejoinMs: await rejoinMs(old, primary) }
  await bench.healthy()
  if ((await old.sql("SELECT FROM pg_tables WHERE tablename = 'diverged'")).length > 0)
    throw new Error(`${old.name} streams, but still has its diverged commit`)
  return figures
}

/** This allows for a copy of several gigabytes. */
const COPY_LIMIT_MS = 900_000

/** A standby gets a new copy while the clients write. */
async function copyAnew(bench: Bench): Promise<Figures> {
  let copyMs = Number.NaN
  const figures = await probe(bench, {
    act: async (primary) => {
      const standby = bench.cluster.members.find((member) => member !== primary) ?? primary
      const reinitialize = async (): Promise<void> => {
        const answer = await standby.rest('POST', '/reinitialize', {}, HEAL_MS)
        if (answer?.status !== 200) throw new Error(`reinitialize: ${answer?.status} ${answer?.text}`)
      }
      copyMs = await streamsAfterMs(standby, primary, reinitialize, COPY_LIMIT_MS)
    },
    inPlace: true,
  })
  return { ...figures, rejoinMs: copyMs }
}

/** Replaces the agents of both replicas at once, as a package upgrade does. The built-in Raft loses its majority meanwhile. */
function upgradeReplicas(bench: Bench): Promise<Figures> {
  const restartSecMs = 2000
  return probe(bench, {
    act: async (primary) => {
      const replicas = bench.cluster.members.filter((member) => member !== primary)
      await Promise.all(replicas.map((replica) => replaceAgent(replica, restartSecMs)))
      await bench.healthy()
    },
    inPlace: true,
    watchMs: 3000,
  })
}
