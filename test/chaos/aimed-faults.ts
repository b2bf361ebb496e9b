// Power losses at moments that random timing almost never hits: in a rewind, a copy or a restartpoint.
import type { Member } from '../harness/member.ts'
import { processTitle, signalAll } from '../harness/processes.ts'
import { query } from '../harness/sql.ts'
import { sleep } from '../harness/wait.ts'
import type { End } from './gray-faults.ts'
import {
  boot,
  childPids,
  childrenOf,
  type DarkHost,
  emptyDisk,
  isSuspended,
  powerOff,
  type Stage,
} from './host-faults.ts'
import { delaySyncs, stopBeforeSync } from './syncs.ts'
import { CHANGE_COLD_TABLES, DIRTY_MANY_FILES } from './tables.ts'

/** The longest wait for a failover, or for pg_rewind or pg_basebackup to start. If another fault prevents that, the power is cut anyway. */
const AIM_LIMIT_MS = 60_000
const SQL_LIMIT_MS = 5000
/**
 * The power is cut just before the sync of a file whose path contains one of these texts. The tablespace is picked most often, because pg_rewind and
 * pg_basebackup sync it last, when the data directory already looks complete.
 */
const SYNCED_FILES = ['/base/', '/global/pg_control', '/pg_wal', '/tablespace/', '/tablespace/', '/tablespace/']

/** The primary loses power with changes that no standby has, and again while it is rewound. */
export async function losePowerInRewind(stage: Stage, primary: Member): Promise<End> {
  signalAll(childrenOf(primary, /walsender/), 'SIGSTOP')
  await attempt(stage, primary, CHANGE_COLD_TABLES)
  const hosts = await powerOff(stage.world, [primary])
  await successorOf(stage, primary)
  return losePowerIn(stage, primary, 'pg_rewind', () => boot(hosts))
}

/** A member loses power during the copy for a `reinit` or for an empty disk. */
export function losePowerInCopy(stage: Stage, member: Member, isPrimary: boolean): Promise<End> {
  const isReinit = stage.rng.chance(0.7) && !isPrimary
  return losePowerIn(stage, member, 'pg_basebackup', async () => {
    if (isReinit) {
      const answer = await member.rest('POST', '/reinitialize', { force: true }, AIM_LIMIT_MS)
      stage.say(`reinit of ${member.name}: ${answer?.text ?? 'no answer'}`)
      return
    }
    const hosts = await powerOff(stage.world, [member])
    await emptyDisk(stage, member)
    await boot(hosts)
  })
}

/**
 * The primary loses power while the standbys' checkpointers are syncing, and so cannot process a configuration reload. Then the WAL of its successor
 * reaches no standby, and the successor loses power too: it must have acknowledged nothing meanwhile.
 */
export async function failOverInRestartpoint(stage: Stage, primary: Member): Promise<End> {
  const standbys = stage.world.cluster.members.filter((member) => member !== primary)
  await attempt(stage, primary, DIRTY_MANY_FILES)
  await attempt(stage, primary, 'CHECKPOINT')
  await sleep(1000)
  const ends = standbys.map((standby) => delaySyncs(standby, stage.rng.between(50, 100)))
  // CHECKPOINT starts a restartpoint on each standby. The query times out after 2 s, and the slowed restartpoint goes on.
  await Promise.allSettled(standbys.map(({ server }) => query(server, 'CHECKPOINT', [], 2000)))
  const first = await powerOff(stage.world, [primary])
  const successor = await successorOf(stage, primary)
  const second = successor ? await cutOffThenPowerOff(stage, successor) : []
  for (const end of ends) end()
  return async () => {
    await boot(first)
    if (successor) await successorOf(stage, successor)
    await boot(second)
  }
}

async function cutOffThenPowerOff(stage: Stage, member: Member): Promise<readonly DarkHost[]> {
  const { world, clients, say } = stage
  const others = world.names.filter((name) => name !== member.name)
  const reconnect = await world.network.drop(others.map((to) => ({ from: member.name, to, share: 1 })))
  const cutAt = stage.now()
  await sleep(1000)
  const { length } = clients.rows.filter(
    ({ node, sentAt, at }) => node === member.name && sentAt > cutAt && at !== null,
  )
  const text = `${member.name} acknowledged ${length} commits that reached no standby, at ${(cutAt / 1000).toFixed(1)} s`
  if (length > 0 && world.isStrict) stage.violated({ rule: 'unreplicated', text })
  say(`${member.name} loses power with WAL that no standby has`)
  const hosts = await powerOff(world, [member])
  await reconnect()
  return hosts
}

/**
 * Makes `tool` run by calling `provoke`, and cuts the power at a random one of these moments: soon after the tool's start, before one of its syncs,
 * or when the server starts on the data that the tool has written.
 */
async function losePowerIn(stage: Stage, member: Member, tool: string, provoke: () => Promise<void>): Promise<End> {
  const { world, rng, say } = stage
  const aim = rng.pick(['start', 'end', ...SYNCED_FILES])
  // The agent may leave the syncs to `initdb --sync-only`.
  const programs = [tool, 'initdb']
  const disarm = SYNCED_FILES.includes(aim) ? stopBeforeSync(member, programs, aim) : () => {}
  const running = (names: readonly string[]): readonly number[] => {
    const title = new RegExp(`^\\S*(${names.join('|')}) (?!--version|--help)`)
    return descendants(member.agentPid).filter((pid) => title.test(processTitle(pid)))
  }
  const isInSync = (): boolean => running(programs).some(isSuspended)
  await provoke()
  const hasStarted = await happens(() => running(programs).length > 0)
  if (hasStarted && aim === 'end') await happens(() => member.postmasterPid() !== null)
  else if (hasStarted && aim !== 'start') await happens(isInSync)
  await sleep(rng.between(0, 300))
  const unlessInSync = running([tool]).length > 0 ? 'during' : 'after'
  const moment = isInSync() ? 'in the sync of' : unlessInSync
  const hosts = await powerOff(world, [member])
  disarm()
  say(`${member.name} lost power ${hasStarted ? moment : 'without'} ${tool} (aimed at ${aim})`)
  return () => boot(hosts)
}

function descendants(parent: number | null): readonly number[] {
  return childPids(parent).flatMap((pid) => [pid, ...descendants(pid)])
}

async function successorOf({ world, clients }: Stage, former: Member): Promise<Member | null> {
  await happens(() => clients.lastWriter !== former.name)
  return world.cluster.members.find((member) => member !== former && member.name === clients.lastWriter) ?? null
}

async function happens(condition: () => boolean): Promise<boolean> {
  const end = performance.now() + AIM_LIMIT_MS
  while (performance.now() < end) {
    if (condition()) return true
    await sleep(100)
  }
  return false
}

/** A failure is only logged, because the server may be under another fault. */
async function attempt({ say }: Stage, { name, server }: Member, sql: string): Promise<void> {
  await query({ ...server, settings: { synchronous_commit: 'local' } }, sql, [], SQL_LIMIT_MS).catch((error: unknown) =>
    say(`${name} could not prepare the fault: ${String(error)}`),
  )
}
