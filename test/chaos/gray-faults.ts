// Faults that leave a server running and sick. The chaos runs and the gray-failure benchmark share them.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { signalHost } from '../harness/host-processes.ts'
import type { Member } from '../harness/member.ts'
import { processTitle, processTree, signalAll, startProgram, worksIn } from '../harness/processes.ts'
import { asUser, serverUser } from '../harness/server-user.ts'
import { type ServerAddress, Session } from '../harness/sql.ts'
import { sleep, until } from '../harness/wait.ts'
import type { World } from './world.ts'

/** Ends a fault. */
export type End = () => Promise<void> | void

const LIMIT_MS = 10_000
const CRASH_EVERY_MS = 3000

/** Repeats a step until the returned function is called. That function throws what a step threw. */
export function repeat(pauseMs: number, step: () => Promise<unknown> | undefined): End {
  const stop = new AbortController()
  const running = (async (): Promise<void> => {
    while (!stop.signal.aborted) {
      await step()
      await sleep(pauseMs, undefined, { signal: stop.signal }).catch(() => {})
    }
  })()
  running.catch(() => {})
  return () => {
    stop.abort()
    return running
  }
}

export function endAll(...ends: readonly End[]): End {
  return async () => {
    for (const end of ends) await end()
  }
}

/** The disk stands still for `stallMs` and works for `workMs`, again and again. */
export function stutterDisk(world: World, member: Member, stallMs: number, workMs = 50): End {
  return repeat(workMs, async () => {
    const thaw = await world.diskOf(member).freeze()
    await sleep(stallMs)
    await thaw()
  })
}

/** The fault ends with a reboot, as on a real host. */
export async function readOnlyDisk(world: World, member: Member): Promise<End> {
  const disk = world.diskOf(member)
  await disk.turnReadOnly()
  return async () => {
    signalHost(world.namespaceOf(member.name), 'SIGKILL')
    await member.agentEnd()
    await until(`the disk of ${member.name} is mounted again`, LIMIT_MS, () => disk.remount().then(() => true))
    world.changeBootId(member)
    await member.start()
  }
}

/** Sends SIGSTOP to PostgreSQL, while the agent keeps running. */
export function freezePostgres(member: Member, which: 'postmaster' | 'all processes'): End {
  const postmaster = member.postmasterPid()
  if (postmaster === null) return () => {}
  signalAll([postmaster], 'SIGSTOP')
  const pids = which === 'postmaster' ? [postmaster] : processTree(postmaster)
  signalAll(pids, 'SIGSTOP')
  return () =>
    signalAll(
      pids.filter((pid) => worksIn(pid, member.dataDir)),
      'SIGCONT',
    )
}

/** Neither clients nor replicas reach the port of PostgreSQL. Its own agent does. */
export function blockPort(world: World, member: Member): Promise<End> {
  return world.network.drop([{ from: null, to: member.name, share: 1, port: member.pgPort }])
}

/** Kills a client's backend every 3 s, as the OOM killer would: each time the postmaster runs crash recovery. */
export function crashLoop(member: Member): End {
  return repeat(CRASH_EVERY_MS, () => {
    const postmaster = member.postmasterPid()
    const children = postmaster === null ? [] : processTree(postmaster).slice(1)
    signalAll(children.filter((pid) => / postgres [\d.]+\(\d+\) /.test(processTitle(pid))).slice(0, 1), 'SIGKILL')
  })
}

/** Takes every connection slot that this user may have, and each one that becomes free. */
export async function fillConnections(address: ServerAddress): Promise<End> {
  const held: Session[] = []
  const fill = async (): Promise<void> => {
    for (;;) {
      const session = await Session.open(address, LIMIT_MS).catch(() => null)
      if (session === null) return
      held.push(session)
    }
  }
  await fill()
  return endAll(repeat(500, fill), () => {
    for (const session of held) session.destroy()
  })
}

/** Fills all connection slots, including the superuser's reserved ones and those of the agent's sessions, so that the agent cannot connect. */
export async function lockAgentOut(member: Member): Promise<End> {
  const own = await Session.open(member.server, LIMIT_MS)
  const ends = [await fillConnections(member.server)]
  // The agent is suspended, because it would otherwise reconnect before the slots of its terminated sessions are filled.
  member.signalAgent('SIGSTOP')
  try {
    await own.query(
      `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND (client_addr IS NULL OR client_addr = inet_server_addr())`,
    )
    await sleep(300)
    ends.push(await fillConnections(member.server))
  } finally {
    member.signalAgent('SIGCONT')
  }
  return endAll(...ends, () => own.destroy())
}

/** A reader on the replica holds a lock that replay needs, for up to `max_standby_streaming_delay`. */
export async function blockReplay(primary: Member, replica: Member): Promise<End> {
  await primary.sql('CREATE TABLE IF NOT EXISTS contested ()')
  await until(`${replica.name} has the table`, LIMIT_MS, () => replica.sql('SELECT FROM contested'))
  const reader = await Session.open(replica.server, LIMIT_MS)
  try {
    await reader.query('BEGIN; SELECT FROM contested')
    await primary.sql('TRUNCATE contested')
  } catch (error) {
    reader.destroy()
    throw error
  }
  return () => reader.destroy()
}

/** A consumer of the logical slot `cdc` that stays connected and stops reading. Needs `wal_level: logical`. */
export async function stallLogicalConsumer(world: World, primary: Member): Promise<End> {
  const { host, port, user, password } = primary.server
  const program = join(world.cluster.programs.postgresBin, 'pg_recvlogical')
  const options = '--slot=cdc --create-slot --if-not-exists --start --no-loop --file=-'.split(' ')
  const consumer = await startProgram(
    [program, `--dbname=host=${host} port=${port} user=${user} dbname=postgres`, ...options],
    {
      logFile: join(primary.folder, 'consumer.log'),
      cwd: primary.folder,
      user: serverUser(),
      // The consumer runs on a host, so that it ends with the world. The password file keeps the secret out of the process list.
      namespace: world.namespaceOf('etcd1'),
      env: { PGPASSFILE: passwordFile(primary.folder, password) },
    },
  )
  const streams = "SELECT FROM pg_stat_replication WHERE application_name = 'pg_recvlogical' AND state = 'streaming'"
  try {
    await until('the logical consumer streams', 3 * LIMIT_MS, async () => (await primary.sql(streams)).length > 0)
  } catch (error) {
    consumer.signal('SIGKILL')
    throw error
  }
  consumer.signal('SIGSTOP')
  return () => consumer.signal('SIGKILL')
}

function passwordFile(directory: string, password: string): string {
  const file = join(directory, 'consumer.pgpass')
  asUser(serverUser(), () => writeFileSync(file, `*:*:*:*:${password}\n`, { mode: 0o600 }))
  return file
}
