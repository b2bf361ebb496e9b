import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configOf } from '../../../test/support/member.ts'
import { recordedLog } from '../../../test/support/server.ts'
import { type Member, memberDataFrom } from '../../cluster/keys/member.ts'
import { version } from '../../cluster/keys/stored.ts'
import { type ClusterView, EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { Instant } from '../../cluster/time.ts'
import { aborted } from '../../ports/clock.ts'
import { systemClock } from '../../system/clock.ts'
import { type AgentHooks, createContext } from '../context.ts'
import { runSourceTool } from './source-tool.ts'

/** The PIDs that stand for pg_basebackup. `BUSY` is the test's own process, whose I/O counters always grow, because each check reads a file. */
const [BUSY, IDLE] = [process.pid, 0]
const AFTER_PATIENCE = 'pg_basebackup was ended: its source has not responded for 60 s (at 60 s)'

interface Cluster {
  /** The role of the source `n2` when it was chosen. */
  readonly sourceRole?: string
  /** The member that has the leader lock from the tenth second on. */
  readonly leader?: readonly [name: string, role: string]
}

function memberOf(name: string, role: string): Member {
  return { name, version: version('1'), session: null, data: memberDataFrom({ role }) }
}

/**
 * Simulates a base backup that takes ten minutes, unless the agent ends it.
 * @param isReady gives the exit code of pg_isready for the source at each time
 * @returns why and when the agent ended the backup, if it did
 */
async function outageOf(
  pid: number,
  isReady: (nowMs: number) => number,
  { sourceRole = 'primary', leader: [name, role] = ['n2', 'primary'] }: Cluster = {},
): Promise<string | undefined> {
  const upstream = { kind: 'member', member: memberOf('n2', sourceRole) } as const
  const view = { ...EMPTY_VIEW, leader: { name }, members: [memberOf(name, role)] } as unknown as ClusterView
  const agent = () => ({ lastView: () => (now < 10_000 ? null : view) }) as AgentHooks
  let now = 0
  const finished = new AbortController()
  const sleep = async (ms: number): Promise<void> => {
    now += ms
    if (now >= 600_000) finished.abort()
  }
  const clock = { ...systemClock, now: () => now as Instant, sleep }
  const context = createContext({ config: () => configOf('n1', '/none', 1, '', {}), clock, log: recordedLog(), agent })
  context.commands.run = async ([program], { onStart, signal }) => {
    const output = { stdout: '', stderr: '', failure: null }
    if (program === 'pg_isready') return { ...output, code: isReady(now) }
    onStart?.(pid)
    await Promise.race([aborted(signal), aborted(finished.signal)])
    return { ...output, code: signal.aborted ? null : 0 }
  }
  const { signal } = new AbortController()
  const tool = { name: 'pg_basebackup', version: 150000, upstream, source: {}, args: () => [], signal } as const
  const { outage } = await runSourceTool(context, tool)
  return outage && `${outage} (at ${now / 1000} s)`
}

test('a base backup without progress is ended when its source has not responded for twice the ttl', async () => {
  assert.equal(await outageOf(IDLE, () => 2), AFTER_PATIENCE)
})

test('a copy goes on while it makes progress, or while its source responds now and then, even with a refusal', async () => {
  assert.equal(await outageOf(BUSY, () => 2), undefined)
  assert.equal(await outageOf(IDLE, (nowMs) => (nowMs % 50_000 === 0 ? 1 : 2)), undefined)
})

test('a copy from a silent primary is ended as soon as another member leads as the primary', async () => {
  assert.equal(
    await outageOf(IDLE, () => 2, { leader: ['n3', 'primary'] }),
    'pg_basebackup was ended: its source does not respond, and n3 is the primary now (at 10 s)',
  )
})

test('a copy from a replaced primary goes on while it makes progress, or while that server responds', async () => {
  assert.equal(await outageOf(BUSY, () => 2, { leader: ['n3', 'primary'] }), undefined)
  assert.equal(await outageOf(IDLE, () => 0, { leader: ['n3', 'primary'] }), undefined)
  assert.equal(await outageOf(IDLE, (nowMs) => (nowMs % 2000 === 0 ? 0 : 2), { leader: ['n3', 'primary'] }), undefined)
})

test('the wait for a silent source is not shortened if it is a replica or a standby leader, or if its successor is not promoted yet', async () => {
  for (const cluster of [
    { sourceRole: 'replica', leader: ['n3', 'primary'] },
    { sourceRole: 'standby_leader', leader: ['n3', 'standby_leader'] },
    { leader: ['n3', 'replica'] },
  ] as const)
    assert.equal(await outageOf(IDLE, () => 2, cluster), AFTER_PATIENCE, JSON.stringify(cluster))
})
