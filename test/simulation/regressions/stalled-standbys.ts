import type { JsonObject } from '../../../src/cluster/text/json.ts'
import { walEnd } from '../../../src/cluster/wal/wal-end.ts'
import { killAgent } from '../faults/processes.ts'
import type { Scenario, Stage } from '../scenario.ts'
import { mishearing, overriding } from '../world/filters.ts'
import type { Host } from '../world/host.ts'

const TIMING = { ttl: 20, loop_wait: 2, retry_timeout: 3 }
const SYNCHRONOUS = { ...TIMING, synchronous_mode: true }
const STRICT = { ...SYNCHRONOUS, synchronous_mode_strict: true }
const QUORUM = { ...TIMING, synchronous_mode: 'quorum' }

const namesOf = (stage: Stage): string => stage.leader.server.files?.synchronousStandbyNames ?? ''

async function synchronousStandby(stage: Stage): Promise<Host> {
  await stage.run(6000)
  return stage.host(namesOf(stage))
}

function losePrimary({ world, leader }: Stage): void {
  killAgent(world, leader, true)
  leader.server.kill()
}

async function writesReturn(stage: Stage, limitMs: number): Promise<void> {
  await stage.run(200)
  const { writer, scheduler } = stage.world
  const since = scheduler.now
  await stage.until('a commit is acknowledged', () => writer.lastAckAt > since, limitMs - 200)
}

function replaced(name: string, config: JsonObject, fault: (host: Host, stage: Stage) => void): Scenario {
  return {
    name,
    config,
    guard: {
      name: 'a synchronous standby that confirms nothing for retry_timeout is replaced',
      out: { options: { dynamicConfig: { ...config, retry_timeout: 9 } } },
    },
    async play(stage) {
      fault(await synchronousStandby(stage), stage)
      await writesReturn(stage, 8000)
      await stage.run(3000)
      // This forces a failover to the new synchronous standby, so that the simulator checks that it has every acknowledged commit.
      losePrimary(stage)
      await stage.until('the replacement is promoted', () => stage.primary !== null)
    },
  }
}

export const frozenStandby = replaced('the synchronous standby is frozen', SYNCHRONOUS, ({ server }) =>
  server.postmaster?.process.freeze(),
)

export const standbyDiskHangs = replaced('the disk of the strict synchronous standby hangs', STRICT, ({ server }) =>
  server.disk.hang(),
)

export const standbyHostLost = replaced('the host of the synchronous standby is silent', SYNCHRONOUS, (host, stage) => {
  host.server.postmaster?.process.freeze()
  killAgent(stage.world, host, true)
})

export const briefStalls: Scenario = {
  name: 'the synchronous standby stalls for 2.8 s again and again under load',
  config: { ...SYNCHRONOUS, loop_wait: 1 },
  guard: {
    name: 'only a stall of retry_timeout counts',
    out: { options: { dynamicConfig: { ...SYNCHRONOUS, loop_wait: 1, retry_timeout: 1 } } },
  },
  async play(stage) {
    const { name, server } = await synchronousStandby(stage)
    for (let round = 0; round < 20; round++) {
      server.disk.hang()
      await stage.run(2800)
      server.disk.recover()
      await stage.run(130)
      stage.expect(namesOf(stage) === name, `${name} stays the synchronous standby`)
    }
  },
}

/**
 * Turns a fault on for all standbys with `set`, kills the primary, and then turns the fault off for every standby but the one that takes the lock.
 * @returns that standby
 */
async function faultyWinner(stage: Stage, set: (host: Host, isOn: boolean) => void): Promise<Host> {
  await stage.run(6000)
  const { standbys } = stage
  for (const host of standbys) set(host, true)
  await stage.run(1000)
  losePrimary(stage)
  await stage.until('a standby has the lock', () => standbys.some(({ name }) => name === stage.holder))
  for (const host of standbys) if (host.name !== stage.holder) set(host, false)
  return stage.host(stage.holder ?? '')
}

export const queryBlocksPromotion: Scenario = {
  name: 'a query blocks replay on the standby that is promoted',
  config: TIMING,
  guard: {
    name: 'sessions that block a promotion are terminated',
    out: {
      filters: { postgres: (ports) => ({ ...ports, sql: overriding(ports.sql, { unblockReplay: async () => [] }) }) },
    },
  },
  async play(stage) {
    const winner = await faultyWinner(stage, ({ server: { postmaster } }, isOn) => {
      if (postmaster) postmaster.replayBlocked = isOn
    })
    await writesReturn(stage, 8000)
    stage.expect(stage.primary === winner, 'the standby that took the lock is the primary')
  },
}

function handedOver(mode: string, config: JsonObject): Scenario {
  return {
    name: `a stuck promotion is handed over in ${mode} mode`,
    config,
    guard: {
      name: 'the lock goes to a member that shows the same WAL',
      out: {
        filters: mishearing((peer) =>
          peer.kind === 'reachable' ? { ...peer, lsn: walEnd(Math.max(peer.lsn - 1, 0)) } : peer,
        ),
      },
    },
    async play(stage) {
      const stuck = await faultyWinner(stage, ({ server }, isOn) => {
        server.promotionHangs = isOn
      })
      await writesReturn(stage, 45_000)
      stage.expect(stage.primary !== stuck, 'another member is the primary')
    },
  }
}

export const asynchronousHandover = handedOver('asynchronous', TIMING)
export const synchronousHandover = handedOver('synchronous', SYNCHRONOUS)
export const strictHandover = handedOver('strict synchronous', STRICT)
export const quorumHandover = handedOver('quorum', QUORUM)
