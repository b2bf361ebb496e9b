import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { ObservationOutcome, WalSender } from '../../ports/postgres-sql.ts'
import { Scene } from '../testing/scene.ts'

const MB = 2 ** 20
const END = 1000 * MB

/**
 * Runs a switchover to `b`.
 * @param lagMb for each standby, its replay lag in MB as a function of the time since the request
 * @returns when the primary was stopped, in milliseconds after the request
 */
async function stoppedAfter(lagMb: Readonly<Record<string, (ms: number) => number>>): Promise<number> {
  const s = new Scene()
    .primary()
    .request({ leader: 'a', member: 'b' })
    .peer('b', { lsn: lsn(END + 120) })
  s.server.lsn = END
  const since = s.nowMs
  const { sql } = s.ha
  const look = sql.observeNow.bind(sql)
  const withSenders = async (signal: AbortSignal): Promise<ObservationOutcome> => {
    const seen = await look(signal)
    const walSenders = Object.entries(lagMb).map(
      ([applicationName, lagAt]) =>
        ({ applicationName, replayLsn: lsn(END - Math.max(0, lagAt(s.nowMs - since)) * MB) }) as WalSender,
    )
    return seen.kind === 'observed' ? { ...seen, observation: { ...seen.observation, walSenders } } : seen
  }
  Object.assign(sql, { observeNow: withSenders, observe: withSenders })
  let stoppedAt = Number.NaN
  s.coordinator.hold = async () => void (stoppedAt = s.nowMs)
  await s.cycle()
  await setImmediate()
  return stoppedAt - since
}

test('in a switchover the primary is stopped only when the candidate has replayed the WAL that it has received', async () => {
  assert.equal(await stoppedAfter({ b: (ms) => 300 - ms / 10 }), 3000)
  assert.equal(await stoppedAfter({ b: () => 0, c: () => 300 }), 0, 'another replica does not count')
})

test('a replay that does not catch up delays the switchover, and does not prevent it', async () => {
  assert.equal(await stoppedAfter({ b: () => 300 }), 1000)
  assert.equal(await stoppedAfter({ b: (ms) => 300 - ms / 100 }), 10_000)
})
