import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { recordedLog } from '../../../test/support/server.ts'
import { MemberProblems } from '../../cluster/reports/member-problem.ts'
import { systemClock } from '../../system/clock.ts'
import { Lifecycle } from './lifecycle.ts'
import type { LifecycleParts } from './start.ts'

const never = new AbortController().signal
const RESTART = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const

/** A standby without a process. Signalling or starting it throws, so each test ends before its first effect on a server. */
function standby(t: TestContext, paused: boolean) {
  const path = mkdtempSync(join(tmpdir(), 'by-hand-'))
  t.after(() => rmSync(path, { recursive: true }))
  const signalFile = join(path, 'standby.signal')
  writeFileSync(signalFile, '')
  const host = { paused, isAlive: true, duringCheckpoint: () => {}, whileFilesAreWritten: () => {} }
  const postmaster = {
    get pid(): never {
      throw new Error('signalled')
    },
  }
  const problems = new MemberProblems()
  const parts = {
    clock: systemClock,
    log: recordedLog(),
    problems,
    config: () => ({ postgresql: {} }),
    settings: () => host,
    callbacks: {},
    server: {
      role: 'replica',
      isAlive: () => host.isAlive,
      current: () => (host.isAlive ? postmaster : null),
      setState() {},
      syncStateWithProcess() {},
    },
    sql: { forgetObservation() {}, checkpoint: async () => host.duringCheckpoint() },
    dataDirectory: { path, hasRecoverySignal: async () => existsSync(signalFile) },
    files: {
      async putRecoverySettings() {
        if (!(host.paused && host.isAlive)) writeFileSync(signalFile, '')
        host.whileFilesAreWritten()
      },
    },
  } as unknown as LifecycleParts
  const nothing = async (): Promise<void> => {}
  const beforeStart = () => Promise.reject(new Error(`started as a ${existsSync(signalFile) ? 'standby' : 'primary'}`))
  const lifecycle = new Lifecycle(parts, { beforeFollowing: nothing, beforeStart, beforePromotion: nothing })
  return { host, problems, lifecycle, promote: () => rmSync(signalFile, { force: true }) }
}

test('in a pause, if the DBA promotes a standby during the restartpoint that precedes its restart, the restart is called off, and the problem shutdown_waits is cleared', async (t) => {
  const { host, problems, lifecycle, promote } = standby(t, true)
  host.duringCheckpoint = () => {
    problems.report('shutdown_waits', { awaited: 'a CHECKPOINT' })
    promote()
  }
  assert.equal(await lifecycle.follow(RESTART, never), 'failed')
  assert.deepEqual(problems.list, [])
})

test('the restart of a standby is called off if the DBA pauses the cluster and promotes the standby during the restartpoint that precedes the stop', async (t) => {
  const { host, lifecycle, promote } = standby(t, false)
  host.duringCheckpoint = () => {
    host.paused = true
    promote()
  }
  assert.equal(await lifecycle.follow(RESTART, never), 'failed')
})

test('in a pause, a standby that is promoted by hand and then exits, both while the agent writes the recovery settings for its restart, is started as a standby again', async (t) => {
  const { host, lifecycle, promote } = standby(t, true)
  host.whileFilesAreWritten = () => {
    if (host.isAlive) promote()
    host.isAlive = false
  }
  await assert.rejects(lifecycle.follow(RESTART, never), /started as a standby/)
})
