// Faults of whole hosts: power loss, a pause, and disks that come back empty or older.
import { readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { leaseFilePath } from '../../src/fence/lease-place.ts'
import { processesOn, signalHost } from '../harness/host-processes.ts'
import type { Member } from '../harness/member.ts'
import { isStopped, processTitle, signalAll, worksIn } from '../harness/processes.ts'
import { serverUser } from '../harness/server-user.ts'
import { command } from '../harness/shell.ts'
import { sleep, until } from '../harness/wait.ts'
import type { Rng } from '../simulation/engine/random.ts'
import type { Violation } from './checker.ts'
import type { Clients } from './clients.ts'
import type { End } from './gray-faults.ts'
import type { Destruction, Moment } from './history.ts'
import { stateDirOf } from './quick-start.ts'
import type { World } from './world.ts'

/** What a fault of hosts works with. */
export interface Stage {
  readonly world: World
  readonly rng: Rng
  readonly bootsAtOnce: boolean
  readonly now: () => Moment
  readonly clients: Pick<Clients, 'lastWriter' | 'rows'>
  readonly violated: (violation: Violation) => void
  readonly say: (text: string) => void
  /** The checker has to know of every disk that loses what it had flushed. */
  readonly destroyed: (destruction: Destruction) => void
  /** Records that a fault has begun to hold up the promotion of this member. @returns a function that ends it */
  readonly heldPromotion: (member: string) => () => void
}

const LIMIT_MS = 60_000
/** The longest wait between the boots of two hosts. */
const STAGGER_MS = 15_000
/** A late host boots after this delay, when the leader lock has expired. */
const LATE_MS = 45_000
/**
 * How long `slowReplay` waits for a standby to begin its replay. A server that has not begun by then has nothing to replay, or waits for other
 * members.
 */
const START_MS = 20_000
const SLOW_REPLAY_MS = 40_000

/**
 * The hosts lose power together and boot one by one.
 * @param lagging a standby that misses the last second of WAL, so that the members differ in what they hold
 */
export async function losePower(stage: Stage, members: readonly Member[], lagging: Member | null): Promise<End> {
  const { world, rng, say } = stage
  const receiver = lagging ? childrenOf(lagging, /walreceiver/) : []
  signalAll(receiver, 'SIGSTOP')
  if (lagging) say(`${lagging.name} receives no more WAL`)
  await sleep(rng.between(200, 1000))
  const hosts = await powerOff(world, members)
  // The suspended WAL receiver gets SIGTERM before it continues. Otherwise it would flush the WAL that is still in its socket.
  signalAll(receiver, 'SIGTERM')
  signalAll(receiver, 'SIGCONT')
  if (hosts.length === 1 || stage.bootsAtOnce || rng.chance(0.5)) return () => bootInTurn(stage, rng.shuffle(hosts))
  return async () => {
    const early = bootInTurn(stage, rng.shuffle(hosts.slice(1)))
    await Promise.all([early, sleep(LATE_MS).then(() => bootInTurn(stage, hosts.slice(0, 1)))])
  }
}

/**
 * The hosts of `members` lose power, and come back with empty disks and unchanged configuration. Those of `kept` lose power too, keep their data, and
 * boot last.
 */
export async function rebuild(stage: Stage, members: readonly Member[], kept: readonly Member[]): Promise<End> {
  const hosts = await powerOff(stage.world, [...members, ...kept])
  for (const member of members) await emptyDisk(stage, member)
  return () => bootInTurn(stage, hosts)
}

/** A snapshot of the running host is taken, and put back some seconds later: of the whole disk, or of PostgreSQL's files. */
export async function revertDisk(stage: Stage, member: Member): Promise<End> {
  const { world, rng } = stage
  const source = dirname(member.dataDir)
  const keepsState = rng.chance(0.5)
  const index = join(member.folder, 'snapshot.index')
  const archives = [0, 1, 2].map((level) => join(member.folder, `snapshot.${level}.tar`))
  // The snapshot is a series of incremental tar archives. The host is suspended only for the last one, which is too short to cause a failover. tar
  // exits with 1 if files changed while it read them.
  const save = (archive: string): Promise<string> =>
    asServerUser(
      'mkdir -p "$1"; tar -C "$1" --ignore-failed-read --exclude=lost+found -g "$2" -cf "$3" . || [ $? = 1 ]',
      [source, index, archive],
    )
  for (const archive of archives.slice(0, -1)) await save(archive)
  const backTo = stage.now()
  const stopped = stopHost(world, member)
  await save(archives.at(-1) ?? '').finally(() => signalAll(stopped, 'SIGCONT'))
  stage.say(`snapshot of ${member.name}${keepsState ? ', without its Raft state' : ''}`)
  await sleep(rng.between(1000, 6000))
  const hosts = await powerOff(world, [member])
  const state = [stateDirOf(member.dataDir), join(member.folder, 'state.kept')]
  if (keepsState) await asServerUser('mkdir -p "$1" && mv "$1" "$2"', state)
  await asServerUser('find "$1" -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf {} +', [source])
  for (const archive of archives)
    await asServerUser('tar -C "$1" --exclude=lost+found -g /dev/null -xpf "$2"', [source, archive])
  if (keepsState) await asServerUser('rm -rf "$1" && mv "$2" "$1"', state)
  await asServerUser('sync -f "$1"', [source])
  for (const file of [index, ...archives]) rmSync(file)
  stage.destroyed({ member: member.name, at: stage.now(), backTo })
  return () => bootInTurn(stage, hosts)
}

/**
 * Suspends all processes of a host, like a paused virtual machine. When the fault ends, PostgreSQL continues `headStartMs` before the lease guard and
 * the agent, as if their clock had stood still.
 */
export function pauseHost(world: World, member: Member, headStartMs: number): End {
  const stopped = stopHost(world, member)
  return async () => {
    const isPostgres = (pid: number): boolean => worksIn(pid, member.dataDir)
    const others = stopped.filter((pid) => !isPostgres(pid))
    if (headStartMs > 0) {
      signalAll(stopped.filter(isPostgres), 'SIGCONT')
      await sleep(headStartMs)
    }
    signalAll(headStartMs > 0 ? others : stopped, 'SIGCONT')
  }
}

/** @returns the processes that this call stopped. A process that the guard had suspended must stay suspended. */
function stopHost(world: World, member: Member): readonly number[] {
  const namespace = world.namespaceOf(member.name)
  const suspended = new Set(processesOn(namespace).filter(isSuspended))
  signalHost(namespace, 'SIGSTOP')
  return processesOn(namespace).filter((pid) => !suspended.has(pid))
}

export function isSuspended(pid: number): boolean {
  try {
    return isStopped(pid)
  } catch {
    // The process has ended.
    return false
  }
}

export interface DarkHost {
  readonly member: Member
  readonly plugIn: () => Promise<void>
}

/** Cuts the power: no connection is closed, and what was not flushed to the disk is lost. */
export async function powerOff(world: World, members: readonly Member[]): Promise<readonly DarkHost[]> {
  for (const { name } of members) signalHost(world.namespaceOf(name), 'SIGSTOP')
  return Promise.all(
    members.map(async (member) => {
      const plugIn = await world.network.unplug(member.name)
      const disk = world.diskOf(member)
      // A file system error turns ext4 read-only, so that it discards unflushed data instead of writing them back.
      await disk.turnReadOnly()
      signalHost(world.namespaceOf(member.name), 'SIGKILL')
      await member.agentEnd()
      await until(`${member.name} is off`, LIMIT_MS, () => processesOn(world.namespaceOf(member.name)).length === 0)
      await until(`the disk of ${member.name} is mounted again`, LIMIT_MS, () => disk.remount().then(() => true))
      world.changeBootId(member)
      const lease = leaseFilePath(member.dataDir, serverUser()?.uid)
      for (const file of [lease, `${lease}.peer`]) rmSync(file, { force: true })
      return { member, plugIn }
    }),
  )
}

export async function boot(hosts: readonly DarkHost[]): Promise<void> {
  for (const { member, plugIn } of hosts) {
    await plugIn()
    await member.start()
  }
}

async function bootInTurn(stage: Stage, hosts: readonly DarkHost[]): Promise<void> {
  const { rng, say, bootsAtOnce } = stage
  if (bootsAtOnce) return boot(hosts)
  const replays: Promise<void>[] = []
  for (const [i, host] of hosts.entries()) {
    const { member } = host
    if (i > 0 && rng.chance(0.7)) await sleep(rng.between(0, STAGGER_MS))
    await boot([host])
    const isSlow = rng.chance(0.6)
    say(`${member.name} boots${isSlow ? ' and replays slowly' : ''}`)
    if (isSlow) replays.push(slowReplay(stage, member, rng.between(SLOW_REPLAY_MS / 4, SLOW_REPLAY_MS)))
  }
  await Promise.all(replays)
}

/**
 * Suspends a starting standby's startup process for `holdMs` once the server accepts connections but has not replayed all its WAL, as if it had a
 * cold cache and gigabytes to go. Until then the process is allowed to run only in short steps, so that this moment is not missed.
 */
async function slowReplay(stage: Stage, member: Member, holdMs: number): Promise<void> {
  const end = performance.now() + START_MS
  while (performance.now() < end && childrenOf(member, /walreceiver|walwriter/).length === 0) {
    const startup = childrenOf(member, /startup recovering/)
    signalAll(startup, 'SIGSTOP')
    if (startup.length > 0) await sleep(50)
    const isHeld = startup.length > 0 && acceptsConnections(member)
    if (isHeld) await watchHold(stage, member, holdMs)
    signalAll(startup, 'SIGCONT')
    if (isHeld) return
    await sleep(5)
  }
}

/** A held replay is a fault of its own from the moment at which its member has the leader lock, because the promotion then waits for it. */
async function watchHold(stage: Stage, member: Member, holdMs: number): Promise<void> {
  const end = performance.now() + holdMs
  let ended: (() => void) | undefined
  while (performance.now() < end) {
    if (!ended && (await member.rest('GET', '/leader'))?.status === 200) ended = stage.heldPromotion(member.name)
    await sleep(250)
  }
  ended?.()
}

function acceptsConnections({ dataDir }: Member): boolean {
  try {
    return /^ready/m.test(readFileSync(join(dataDir, 'postmaster.pid'), 'utf8'))
  } catch {
    // The server has ended.
    return false
  }
}

export function childrenOf(member: Member, title: RegExp): readonly number[] {
  return childPids(member.postmasterPid()).filter((pid) => title.test(processTitle(pid)))
}

/** Lists the children of a process. That is cheap enough for polling, unlike a search of all processes. */
export function childPids(parent: number | null): readonly number[] {
  try {
    return readFileSync(`/proc/${parent}/task/${parent}/children`, 'utf8').split(' ').filter(Boolean).map(Number)
  } catch {
    // There is no such process.
    return []
  }
}

export async function emptyDisk(stage: Stage, member: Member): Promise<void> {
  await asServerUser('find "$1" -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf {} + && sync -f "$1"', [
    dirname(member.dataDir),
  ])
  stage.destroyed({ member: member.name, at: stage.now(), backTo: null })
  stage.say(`the disk of ${member.name} is empty`)
}

/** Runs a script as the servers' user. Root must not write in that user's folders, where a symlink could lead it elsewhere. */
export function asServerUser(script: string, words: readonly string[]): Promise<string> {
  const user = serverUser()
  const become = user ? ['setpriv', `--reuid=${user.uid}`, `--regid=${user.gid}`, '--clear-groups'] : []
  return command([...become, 'sh', '-c', `cd /; ${script}`, 'sh', ...words])
}
