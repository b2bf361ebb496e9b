import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../test/support/manual-clock.ts'
import { MemberProblems } from '../../cluster/reports/member-problem.ts'
import type { Postmaster } from '../processes/watched-server.ts'
import { Launch } from './launch.ts'

function standby() {
  const [clock, problems, relapse] = [new ManualClock(), new MemberProblems(), { isSuspected: false }]
  let running: Postmaster | null = null
  const server = {
    role: 'replica',
    state: 'stopped',
    watchSignal: new AbortController().signal,
    setState: (state: string) => Object.assign(server, { state }),
    current: () => running,
  }
  const parts = { clock, problems, server, sql: { onServerAccepting() {} }, files: { async backupConfiguration() {} } }
  const start = (...end: Parameters<Launch['end']>): Launch => {
    const launch = new Launch(parts as unknown as ConstructorParameters<typeof Launch>[0], null, relapse)
    running = {} as Postmaster
    launch.setPostmaster(running)
    launch.end(...end)
    return launch
  }
  return { clock, start, reported: () => problems.list.map(({ text }) => text).join() }
}

test('the report of a failed start ends as soon as the server opens', () => {
  const { start, reported } = standby()
  start('start failed', 'FATAL: no room')
  assert.match(reported(), /no room/)
  start('running')
  assert.equal(reported(), '')
})

test('the FATAL line of a standby that ends soon after it opens stays until a server has run for 10 s', async () => {
  const { clock, start, reported } = standby()
  await start('running').reportEarlyExit()
  start('start failed', 'FATAL: no directory')
  for (let i = 0; i < 5; i++) {
    const launch = start('running')
    await clock.advance(3000)
    assert.match(reported(), /no directory/)
    await launch.reportEarlyExit()
    assert.match(reported(), /no directory/)
  }
  const last = start('running')
  await clock.advance(10_001)
  assert.equal(reported(), '')
  await last.reportEarlyExit()
  assert.equal(reported(), '', 'a later exit is no failed start')
})
