/**
 * Records the real state of the servers, against which the statements of `status` and `why` are checked. It asks PostgreSQL, the DCS and the kernel,
 * and never an agent.
 */
import { lsn, parseLsn } from '../../src/cluster/wal/lsn.ts'
import { timeline } from '../../src/cluster/wal/timeline.ts'
import { processesOn } from '../harness/host-processes.ts'
import type { Member } from '../harness/member.ts'
import { processTitle } from '../harness/processes.ts'
import { sleep } from '../harness/wait.ts'
import { type Truth, UNKNOWN_END } from '../simulation/checks/truth.ts'
import type { Branch, WalPosition } from '../simulation/pg/wal.ts'
import { acknowledgedWrites, type History, type Moment } from './history.ts'
import type { World } from './world.ts'

/** The interval between two polls of the cluster, and the time limit of each. */
export const LOOK_MS = 500

const SERVER = `
  SELECT recovers, EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') AS streams,
    CASE WHEN recovers THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) ELSE pg_current_wal_lsn() END - '0/0' AS lsn,
    timeline, pg_read_file('pg_wal/' || lpad(upper(to_hex(timeline)), 8, '0') || '.history', 0, 100000, true) AS history
  FROM pg_is_in_recovery() AS recovers, LATERAL (SELECT CASE
    WHEN recovers THEN greatest((SELECT received_tli FROM pg_stat_wal_receiver),
      (pg_control_recovery()).min_recovery_end_timeline, (pg_control_checkpoint()).timeline_id)
    ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END AS timeline) AS own`

interface Sight {
  readonly name: string
  /** `down`: it has no postmaster. */
  readonly server: 'primary' | 'streaming' | 'standby' | 'down' | 'unseen'
  readonly wal: WalPosition | undefined
  readonly agentPid: number | null
  readonly runs: boolean
  readonly wasStopped: boolean
}

export class Observer {
  readonly #world: World
  readonly #looks: Omit<Truth, 'acknowledged'>[] = []
  readonly #sights = new Map<string, Sight>()
  readonly #branches = new Map<number, Branch>()
  readonly #stop = new AbortController()
  readonly #running: Promise<void>

  constructor(world: World, now: () => Moment) {
    this.#world = world
    this.#running = this.#watch(now)
  }

  async stop(): Promise<void> {
    this.#stop.abort()
    await this.#running
  }

  /**
   * Returns the result of each poll, with the newest acknowledged commit if the last leader had acknowledged it. A commit of another member is left
   * out, because a failover may have discarded it.
   */
  truths(history: History): readonly Truth[] {
    const writes = acknowledgedWrites(history)
    let done = 0
    return this.#looks.map((look) => {
      while ((writes[done]?.at ?? look.at) < look.at) done += 1
      const newest = writes[done - 1]
      const branch = newest?.node === look.lastLeader ? this.#branches.get(newest.timeline) : undefined
      return { ...look, acknowledged: newest && branch ? [{ branch, lsn: lsn(newest.position) }] : [] }
    })
  }

  async #watch(now: () => Moment): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const [at, before] = [now(), this.#looks.at(-1)]
      const [read, sights] = await Promise.all([
        this.#holder(),
        Promise.all(this.#world.cluster.members.map((member) => this.#see(member))),
      ])
      const those = (holds: (sight: Sight) => boolean): readonly string[] =>
        sights.filter(holds).map(({ name }) => name)
      const holder = read === undefined ? (before?.holder ?? null) : read
      const primaries = those(({ server }) => server === 'primary')
      this.#looks.push({
        at,
        primaries,
        unseen: those(({ server }) => server === 'unseen'),
        holder,
        lastLeader: holder ?? before?.lastLeader ?? null,
        lastPrimary: primaries[0] ?? before?.lastPrimary ?? null,
        running: those(({ runs }) => runs),
        stopped: those(({ wasStopped }) => wasStopped),
        streaming: those(({ server }) => server === 'streaming'),
        isStoreUp: read !== undefined,
        isOverridden: false,
        cutOff: [],
        wal: new Map(sights.flatMap(({ name, wal }) => (wal ? [[name, wal]] : []))),
      })
      await sleep(Math.max(1, LOOK_MS - (now() - at)))
    }
  }

  /** @returns `undefined` if the DCS does not answer in time */
  #holder(): Promise<string | null | undefined> {
    const { cluster, stores } = this.#world
    const reads = (stores.length > 0 ? stores : [cluster.store]).map((store) => store.get(cluster.key('leader')))
    return Promise.race([Promise.any(reads).catch(() => undefined), sleep(LOOK_MS).then(() => undefined)])
  }

  async #see(member: Member): Promise<Sight> {
    const { name, agentPid } = member
    const before = this.#sights.get(name)
    const exit = agentPid === null ? await member.agentEnd().catch(() => null) : null
    // An agent that was replaced between two looks has not run throughout.
    const runs = agentPid !== null && (before?.agentPid ?? agentPid) === agentPid
    const sight = { name, agentPid, runs, wasStopped: exit?.code === 0, ...(await this.#server(member, before)) }
    this.#sights.set(name, sight)
    return sight
  }

  async #server(member: Member, before: Sight | undefined): Promise<Pick<Sight, 'server' | 'wal'>> {
    const asked = member.sql(SERVER, [], LOOK_MS).catch(() => [])
    const [row] = await Promise.race([asked, sleep(LOOK_MS).then(() => [])])
    // A standby may name a timeline before it has its history file.
    if (!row || (row['history'] === null && row['timeline'] !== 1)) {
      const wasSilent = before?.server === 'unseen' || before?.server === 'down'
      const wal = before?.wal && { branch: before.wal.branch, lsn: UNKNOWN_END }
      // The process list is searched instead of reading postmaster.pid, because that file is on a disk that may hang.
      const isUp = processesOn(this.#world.namespaceOf(member.name)).some((pid) =>
        processTitle(pid).startsWith('postgres: '),
      )
      return { server: wasSilent && !isUp ? 'down' : 'unseen', wal }
    }
    const told = this.#branch(Number(row['timeline']), typeof row['history'] === 'string' ? row['history'] : '')
    // A standby that stops streaming forgets which timeline it has received.
    const isOlder = row['recovers'] === true && before?.wal && before.wal.branch.timeline > told.timeline
    const wal = { branch: isOlder ? before.wal.branch : told, lsn: lsn(Number(row['lsn'])) }
    return { server: row['recovers'] === false ? 'primary' : row['streams'] === true ? 'streaming' : 'standby', wal }
  }

  /** @param history the timeline's history file, which has a line for each ancestor */
  #branch(number: number, history: string): Branch {
    const lines = history.split('\n').filter((line) => /^\d/.test(line))
    const [parent, switchpoint = '0/0'] = lines.at(-1)?.split('\t') ?? []
    const forkLsn = parseLsn(switchpoint) ?? lsn(0)
    const branch = this.#branches.get(number) ?? {
      systemIdentifier: '',
      timeline: timeline(number),
      owner: '',
      parent: parent === undefined ? null : this.#branch(Number(parent), lines.slice(0, -1).join('\n')),
      forkLsn,
      end: forkLsn,
      createdAt: 0,
    }
    this.#branches.set(number, branch)
    return branch
  }
}
