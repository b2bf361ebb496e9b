import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { expiredLimitsMs } from '../../test/support/clocks.ts'
import { configOf } from '../../test/support/member.ts'
import { leaveRoot, postgresBinDir } from '../../test/support/postgres.ts'
import { freePorts } from '../../test/support/real.ts'
import { type Recorded, recordedLog, runStatement } from '../../test/support/server.ts'
import { memberDataFrom } from '../cluster/keys/member.ts'
import { version } from '../cluster/keys/stored.ts'
import { timeline } from '../cluster/wal/timeline.ts'
import type { Config } from '../config/types.ts'
import type { Upstream } from '../ports/upstream.ts'
import { systemClock } from '../system/clock.ts'
import { createPostgres, type LocalPostgres } from './postgres.ts'

const HBA = [
  'local all all trust',
  'local replication all trust',
  'host all,replication all 127.0.0.1/32 scram-sha-256',
]
const never = new AbortController().signal

type Ports = LocalPostgres['ports']

interface Node extends Ports {
  readonly server: LocalPostgres
  readonly root: string
  readonly log: Recorded
  readonly upstream: Upstream
  change(config: Config): void
  /** What the callbacks were called with, in order. */
  calls(): Promise<readonly string[]>
}

async function newNode(name: string): Promise<Node> {
  const root = await mkdtemp('/tmp/mt-')
  await mkdir(join(root, 'socket'))
  const [port = 0] = await freePorts(1)
  const record = `sh -c 'echo "$@" >> ${root}/calls' sh`
  const names = ['on_start', 'on_stop', 'on_restart', 'on_reload', 'on_role_change']
  const callbacks = Object.fromEntries(names.map((one) => [one, record]))
  let config = configOf(name, root, port, await postgresBinDir(), { postgresql: { callbacks, pgHba: HBA } })
  const log = recordedLog()
  const data = memberDataFrom({ conn_url: `postgres://127.0.0.1:${port}/postgres`, state: 'running', role: 'primary' })
  const server = createPostgres({ config: () => config, clock: systemClock, log })
  return {
    ...server.ports,
    server,
    root,
    log,
    change(next) {
      config = next
    },
    upstream: { kind: 'member', member: { name, version: version('1'), session: null, data } },
    calls: async () => (await readFile(join(root, 'calls'), 'utf8').catch(() => '')).split('\n').slice(0, -1),
  }
}

