import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { longestGap } from '../harness/ledger.ts'
import { freePorts } from '../harness/ports.ts'
import { Session } from '../harness/sql.ts'
import { sleep, until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { withLogs } from '../support/story.ts'

const LIMIT_MS = 60_000
const EVERY_MS = 50
/** How much longer writes are allowed to be down through HAProxy than for a client that looks for the primary itself. */
const ADDED_MS = 1500
const EXAMPLE = process.env['MATRIARCH_TEST_HAPROXY_CFG'] ?? 'examples/haproxy.cfg'
const skip = spawnSync('haproxy', ['-v']).status === 0 ? false : 'haproxy is not installed'

let cluster: Cluster
let proxy: ChildProcess | null = null
let port = 0

before(async () => {
  if (skip) return
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'proxied',
    members: ['db1', 'db2', 'db3'],
    timing: { ttl: 10, loopWait: 2, retryTimeout: 3 },
    store: 'raft',
    purpose: 'haproxy',
  })
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
  const [primaries = 0, standbys = 0] = await freePorts(2)
  port = primaries
  const file = join(cluster.folder, 'haproxy.cfg')
  writeFileSync(file, onThisMachine(readFileSync(EXAMPLE, 'utf8'), { primaries, standbys }))
  proxy = spawn('haproxy', ['-db', '-f', file], { stdio: 'ignore' })
})

after(async () => {
  proxy?.kill('SIGKILL')
  await cluster?.destroy()
})

function onThisMachine(text: string, ports: { readonly primaries: number; readonly standbys: number }): string {
  const bound = text.replace('*:5000', `127.0.0.1:${ports.primaries}`).replace('*:5001', `127.0.0.1:${ports.standbys}`)
  return bound.replace(/^( *server (\w+)) \S+ (.*port) 8008/gm, (_, head: string, name: string, rest: string) => {
    const member = cluster.member(name)
    return `${head} 127.0.0.1:${member.pgPort} ${rest} ${member.apiPort}`
  })
}

interface Interruption {
  /** The longest time between two rows written through HAProxy. `directMs` is the same for a client that asks all servers for the primary. */
  readonly gapMs: number
  readonly directMs: number
  readonly errors: number
}

/** Runs `happens`, and meanwhile writes a row every 50 ms, each over a new connection. */
async function writing(happens: () => Promise<unknown>): Promise<Interruption> {
  const done: number[] = []
  let errors = 0
  const over = new AbortController()
  const one = async (): Promise<void> => {
    try {
      const session = await Session.open({ ...cluster.members[0]!.server, port }, 5000)
      await session.query('INSERT INTO seen DEFAULT VALUES', [], 5000)
      done.push(performance.now())
      session.destroy()
    } catch {
      errors += 1
    }
  }
  const under = new Set<Promise<void>>()
  const loop = (async () => {
    while (!over.signal.aborted) {
      const attempt = one().finally(() => under.delete(attempt))
      under.add(attempt)
      await sleep(EVERY_MS)
    }
    await Promise.all(under)
  })()
  await until('rows are written', LIMIT_MS, () => done.length > 10)
  const direct = await Writer.start(cluster)
  await until('rows are written without HAProxy too', LIMIT_MS, () => direct.acknowledged.length > 10)
  const [since, begun] = [performance.now(), new Date()]
  await happens()
  try {
    const next = await cluster.healthy(LIMIT_MS)
    const isThere = async (): Promise<boolean> =>
      (await next.sql('SELECT FROM seen WHERE port = inet_server_port() AND at > $1 LIMIT 1', [begun])).length > 0
    await until(`${next.name} takes rows through HAProxy`, LIMIT_MS, isThere)
  } finally {
    over.abort()
    await direct.stop()
  }
  await loop
  done.sort((a, b) => a - b)
  const gapMs = Math.max(...done.slice(1).map((at, i) => at - (done[i] ?? at)))
  return { gapMs, directMs: longestGap(direct.acknowledged, since).ms, errors }
}

test('after a switchover, clients that connect through HAProxy with the settings of examples/haproxy.cfg write to the new primary', {
  skip,
  timeout: 3 * LIMIT_MS,
}, async (t) => {
  const leader = await cluster.healthy(LIMIT_MS)
  await leader.sql(
    'CREATE TABLE seen (id serial PRIMARY KEY, at timestamptz DEFAULT now(), port int DEFAULT inet_server_port())',
  )
  for (let round = 0; round < Number(process.env['MATRIARCH_TEST_ROUNDS'] ?? 1); round += 1) {
    const from = await cluster.healthy(LIMIT_MS)
    const { gapMs, directMs, errors } = await writing(() => ctl(cluster, ['switchover', 'proxied', '--force']))
    t.diagnostic(
      `from ${from.name}: no row for ${Math.round(gapMs)} ms (${Math.round(directMs)} without HAProxy), ${errors} connections failed`,
    )
    assert.notEqual(await cluster.healthy(LIMIT_MS), from)
  }
})

test('the health check intervals in examples/haproxy.cfg add up to less than 1.5 s for dropping the old primary and finding the new one', () => {
  const line =
    /^listen primary$.*?^ +default-server (.*?)$/ms.exec(readFileSync('examples/haproxy.cfg', 'utf8'))?.[1] ?? ''
  const setting = (name: string, unit = ''): number => Number(new RegExp(`\\b${name} (\\d+)${unit}\\b`).exec(line)?.[1])
  const fastMs = setting('fastinter', 'ms')
  const downMs = setting('inter', 'ms') + (setting('fall') - 1) * fastMs
  const upMs = setting('downinter', 'ms') + (setting('rise') - 1) * fastMs
  assert.ok(downMs + upMs < ADDED_MS, line)
})
