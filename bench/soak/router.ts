/**
 * The router's memory over more switchovers than a cluster sees in years. The router and PgBouncer are real. The members are played, so that a
 * switchover takes milliseconds, and no PostgreSQL runs. It prints the router's table of results/soak.md.
 * Usage, in the project's folder, with Node.js 24: `npm run build && node bench/soak/router.ts [switchovers]`
 */
import { EventEmitter, once } from 'node:events'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type Handover, printRoutingState, type RoutingState } from '../../src/cluster/reports/routing.ts'
import { freePorts } from '../../test/harness/ports.ts'
import { type Program, resourceUse, startProgram } from '../../test/harness/processes.ts'
import { asUser, giveTo, serverUser } from '../../test/harness/server-user.ts'
import { say, whole } from '../command-line.ts'

const SWITCHOVERS = whole('switchovers', process.argv[2] ?? '6000')
const ROWS = 6
/** Between two switchovers, each member announces so many other changes. */
const ANNOUNCEMENTS = 10
const NAMES = ['db1', 'db2', 'db3']
const STEP_MS = 30_000

const [poolerPort = 0, ...ports] = await freePorts(1 + 2 * NAMES.length)
const apiPort = (member: number): number => ports[member] ?? 0
const serverPort = (member: number): number => ports[NAMES.length + member] ?? 0
const members = Object.fromEntries(NAMES.map((name, i) => [name, `http://127.0.0.1:${apiPort(i)}`]))

const events = new EventEmitter()
let state = { seq: 0, timeline: 1, handover: null as Handover | null }
const primary = (): number => state.timeline % NAMES.length
const waiting = new Map<number, () => void>()

function pictureOf(member: number): RoutingState {
  const leads = member === primary()
  return {
    seq: String(state.seq),
    scope: 'soak',
    member: NAMES[member] ?? '',
    systemIdentifier: '1',
    epoch: 0,
    server: leads ? 'writable' : 'standby',
    timeline: leads ? state.timeline : null,
    reads: !leads,
    host: '127.0.0.1',
    port: serverPort(member),
    members,
    handover: leads ? state.handover : null,
  }
}

const servers = NAMES.map((_, member) =>
  createServer((request, response) => {
    const answer = (): void => void response.end(JSON.stringify(printRoutingState(pictureOf(member))))
    if (request.method === 'POST') {
      request.resume().on('end', () => events.emit('held'))
      return answer()
    }
    if (new URL(request.url ?? '', 'http://member').searchParams.get('since') !== String(state.seq)) return answer()
    waiting.set(member, answer)
    if (waiting.size === NAMES.length) events.emit('heard')
  }).listen(apiPort(member), '127.0.0.1'),
)

const next = (event: string): Promise<unknown> => once(events, event, { signal: AbortSignal.timeout(STEP_MS) })

/** Resolves when the router has heard the change from every member. */
async function announce(change: Partial<typeof state>): Promise<void> {
  state = { ...state, ...change, seq: state.seq + 1 }
  const answers = [...waiting.values()]
  waiting.clear()
  for (const answer of answers) answer()
  await next('heard')
}

async function soon(what: string, isDone: () => boolean): Promise<void> {
  const end = performance.now() + STEP_MS
  while (!isDone()) {
    if (performance.now() > end) throw new Error(`${what}: not within ${STEP_MS} ms`)
    await delay(1)
  }
}

const [folder, user] = [mkdtempSync(join(tmpdir(), 'router-soak-')), serverUser()]
const [socket, include] = [join(folder, `.s.PGSQL.${poolerPort}`), join(folder, 'databases.ini')]
const led = (): Promise<void> =>
  soon('clients go to the primary', () => readFileSync(include, 'utf8').includes(`port=${serverPort(primary())}`))

function write(name: string, text: string): string {
  asUser(user, () => writeFileSync(join(folder, name), text, { mode: 0o600 }))
  return join(folder, name)
}

const programs: Program[] = []
async function start(name: string, ...argv: readonly string[]): Promise<Program> {
  const env = { MATRIARCH_NODE: join(folder, 'node') }
  const program = await startProgram(argv, { cwd: folder, user, env, logFile: join(folder, `${name}.log`) })
  programs.push(program)
  return program
}

try {
  giveTo(user, folder)
  // The servers' user may be unable to read the checkout and this Node.js.
  for (const part of ['bin', 'dist']) cpSync(part, join(folder, part), { recursive: true })
  cpSync(process.execPath, join(folder, 'node'))
  write('databases.ini', '[databases]\n')
  const settings = `unix_socket_dir = ${folder}\nlisten_port = ${poolerPort}\npidfile = ${folder}/pgbouncer.pid\npool_mode = transaction`
  await start('pgbouncer', 'pgbouncer', write('pgbouncer.ini', `%include ${include}\n[pgbouncer]\n${settings}\n`))
  await soon('PgBouncer listens', () => existsSync(socket))
  const route = { members: Object.values(members), pgbouncer: { sockets: [socket], include } }
  const routerFile = write('router.yml', JSON.stringify({ clusters: { soak: route } }))
  const { pid } = await start('router', join(folder, 'bin/matriarch'), 'router', routerFile)
  await led()

  say('| Switchovers | Announcements | Anonymous memory | CPU time |\n|---|---|---|---|')
  for (let done = 0; done <= SWITCHOVERS; done += 1) {
    if (done % Math.ceil(SWITCHOVERS / ROWS) === 0) {
      const { anonymousKb, cpuMs } = resourceUse(pid)
      const use = `${(anonymousKb / 1024).toFixed(1)} MB | ${(cpuMs / 1000).toFixed(1)} s`
      say(`| ${done} | ${state.seq * NAMES.length} | ${use} |`)
    }
    for (let i = 0; i < ANNOUNCEMENTS; i += 1) await announce({})
    await Promise.all([next('held'), announce({ handover: { id: `${done}`, because: 'switchover', limitMs: 5000 } })])
    await announce({ timeline: state.timeline + 1, handover: null })
    await led()
  }
} finally {
  for (const program of programs) program.signal('SIGKILL')
  for (const server of servers) server.close().closeAllConnections()
  await Promise.all(programs.map(({ ended }) => ended))
  rmSync(folder, { recursive: true })
}