async function until(holds: () => boolean | Promise<boolean>, what: string, limitMs = 10_000): Promise<void> {
  const since = performance.now()
  while (!(await holds())) {
    if (performance.now() - since > limitMs) assert.fail(`not in time: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

async function look({ sql }: Node) {
  const seen = await sql.observeNow(never)
  assert.ok(seen.kind === 'observed', JSON.stringify(seen))
  return seen.observation
}

let a: Node
let b: Node

before(async () => {
  await leaveRoot()
  a = await newNode('node-a')
  b = await newNode('node-b')
})

after(async () => {
  for (const node of [a, b]) {
    if (!node) continue
    await node.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: 5000 }, never)
    node.server.close()
    await rm(node.root, { recursive: true, force: true, maxRetries: 3 })
  }
})

test('4 the first member is bootstrapped and runs, and no callback is called meanwhile', async () => {
  const { server, postgres, dataDirectory, bootstrap, callbacks } = a
  await server.adopt(never)
  assert.equal(postgres.role, 'uninitialized')
  assert.deepEqual(await dataDirectory.inspect(), { kind: 'empty' })
  assert.equal(await dataDirectory.controlData(never), null)
  assert.ok(bootstrap.isConfigured())
  assert.equal(await bootstrap.create(never), true)
  assert.equal(postgres.state, 'running')
  assert.equal(await bootstrap.finish(never), true)
  assert.match((await dataDirectory.systemIdentifier(never)) ?? '', /^\d{10,}$/)
  assert.equal((await look(a)).timeline, 1)
  assert.equal(callbacks.attempted, false)
  assert.deepEqual(await a.calls(), [])
  assert.match(server.ports.sql.clientAddress, /^localhost:\d+$/)
})

test('1.5 no password and no variable of the agent is in the arguments or the environment of the server', async () => {
  const pid = Number.parseInt(await readFile(join(a.root, 'data', 'postmaster.pid'), 'utf8'), 10)
  for (const what of ['cmdline', 'environ']) {
    const text = await readFile(`/proc/${pid}/${what}`, 'utf8')
    assert.doesNotMatch(text, /super secret|rep'l|PATRONI/, what)
  }
  assert.doesNotMatch(a.log.lines.join('\n'), /super secret|rep'l/)
})

test('5 a second member is copied and follows, and on_start reports its role', async () => {
  const { server, copies, postgres, lifecycle, dataDirectory, configuration, sql } = b
  await server.adopt(never)
  assert.equal(await copies.make({ source: a.upstream }, never), true)
  assert.equal(postgres.state, 'stopped')
  // In a cluster the primary would create this slot in its next cycle.
  await runStatement(a.root, `SELECT pg_create_physical_replication_slot('node_b', true)`)
  const follow = { upstream: a.upstream, role: 'replica', timeoutMs: null, reload: false } as const
  assert.equal(await lifecycle.follow(follow, never), 'running')
  assert.equal(postgres.role, 'replica')
  await until(async () => (await b.calls()).join() === 'on_start replica demo', 'on_start')
  assert.equal(await dataDirectory.systemIdentifier(never), await a.dataDirectory.systemIdentifier(never))
  assert.equal(await configuration.recoveryDifference(a.upstream, never), 'none')
  assert.equal(await sql.identifyTimeline(never), 1)
})

test('1.7 and 9.1 primary and replica swap their roles; each step calls its callback in order', async () => {
  await until(async () => (await look(a)).walSenders.some(({ state }) => state === 'streaming'), 'node-b streams')
  // The address must come as PostgreSQL prints it. A cast to text would append the netmask.
  assert.equal((await look(a)).walSenders[0]?.clientAddr, '127.0.0.1')
  a.postgres.setRole('primary')
  a.callbacks.fire('on_start', 'primary')
  await until(async () => (await a.calls()).length === 1, 'on_start of the first member')

  const stopped = await a.lifecycle.stop(
    {
      mode: 'fast',
      checkpoint: true,
      limitMs: null,
      onShutdownCheckpoint: async ({ checkpoint }) => {
        const { receivedLsn } = await look(b)
        if (receivedLsn < checkpoint) return false
        a.postgres.setRole('demoted')
        return true
      },
    },
    never,
  )
  assert.equal(stopped, 'stopped')
  assert.equal(await b.lifecycle.promote(10_000, never, timeline(2)), 'promoted')
  assert.equal(b.postgres.role, 'primary')
  assert.equal((await b.dataDirectory.timelineHistory((await look(b)).timeline))?.switches.length, 1)
  a.postgres.setRole('demoted')
  const follow = { upstream: b.upstream, role: 'replica', timeoutMs: null, reload: false } as const
  assert.equal(await a.lifecycle.follow(follow, never), 'running')
  await until(async () => (await a.calls()).length === 3, 'three callbacks')
  assert.match(
    (await a.calls()).join('; '),
    /^on_start primary demo; on_stop (demoted|primary) demo; on_role_change replica demo$/,
  )
  await until(async () => (await b.calls()).includes('on_role_change primary demo'), 'the promotion is told')
})

test('from 13 on a standby follows another upstream by a reload, and only on_reload is called', async () => {
  const { configuration, lifecycle, sql } = a
  assert.equal(await configuration.recoveryDifference(null, never), 'reload')
  const before = (await a.calls()).length
  const pid = (await look(a)).postmasterStartTime
  assert.equal(
    await lifecycle.follow({ upstream: null, role: 'replica', timeoutMs: null, reload: true }, never),
    'running',
  )
  sql.forgetObservation()
  await until(async () => (await configuration.recoveryDifference(null, never)) === 'none', 'it follows nobody')
  assert.equal((await look(a)).postmasterStartTime, pid)
  await until(async () => (await a.calls()).length === before + 1, 'on_reload')
  assert.equal((await a.calls()).at(-1), 'on_reload replica demo')
})

test('the end of a killed primary is reported at once, and it restarts on its timeline', async (t) => {
  const { postgres, lifecycle } = b
  let told = 0
  const forget = postgres.onEnded(() => (told += 1))
  const pid = Number.parseInt(await readFile(join(b.root, 'data', 'postmaster.pid'), 'utf8'), 10)
  const waitedMs = expiredLimitsMs(t)
  process.kill(pid, 'SIGKILL')
  await until(() => !existsSync(`/proc/${pid}`), 'it is gone')
  assert.equal(told, 1)
  assert.equal(postgres.isAlive(), false)
  postgres.syncStateWithProcess('crashed')
  assert.equal(await lifecycle.startAsPrimary({ timeoutMs: 60_000 }, never), 'running')
  assert.ok(waitedMs() < 3000, `${waitedMs()} ms`)
  const seen = await look(b)
  assert.equal(seen.inRecovery, false)
  assert.equal(seen.timeline, 2)
  forget()
})

test('a changed work_mem is in force in the running server after the agent has applied the configuration', async () => {
  const port = Number(b.server.ports.sql.clientAddress.split(':')[1])
  const changed = configOf('node-b', b.root, port, await postgresBinDir(), { parameters: { work_mem: '7MB' } })
  b.change(changed)
  await b.configuration.apply({ force: false }, never)
  await until(async () => (await runStatement(b.root, 'SHOW work_mem')) === '7MB', 'the server knows it')
})
