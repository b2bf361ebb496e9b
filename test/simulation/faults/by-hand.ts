/**
 * A DBA pauses a healthy cluster and works with PostgreSQL's own tools. The DBA makes no mistake, so no guarantee for the data is suspended.
 *
 * Invariant "hands off": a restore replays the whole archive, a stopped server stays stopped in the pause, and the server that the DBA
 * has opened gets the lock and goes on as the primary, without a restart.
 */
import { isNofailover, isNosync } from '../../../src/cluster/keys/tags.ts'
import { mustRecover, writesBoundMs } from '../checks/recovery.ts'
import { copiedDataFiles } from '../pg/data.ts'
import type { Postmaster } from '../pg/postmaster.ts'
import { includes } from '../pg/wal.ts'
import type { Host } from '../world/host.ts'
import type { World } from '../world/world.ts'
import { holderOf, primaryOf, type Scene } from './fault.ts'
import { standbysOf } from './hosts.ts'
import { writePause } from './operator.ts'
import { killAgent, release } from './processes.ts'

/** This is longer than two cycles at any `loop_wait` of the swarm. */
const TWO_CYCLES_MS = 25_000

/** The DBA restores a base backup on the primary's host, with `recovery.signal` and a `restore_command` in postgresql.auto.conf. */
export async function restoreByHand(scene: Scene): Promise<void> {
  const { world, rng } = scene
  const host = await pauseCluster(world)
  const files = host?.server.files
  if (!host || !files) return
  const { server } = host
  const { synchronousStandbyNames } = files
  const backup = { ...copiedDataFiles(files, files.position), standbySignal: false, synchronousStandbyNames }
  world.writer.write(server, rng.int(1e4, 1e7))
  await world.run(rng.between(1000, 5000))
  // If the pause ends before the restore does, any other agent could win the election. So a DBA who resumes early stops all of them first.
  const resumesEarly = rng.chance(0.3)
  const stopped = standbysOf(scene, host).filter(() => resumesEarly || rng.chance(0.6))
  for (const one of [host, ...stopped]) await stopByHand(world, one)
  if (resumesEarly) for (const one of stopped) killAgent(world, one, true)
  await world.run(rng.exponential(5000))
  expectStopped(world, [host, ...stopped])

  const seconds = rng.int(20, 60)
  const archiveEnd = files.position.lsn
  const bytesPerSecond = Math.ceil((archiveEnd - backup.position.lsn) / seconds)
  world.trace.add(host.name, `!!! the DBA restores a backup, which takes ${seconds} s`)
  server.files = { ...backup, restore: { archiveEnd, bytesPerSecond, hasCommand: true } }
  server.launch()
  const { postmaster } = server
  const meanwhile = (act: () => void): void => void world.scheduler.after(rng.between(0, seconds * 1000), act)
  if (rng.chance(0.3)) meanwhile(() => killAgent(world, host, false))
  if (rng.chance(0.7)) meanwhile(() => requestReload(world, host))
  if (resumesEarly) meanwhile(() => resume(world))
  await world.run(seconds * 1000)
  await handBack(world, postmaster, stopped)
}

/** The DBA stops the primary, and runs `pg_ctl promote` on a standby that has all its WAL. */
export async function promoteByHand(scene: Scene): Promise<void> {
  const { world, rng } = scene
  const isBusy = ({ server }: Host): boolean => server.postmaster?.commits.isCheckpointerBusy === true
  const busyBeforePause = [...world.hosts.values()].filter(isBusy)
  const old = await pauseCluster(world)
  const files = old?.server.files
  if (!old || !files) return
  await stopByHand(world, old)
  await world.run(rng.exponential(5000))
  const candidates = standbysOf(scene, old).filter(
    ({ tags, server }) =>
      !isNofailover(tags) && !isNosync(tags) && server.files && includes(server.files.position, files.position),
  )
  if (candidates.length === 0) return resume(world)
  const host = rng.pick(candidates)
  world.trace.add(host.name, '!!! the DBA promotes it')
  const hadPlaceholder = world.options.dynamicConfig['synchronous_mode_strict'] || world.hosts.size > 2
  // Commits may then hang: only a restart could make this busy checkpointer drop the placeholder, and a paused agent restarts nothing.
  if (hadPlaceholder && busyBeforePause.includes(host) && isBusy(host))
    world.exemptions.allow('held commits', world.scheduler.now + writesBoundMs(world))
  if (rng.chance(0.3)) killAgent(world, host, false)
  host.server.postmaster?.promote()
  await handBack(world, host.server.postmaster, [old])
}

/** @returns the primary, once all agents know of the pause; `null` if there is none to work on */
async function pauseCluster(world: World): Promise<Host | null> {
  if (world.remote) return null
  world.trace.add('store', '!!! paused')
  writePause(world, true)
  await world.run(TWO_CYCLES_MS)
  const primary = primaryOf(world)
  if (!primary) resume(world)
  return primary
}

function resume(world: World): void {
  world.trace.add('store', '!!! resumed')
  writePause(world, false)
}

function requestReload(world: World, { name, agent }: Host): void {
  world.trace.add(name, '!!! reload requested')
  agent?.process.deliver(() => agent.postgres.reload())
}

async function stopByHand(world: World, { name, server: { postmaster } }: Host): Promise<void> {
  world.trace.add(name, '!!! the DBA stops PostgreSQL')
  postmaster?.stop('fast')
  await world.until(() => !postmaster || postmaster.phase === 'ended', 120_000)
}

function expectStopped(world: World, hosts: readonly Host[]): void {
  for (const { name, server } of hosts)
    if (server.postmaster) world.violations.report('hands off', `${name} runs, although the DBA has stopped it`)
}

async function handBack(world: World, opened: Postmaster | null, stopped: readonly Host[]): Promise<void> {
  const leads = (): boolean =>
    opened?.phase === 'ready' && !opened.inRecovery && holderOf(world)?.server === opened.server
  const fail = (text: string): void =>
    world.violations.report('hands off', `the DBA's server on ${opened?.server.host} ${text}`)
  if (!(await world.until(leads, writesBoundMs(world)))) return fail('does not become the leader')
  expectStopped(world, stopped)
  resume(world)
  for (const host of stopped) release(world, host)
  await mustRecover(world, null)
  await world.run(TWO_CYCLES_MS)
  if (!leads()) fail('has not stayed the primary')
}
