import assert from 'node:assert/strict'
import type { Instant } from '../../../../src/cluster/time.ts'
import { HostClock } from '../../engine/clock.ts'
import { Process } from '../../engine/process.ts'
import { Rng } from '../../engine/random.ts'
import { Scheduler } from '../../engine/scheduler.ts'
import { Network } from '../../net/network.ts'
import { ARCHIVE_EVERY_MS, Archive } from '../archive.ts'
import { initdb, recoverAlone } from '../copying.ts'
import { copiedDataFiles } from '../data.ts'
import { observation } from '../observe.ts'
import { PgServer } from '../server.ts'
import { USUAL_TEMPO } from '../surroundings.ts'
import { type Lab, type Name, postgresContract } from './rules.ts'

const LIMIT_MS = 120_000
/**
 * How long `linger` waits. It covers two rounds of `wal_retrieve_retry_interval`, and is shorter than the interval at which the model archives WAL.
 */
const LINGER_MS = 11_000
const SEGMENT_REST_BYTES = 10_000
const SLOW_REPLAY_MS = 60_000

async function openLab(): Promise<Lab> {
  const scheduler = new Scheduler()
  const rng = new Rng('contract')
  const observer = { writableChanged() {}, branchCreated() {}, historiesMixed() {} }
  const tempo = { ...USUAL_TEMPO }
  const network = new Network(scheduler, rng.fork('network'))
  const around = { scheduler, network, rng, tempo, observer, servers: new Map(), archive: new Archive() }
  const servers = {
    primary: new PgServer('primary', around),
    standby: new PgServer('standby', around),
    second: new PgServer('second', around),
  }
  const pass = (ms: number) => scheduler.run(scheduler.now + ms, () => false)
  const filesOf = (name: Name) => servers[name].files ?? assert.fail(`${name} has no data`)
  const running = (name: Name) => servers[name].postmaster ?? assert.fail(`${name} does not run`)

  async function runTool(name: Name, tool: typeof initdb): Promise<void> {
    const process = new Process(scheduler, { wakesCode: true })
    const lastRead = () => ({ view: null, ttlMs: 30_000 })
    const local = { process, clock: new HostClock(scheduler, 0, 0), server: servers[name], around, lastRead }
    let isDone = false
    void tool(local, new AbortController().signal).then((done) => (isDone = done))
    await lab.until(`${tool.name} ends`, () => isDone)
  }

  const lab: Lab = {
    async start(name) {
      servers[name].launch()
      await lab.until(`${name} accepts connections`, () => running(name).phase === 'ready')
    },
    async startWithSlowReplay(name) {
      tempo.replay = [SLOW_REPLAY_MS, SLOW_REPLAY_MS]
      await lab.start(name)
      return () => pass(SLOW_REPLAY_MS)
    },
    crash: async (name) => servers[name].kill(),
    async promote(name) {
      running(name).promote()
      await lab.until(`${name} is promoted`, () => servers[name].isWritable)
    },
    async follow(name, { upstream, withSlot = false, withArchive = false }) {
      Object.assign(filesOf(name), { upstream, usesSlot: withSlot })
      servers[name].restoresFromArchive = withArchive
      servers[name].postmaster?.reload()
    },
    createSlot: async (at, name) => void (servers[at].standbySlots = new Set([name])),
    async waitFor(standby) {
      filesOf('primary').synchronousStandbyNames = standby
      running('primary').reload()
      await pass(10)
    },
    async commit(name) {
      let isAcknowledged = false
      const end = running(name).commits.commit(100, () => (isAcknowledged = true)) ?? assert.fail('no primary')
      await lab.until('the commit is flushed', () => filesOf(name).position.lsn >= end)
      return { end, isAcknowledged: () => isAcknowledged }
    },
    async archive(name) {
      // The model has no WAL segments. This commit stands for the unused rest of the segment, which `pg_switch_wal()` skips on a real server.
      running(name).commits.commit(SEGMENT_REST_BYTES, () => {})
      await pass(10)
      const before = running(name).archivedSegments
      await scheduler.run(scheduler.now + ARCHIVE_EVERY_MS, () => running(name).archivedSegments > before)
    },
    async snapshot(name) {
      const copy = { ...filesOf(name) }
      return async (onto) => void (servers[onto].files = copy)
    },
    async recoverAlone(name) {
      await runTool(name, recoverAlone)
      return filesOf(name).checkpoint.start
    },
    async look(name) {
      const seen = observation(running(name), 0 as Instant)
      return {
        isStandby: seen.inRecovery,
        streams: seen.walReceiver?.status === 'streaming',
        position: seen.inRecovery ? seen.replayedLsn : seen.primaryLsn,
        received: seen.receivedLsn || null,
        timeline: seen.inRecovery ? null : seen.timeline,
      }
    },
    async until(what, condition) {
      const end = scheduler.now + LIMIT_MS
      while (!(await condition())) {
        assert.ok(scheduler.now < end, `not within ${LIMIT_MS / 1000} s: ${what}`)
        await pass(50)
      }
    },
    linger: () => pass(LINGER_MS),
    async close() {},
  }
  await runTool('primary', initdb)
  await lab.start('primary')
  for (const name of ['standby', 'second'] as const) {
    servers[name].files = copiedDataFiles(filesOf('primary'), filesOf('primary').position)
    servers[name].standbySlots = new Set()
    await lab.follow(name, { upstream: 'primary' })
  }
  return lab
}

postgresContract('the model', openLab)
