import type { StallCause } from '../../../src/cluster/reports/progress.ts'
import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { progressVerdict } from '../../../src/ha/progress/watch.ts'
import type { ObservationOutcome } from '../../../src/ports/postgres-sql.ts'
import { sharedStorageHangs } from '../faults/stalls.ts'
import type { PgServer } from '../pg/server.ts'
import type { Scenario, Stage } from '../scenario.ts'
import { type Filters, misreading, overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'

const QUICK: JsonObject = { ttl: 20, loop_wait: 2, retry_timeout: 3 }
const OUTAGE_MS = 30_000
const REPORT_MS = 18_000

function takenOver(stage: Stage, from: Host): () => boolean {
  return () => [...stage.world.hosts.values()].some((host) => host !== from && host.server.isWritable)
}

function expectStall(stage: Stage, { name, agent }: Host, cause: StallCause): void {
  const causes = agent ? progressVerdict(agent.ha).stalls.map((stall) => stall.cause) : []
  stage.expect(causes.includes(cause), `${name} reports ${cause}; instead: ${causes.join(', ')}`)
}

async function expectNoFailover(stage: Stage, ms: number): Promise<void> {
  const { name, server } = stage.leader
  const { postmaster } = server
  await stage.run(ms)
  stage.expect(stage.holder === name && server.postmaster === postmaster, `${name} stays the primary`)
}

function misobserving(change: (outcome: ObservationOutcome) => ObservationOutcome): Partial<Filters> {
  return {
    postgres: (ports) => ({
      ...ports,
      sql: overriding(ports.sql, { observe: async (signal) => change(await ports.sql.observe(signal)) }),
    }),
  }
}

/** @param stall begins the fault, and returns a function that ends it */
function failsOver(
  name: string,
  cause: StallCause,
  stall: (server: PgServer) => () => void,
  more: JsonObject = {},
): Scenario {
  const config = { ...QUICK, ...more }
  return {
    name,
    config,
    guard: {
      name: 'primary_stall_timeout',
      out: { options: { dynamicConfig: { ...config, primary_stall_timeout: 0 } } },
    },
    async play(stage) {
      await stage.run(10_000)
      const { leader } = stage
      const end = stall(leader.server)
      await stage.run(REPORT_MS)
      expectStall(stage, leader, cause)
      await stage.until('another member is the primary', takenOver(stage, leader), OUTAGE_MS - REPORT_MS)
      end()
      stage.world.singleWriter.check()
      await stage.settled()
    },
  }
}

function hangDisk({ disk }: PgServer): () => void {
  disk.hang()
  return () => disk.recover()
}

function blockPort(server: PgServer): () => void {
  server.portBlocked = true
  return () => {
    server.portBlocked = false
  }
}

export const hungDisk = failsOver('writes are back within 30 s of a hung disk', 'disk_stalled', hangDisk)
export const hungDiskSynchronous = failsOver('the disk of a synchronous primary hangs', 'disk_stalled', hangDisk, {
  synchronous_mode: true,
})
export const blockedPort = failsOver('writes are back within 30 s of a blocked port', 'unreachable', blockPort)
export const blockedPortSynchronous = failsOver(
  'the port of a synchronous primary is blocked',
  'unreachable',
  blockPort,
  { synchronous_mode: true },
)
export const blockedPortQuorum = failsOver('the port of a primary with a quorum is blocked', 'unreachable', blockPort, {
  synchronous_mode: 'quorum',
})

export const stoppedProcesses = failsOver(
  'writes are back within 30 s of a SIGSTOP',
  'not_responding',
  ({ postmaster }) => {
    postmaster?.process.freeze()
    return () => postmaster?.process.thaw({ timersFirst: false })
  },
)

export const deafPostmaster: Scenario = {
  name: 'the postmaster accepts no connections, and its process state shows nothing',
  config: QUICK,
  guard: {
    name: 'the other members try to connect',
    out: { filters: { peers: (peers) => overriding(peers, { probe: async () => 'unavailable' }) } },
  },
  async play(stage) {
    const { leader } = stage
    if (leader.server.postmaster) leader.server.postmaster.isDeaf = true
    await stage.until('another member is the primary', takenOver(stage, leader), OUTAGE_MS + 10_000)
    await stage.settled()
  },
}

export const sharedStorage: Scenario = {
  name: 'the disks of all members hang, and that of the primary comes back last',
  config: QUICK,
  guard: {
    name: 'a candidate tests its own disk',
    out: { filters: { peers: (peers) => overriding(peers, { probe: async () => 'passed' }) } },
  },
  async play(stage) {
    const { standbys, world } = stage
    world.scheduler.after(65_000, stage.fault(sharedStorageHangs))
    for (const { server } of standbys) world.scheduler.after(60_000, () => server.disk.recover())
    await expectNoFailover(stage, 90_000)
  },
}

export const fullServer: Scenario = {
  name: 'all connection slots are taken while open sessions commit',
  config: { ...QUICK, primary_start_timeout: 0 },
  guard: {
    name: 'an error is an answer',
    out: {
      filters: misobserving((seen) =>
        seen.kind === 'observed' ? seen : { kind: 'unreachable', reason: '', silent: true },
      ),
    },
  },
  async play(stage) {
    const { leader } = stage
    leader.server.connectionsFull = true
    await expectNoFailover(stage, 60_000)
    expectStall(stage, leader, 'connections_full')
  },
}

export const replicationCut: Scenario = {
  name: 'only the standbys are cut off from the port; clients commit, and then rest',
  config: QUICK,
  guard: {
    name: 'commits that no standby has bar the failover',
    out: {
      filters: misobserving((seen) => {
        if (seen.kind !== 'observed') return seen
        const { activity: _, ...observation } = seen.observation
        return { ...seen, observation }
      }),
    },
  },
  async play(stage) {
    await stage.run(10_000)
    const { server } = stage.leader
    Object.assign(server, { portBlocked: true, hasLocalClients: true })
    await stage.run(6000)
    server.hasLocalClients = false
    await expectNoFailover(stage, 90_000)
  },
}

export const secondStall: Scenario = {
  name: 'the next primary stalls too',
  config: QUICK,
  options: { writeEveryMs: 1000 },
  guard: {
    name: 'the DCS records the last stall failover',
    out: { filters: misreading((view) => ({ ...view, status: { ...view.status, stallFailoverAt: 0 } })) },
  },
  async play(stage) {
    const first = stage.leader
    const recover = hangDisk(first.server)
    await stage.until('another member is the primary', takenOver(stage, first))
    recover()
    await stage.settled()
    const second = stage.leader
    hangDisk(second.server)
    await expectNoFailover(stage, 500_000)
    await stage.until('the 10 minutes are over', takenOver(stage, second), 110_000)
  },
}
