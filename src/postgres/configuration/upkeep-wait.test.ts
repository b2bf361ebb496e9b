import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { LogBook, systemClock } from '../../../test/support/real.ts'
import { UpkeepWait } from './upkeep-wait.ts'

const context = { clock: { ...systemClock, sleep: () => turn() }, log: new LogBook() }

test('an upkeep that waits for a hung disk is left behind, and the next begins only after it', async () => {
  let [isPending, runs, thaw] = [false, 0, (): void => {}]
  const thawed = new Promise<void>((resolve) => (thaw = resolve))
  const wait = new UpkeepWait(context, { testDisk: () => (isPending = true), isDiskTestPending: () => isPending })
  const upkeep = (): Promise<void> => {
    runs += 1
    return thawed
  }
  await wait.run(upkeep)
  await wait.run(upkeep)
  assert.equal(runs, 1)
  thaw()
  await turn()
  await wait.run(upkeep)
  assert.equal(runs, 2)
})

test('a slow upkeep is awaited while the disk works', async () => {
  let tests = 0
  const wait = new UpkeepWait(context, { testDisk: () => (tests += 1), isDiskTestPending: () => false })
  const upkeep = async (): Promise<void> => {
    for (let i = 0; i < 10; i++) await turn()
    throw new Error('its own error')
  }
  await assert.rejects(wait.run(upkeep), /its own error/)
  assert.ok(tests > 1)
})
