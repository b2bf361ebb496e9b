import assert from 'node:assert/strict'
import { test } from 'node:test'
import { printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import type { WalSender } from '../../ports/postgres-sql.ts'
import { Scene } from '../testing/scene.ts'

/** The member `a`, to which connections stream under the name `b`. */
class Streaming extends Scene {
  live = ''
  /** Each entry is one connection. It has the fields in which that connection differs from the healthy WAL sender of `b`. */
  connections: Partial<WalSender>[] = [{}]

  constructor() {
    super()
    this.config({ synchronous_mode: true })
    const { sql, configuration } = this.ha
    const look = sql.observe.bind(sql)
    Object.assign(sql, {
      observe: async (signal: AbortSignal) => {
        const seen = await look(signal)
        if (seen.kind !== 'observed') return seen
        const at = lsn(1000)
        const usual = { pid: 1, applicationName: 'b', slotName: 'b', clientAddr: 'here', state: 'streaming' }
        const progress = { syncState: this.live === 'b' ? 'sync' : 'async', writeLsn: at, flushLsn: at, replayLsn: at }
        const walSenders = this.connections.map((more) => ({ ...usual, ...progress, ...more }))
        return { ...seen, observation: { ...seen.observation, synchronousStandbyNames: this.live, walSenders } }
      },
    })
    Object.assign(configuration, {
      setSynchronousStandbyNames: async (text: string | null) => {
        this.live = text ?? ''
      },
    })
  }

  /** What one cycle writes to the sync key. */
  async step(): Promise<readonly string[]> {
    this.calls.length = 0
    const { text } = await this.cycle()
    assert.ok(!text.includes('BUG'), this.log.join('\n'))
    return this.calls.filter((call) => call.startsWith('sync'))
  }
}

async function settledPrimary(): Promise<Streaming> {
  const s = new Streaming().primary()
  assert.deepEqual(await s.step(), ['sync a::0', 'sync a:b:0'])
  return s
}

test('a synchronous standby that reconnects from a new address stays in the sync key at first, and is removed when its identity is not verified in time', async () => {
  const s = await settledPrimary()
  s.connections = [{ pid: 2, clientAddr: 'elsewhere' }]
  for (const writes of [[], [], [], ['sync a::0']]) {
    assert.deepEqual(await s.step(), writes)
    s.nowMs += 10_000
  }
})

test('a standby that has left the sync key and reconnects from a new address does not become synchronous before its identity is verified', async () => {
  const s = await settledPrimary()
  s.connections = []
  assert.deepEqual(await s.step(), ['sync a::0'])
  s.connections = [{ pid: 2, clientAddr: 'elsewhere' }]
  assert.deepEqual(await s.step(), [])
  assert.equal(s.live, '')
})

test('a standby that streams without a slot stays in the sync key of a new primary', async () => {
  const s = new Streaming().primary()
  s.server.inRecovery = true
  s.ha.postgres.setRole('replica')
  s.keys.set('sync', printJson({ leader: 'a', sync_standby: 'b', quorum: 0 }))
  s.connections = [{ slotName: null }]
  await s.step()
  assert.ok(
    s.calls.some((call) => call.startsWith('promote')),
    [...s.calls, ...s.log].join('\n'),
  )
  s.server.inRecovery = false
  assert.deepEqual(await s.step(), [])
  assert.equal(s.live, 'b')
})

test('with use_slots off, a standby stays in the sync key when it reconnects while its old connection is still open', async () => {
  const s = await settledPrimary()
  s.config({ synchronous_mode: true, postgresql: { use_slots: false } })
  s.connections = [{ slotName: null }, { pid: 2, slotName: null, syncState: 'potential' }]
  assert.deepEqual(await s.step(), [])
})

test('a foreign standby is reported as a problem before the member whose name it uses leaves the sync key, and the problem ends before that member returns', async () => {
  const s = await settledPrimary()
  const { dcs, problems } = s.ha
  const write = dcs.writeSync.bind(dcs)
  const reported: boolean[] = []
  Object.assign(dcs, {
    writeSync: (...args: Parameters<typeof write>) => {
      reported.push(problems.list.some(({ code }) => code === 'foreign_sender'))
      return write(...args)
    },
  })
  s.connections = [{}, { pid: 2, slotName: null, syncState: 'potential' }]
  assert.deepEqual(await s.step(), ['sync a::0'])
  s.connections = [{}]
  assert.deepEqual(await s.step(), ['sync a:b:0'])
  assert.deepEqual(reported, [true, false])
})
