/**
 * Whether checking a large WAL archive delays the HA cycle. A real agent leads a real server; its pgBackRest repository, a directory,
 * gets 100,000 small files with the names of segments. One is removed and put back repeatedly: when the agent notices, a check has run.
 * Usage, in the project's folder: `npm run build && npx tsc -p . && node .build/all/bench/large-archive.js [segments] [checks]`
 */
import { mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isObject, parseJson } from '../src/cluster/text/json.ts'
import { parseWindow, type RecoveryWindow } from '../src/cluster/wal/recovery-window.ts'
import { segmentName } from '../src/cluster/wal/wal-segment.ts'
import { Cluster } from '../test/harness/cluster.ts'
import type { ConfigDocument, Member } from '../test/harness/member.ts'
import { giveTo, serverUser } from '../test/harness/server-user.ts'
import { sleep, until } from '../test/harness/wait.ts'

const SCOPE = 'large'
const LIMIT_MS = 600_000
const SEGMENTS = Number(process.argv[2] ?? 100_000)
const CHECKS = Number(process.argv[3] ?? 6)
const SEGMENT_BYTES = 16 * 2 ** 20
const BASELINE_MS = 60_000
const POLL_MS = 20

const say = (line: string): void => void process.stdout.write(`${line}\n`)

/**
 * Returns the cycle count and the worst cycle time, interval and answer time, in milliseconds.
 * An answer waits for the agent's event loop, as the renewal of the lock does.
 */
async function watchCycles(member: Member, work: Promise<unknown>): Promise<string> {
  const over = new AbortController()
  const ended = work.finally(() => over.abort())
  const worst = { cycle: 0, interval: 0, answer: 0 }
  let [count, last] = [0, { cycles: Number.NaN, seconds: 0, at: 0 }]
  for (; !over.signal.aborted; await sleep(POLL_MS)) {
    const asked = performance.now()
    const text = (await member.rest('GET', '/metrics', undefined, 60_000))?.text ?? ''
    const value = (name: string): number => Number(new RegExp(`^matriarch_${name}\\{.*\\} (.*)$`, 'm').exec(text)?.[1])
    const now = { cycles: value('cycles_total'), seconds: value('cycle_seconds_total'), at: performance.now() }
    worst.answer = Math.max(worst.answer, now.at - asked)
    if (now.cycles === last.cycles) continue
    if (now.cycles > last.cycles) {
      count += now.cycles - last.cycles
      worst.cycle = Math.max(worst.cycle, (now.seconds - last.seconds) * 1000)
      worst.interval = Math.max(worst.interval, now.at - last.at)
    }
    last = now
  }
  await ended
  return [count, worst.cycle, worst.interval, worst.answer].map((one) => one.toFixed(0)).join(' | ')
}

/** Fills the archive with files that are named like WAL segments. @returns the path of the middle one */
function fill(repository: string): string {
  const stanza = join(repository, 'archive', SCOPE)
  const archive = join(stanza, readdirSync(stanza).find((name) => /^\d+-\d+$/.test(name)) ?? '')
  const real = readdirSync(join(archive, '0000000100000000')).map((name) => Number.parseInt(name.slice(16, 24), 16))
  const first = Math.max(...real) + 1
  const paths = Array.from({ length: SEGMENTS }, (_, i) => {
    const name = segmentName('00000001', first + i, SEGMENT_BYTES)
    mkdirSync(join(archive, name.slice(0, 16)), { recursive: true })
    const path = join(archive, name.slice(0, 16), `${name}-${'0'.repeat(40)}.lz4`)
    writeFileSync(path, 'x')
    return path
  })
  return paths[SEGMENTS >> 1] ?? ''
}

function windowWhen(leader: Member, fits: (window: RecoveryWindow) => boolean): Promise<unknown> {
  return until('the recovery window is as expected', LIMIT_MS, async () => {
    const report = parseJson((await leader.rest('GET', '/backups', undefined, 30_000))?.text ?? '')
    const window = isObject(report) ? parseWindow(report['recovery_window']) : null
    return window?.unknown === null && fits(window)
  })
}

async function check(leader: Member, file: string): Promise<void> {
  for (let i = 1; i <= CHECKS; i++) {
    const expected = i % 2
    if (expected === 1) renameSync(file, `${file}.away`)
    else renameSync(`${file}.away`, file)
    await windowWhen(leader, ({ gaps }) => gaps.length === expected)
  }
}

/** Starts the member with a repository, and waits for its first backup. */
async function start(cluster: Cluster, leader: Member, repository: string): Promise<void> {
  mkdirSync(repository)
  giveTo(serverUser(), repository)
  const file = join(cluster.folder, 'pgbackrest.conf')
  const options = `repo1-path=${repository}\nlock-path=${repository}/lock\nlog-level-file=off\ncompress-type=lz4`
  writeFileSync(file, `[global]\n${options}\n[${SCOPE}]\npg1-path=${leader.dataDir}\n`)
  leader.addEnvironment({ PGBACKREST_CONFIG: file })
  const { parameters } = leader.config['postgresql'] as { parameters: ConfigDocument }
  const push = `pgbackrest --config=${file} --stanza=${SCOPE} archive-push %p`
  Object.assign(parameters, { archive_mode: 'on', archive_command: push })
  leader.writeConfig()
  await cluster.bootstrap(LIMIT_MS)
  await windowWhen(leader, ({ intervals }) => intervals.length > 0)
}

const cluster = await Cluster.create({
  checkout: process.cwd(),
  store: 'etcd3',
  scope: SCOPE,
  members: ['n1'],
  timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
  purpose: 'large-archive',
  dcs: { backup: { full: 'every 9999 weeks' } },
})
try {
  const [leader, repository] = [cluster.member('n1'), join(cluster.folder, 'repository')]
  await start(cluster, leader, repository)
  // This keeps the leader from taking a backup when it finds the gap that the benchmark makes in the archive.
  await leader.rest('PATCH', '/config', { backup: { external: true } })
  await sleep(5000)
  say('| loop_wait 1 s | Cycles | Longest cycle, ms | Longest time between two, ms | Slowest answer, ms |')
  say('|---|---|---|---|---|')
  say(`| no check | ${await watchCycles(leader, sleep(BASELINE_MS))} |`)
  const file = fill(repository)
  say(`| ${CHECKS} checks of ${SEGMENTS} segments | ${await watchCycles(leader, check(leader, file))} |`)
} finally {
  await cluster.destroy()
}
