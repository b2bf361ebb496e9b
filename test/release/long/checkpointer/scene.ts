// A cluster whose checkpointers can be suspended. Each case measures two things: whether a commit waits for a standby, and whether a promotion or a
// commit waits for the checkpointer. The code works with either agent, because it uses only the REST API that Patroni and Matriarch share.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { Cluster } from '../../../harness/cluster.ts'
import { run } from '../../../harness/ctl.ts'
import type { ConfigDocument, Member } from '../../../harness/member.ts'
import { isStopped, signalAll } from '../../../harness/processes.ts'
import { Session } from '../../../harness/sql.ts'
import { sleep, until } from '../../../harness/wait.ts'
import { section } from '../../../runbooks/site.ts'
import { provide } from '../../settings/agents.ts'

export const STEP_MS = 90_000
/** The test deletes the keys of a lost host, so no case waits for `ttl`. */
const TIMING = { ttl: 40, loopWait: 1, retryTimeout: 10 }
/**
 * How long a commit must wait for the frozen standbys to count as protected. An agent that releases waiting commits by itself does so sooner. The
 * time cannot be much longer, because an agent then drops the silent standby, which also ends the wait.
 */
const UNCONFIRMED_MS = 1500
const INSERT = 'INSERT INTO orders DEFAULT VALUES'
const INITDB = [{ encoding: 'UTF8' }, { locale: 'C' }, { 'wal-segsize': '1' }, 'data-checksums', 'no-sync']

export type Mode = 'on' | 'quorum' | 'strict'

export interface Result {
  /**
   * How many servers have an acknowledged commit. `one copy, promised two` means only the primary, although the `sync` key names a standby, which a
   * failover would promote without the commit.
   */
  readonly safety: 'two copies' | 'one copy' | 'one copy, promised two' | 'no standby' | 'no commit'
  readonly waiting: 'none' | 'promotion waits' | 'commits wait'
}

export interface Roles {
  readonly primary: Member
  /** The standby that the `sync` key names. */
  readonly successor: Member
  readonly standbys: readonly Member[]
}

export interface Watch {
  /** A promotion or commit that takes longer than this counts as waiting for the checkpointer. */
  readonly patienceMs: number
  /** A case calls this at the moment when `status` should warn a DBA of a problem with a checkpointer, if there is one. */
  readonly lookAtStatus: () => Promise<void>
}

export class Scene {
  readonly cluster: Cluster
  readonly #agent: string
  readonly #providers = new Map<string, (member: Member) => void>()
  #held: number[] = []

  private constructor(cluster: Cluster, agent: string) {
    this.cluster = cluster
    this.#agent = agent
  }

  static async create(agent: string, size: number): Promise<Scene> {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'checkpointer',
      purpose: 'checkpointer',
      members: ['n1', 'n2', 'n3'].slice(0, size),
      timing: TIMING,
      dcs: { synchronous_mode: true },
      parameters: { wal_retrieve_retry_interval: '200ms', checkpoint_timeout: '1h' },
    })
    return new Scene(cluster, agent)
  }

  async bootstrap(): Promise<void> {
    for (const member of this.cluster.members) {
      section(member, 'bootstrap')['initdb'] = INITDB
      section(member, 'postgresql')['basebackup'] = [{ checkpoint: 'fast' }, 'no-sync']
      await this.#assign(member, this.#agent)
    }
    await this.cluster.bootstrap(STEP_MS)
    await (await this.cluster.writable(STEP_MS)).sql('CREATE TABLE orders ()', [], STEP_MS)
  }

  /** Undoes what the last case has left, and waits until the cluster has been healthy for some cycles. */
  async settle(mode: Mode): Promise<Roles> {
    const { cluster } = this
    for (const member of cluster.members) if (!member.isRunning && member.postmasterPid()) await member.start()
    const leader = await cluster.writable(STEP_MS)
    const modes = { synchronous_mode: mode === 'quorum' ? mode : true, synchronous_mode_strict: mode === 'strict' }
    await this.#patch(leader, { ...modes, pause: null })
    await cluster.revive()
    return this.roles()
  }

  async roles(): Promise<Roles> {
    const { cluster } = this
    await cluster.healthy(STEP_MS)
    await this.cycles()
    return until('the sync key names a synchronous standby', STEP_MS, async () => {
      const primary = await cluster.healthy(STEP_MS)
      const [name = ''] = await this.#promised()
      const standbys = cluster.members.filter((member) => member !== primary)
      return (await synchronous(primary)).includes(name) && { primary, successor: cluster.member(name), standbys }
    })
  }

  /** Waits until each running agent has seen the present state, acted on it and seen the effect. */
  async cycles(): Promise<void> {
    const pass = async (member: Member): Promise<void> => {
      const seen = new Set<number>()
      await until(`${member.name} runs three cycles`, STEP_MS, async () => {
        await sleep(200)
        const at = ((await member.report()) as { dcs_last_seen?: number } | null)?.dcs_last_seen
        return at !== undefined && seen.add(at).size > 3
      })
    }
    await Promise.all(this.cluster.members.filter(({ isRunning }) => isRunning).map(pass))
  }

  /**
   * Suspends the checkpointers of these members while they are idle and hold no lock. Like a checkpointer that is busy syncing files, they then
   * process no configuration reload.
   */
  async hold(...members: readonly Member[]): Promise<void> {
    const idle = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'CheckpointerMain'"
    for (const member of members)
      await until(`the checkpointer of ${member.name} is held`, STEP_MS, async () => {
        const pid = Number((await member.sql(idle))[0]?.['pid'])
        if (!pid) return false
        this.#held.push(pid)
        await freeze(pid)
        if ((await member.sql(idle)).length > 0) return true
        signalAll([pid], 'SIGCONT')
        return false
      })
  }

  release(): void {
    signalAll(this.#held, 'SIGCONT')
    this.#held = []
  }

  async commitAnywhere(): Promise<void> {
    const running = this.cluster.members.filter((member) => member.postmasterPid() !== null)
    await until('a member commits', STEP_MS, () => Promise.any(running.map((member) => member.sql(INSERT))))
  }

  /** Kills these hosts, and deletes their keys as the end of their leases would. */
  async lose(primary: Member, ...others: readonly Member[]): Promise<void> {
    const lost = [primary, ...others]
    await Promise.all(lost.map((member) => member.killHost()))
    for (const key of [...lost.map(({ name }) => `members/${name}`), 'leader'])
      await this.cluster.store.delete(this.cluster.key(key))
  }

  /**
   * Requests a switchover without awaiting the answer, which comes only after the promotion. The promotion may be waiting for a suspended
   * checkpointer.
   */
  switchOver({ primary, successor }: Roles): void {
    void primary.rest('POST', '/switchover', { leader: primary.name, candidate: successor.name }, STEP_MS)
  }

  async pause(primary: Member): Promise<void> {
    await this.#patch(primary, { pause: true })
    await this.cycles()
  }

  async killAgent(member: Member): Promise<void> {
    member.signalAgent('SIGKILL')
    await member.agentEnd()
  }

  async pgCtl(member: Member, ...words: readonly string[]): Promise<void> {
    const args = ['-D', member.dataDir, '-l', member.logFile.replace('agent', 'by-hand'), ...words]
    const { code, stderr } = await run(this.cluster, join(this.cluster.programs.postgresBin, 'pg_ctl'), args)
    assert.equal(code, 0, stderr)
  }

  /** Lets another agent, or `pg_ctl`, start these standbys. The cluster's own agent then takes over the running servers. */
  async startBy(starter: string, standbys: readonly Member[]): Promise<void> {
    if (starter !== 'pg_ctl') {
      for (const member of standbys) await this.#assign(member, starter)
      await Promise.all(standbys.map((member) => member.stop(STEP_MS).then(() => member.start())))
      await this.roles()
    }
    for (const member of standbys) {
      await this.killAgent(member)
      if (starter === 'pg_ctl') await this.pgCtl(member, 'restart')
      await this.#assign(member, this.#agent)
      await member.start()
    }
  }

  /** @returns the first of these to leave recovery; `null`: none does so in time */
  promoted(candidates: readonly Member[], limitMs: number): Promise<Member | null> {
    return until('a standby is promoted', limitMs, async () => {
      await sleep(100)
      for (const member of candidates)
        if ((await member.sql('SELECT WHERE NOT pg_is_in_recovery()')).length > 0) return member
      return null
    }).catch(() => null)
  }

  /** Measures safety and waiting on whichever of these members is, or becomes, the primary. */
  async measure(candidates: readonly Member[], { patienceMs }: Watch): Promise<Result> {
    const primary = await this.promoted(candidates, patienceMs)
    if (!primary) return { safety: 'no commit', waiting: 'promotion waits' }
    const session = await Session.open(primary.server, STEP_MS)
    try {
      const first = session.query(INSERT, [], 2 * STEP_MS)
      if (await isHeld(primary, first, patienceMs)) return { safety: 'no commit', waiting: 'commits wait' }
      const standbys = this.cluster.members.filter((member) => member !== primary && member.isRunning)
      const safety = standbys.length === 0 ? 'no standby' : await this.#copies(primary, session, standbys)
      assert.ok(this.#held.every(isStopped), 'a held checkpointer runs again or has ended')
      return { safety, waiting: 'none' }
    } finally {
      session.destroy()
    }
  }

  /**
   * Finds out whether a commit waits for a standby. It lets all standbys stream and the agent choose a synchronous one, then freezes their WAL
   * receivers and commits.
   */
  async #copies(primary: Member, session: Session, standbys: readonly Member[]): Promise<Result['safety']> {
    await this.cluster.healthy(STEP_MS)
    await this.cycles()
    const rows = await Promise.all(standbys.map((member) => member.sql('SELECT pid FROM pg_stat_wal_receiver')))
    const receivers = rows.flat().map((row) => Number(row['pid']))
    assert.equal(receivers.length, standbys.length)
    const promised = await this.#promised()
    let commit: Promise<unknown>
    try {
      await Promise.all(receivers.map(freeze))
      commit = session.query(INSERT, [], STEP_MS)
      if (!(await isHeld(primary, commit, UNCONFIRMED_MS)))
        return promised.length > 0 ? 'one copy, promised two' : 'one copy'
    } finally {
      signalAll(receivers, 'SIGCONT')
    }
    await commit
    return 'two copies'
  }

  async #promised(): Promise<readonly string[]> {
    const text = await this.cluster.store.get(this.cluster.key('sync'))
    return (JSON.parse(text ?? '{}') as { sync_standby?: string | null }).sync_standby?.split(',').filter(Boolean) ?? []
  }

  async #patch(member: Member, change: ConfigDocument): Promise<void> {
    await until('the configuration is changed', STEP_MS, async () => {
      return (await member.rest('PATCH', '/config', change, STEP_MS))?.status === 200
    })
  }

  async #assign(member: Member, agent: string): Promise<void> {
    const assign = this.#providers.get(agent) ?? (await provide(agent, this.cluster))
    this.#providers.set(agent, assign)
    assign(member)
  }
}

async function freeze(pid: number): Promise<void> {
  signalAll([pid], 'SIGSTOP')
  await until(`process ${pid} is stopped`, STEP_MS, () => isStopped(pid))
}

async function synchronous(primary: Member): Promise<readonly unknown[]> {
  const rows = await primary.sql("SELECT * FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')")
  return rows.map((row) => row['application_name'])
}

/** Whether the commit is seen to wait for a standby, and is still not acknowledged `forMs` later. A slow commit does not count. */
async function isHeld(primary: Member, commit: Promise<unknown>, forMs: number): Promise<boolean> {
  let hasEnded = false
  const acknowledged = commit.then(() => false).finally(() => (hasEnded = true))
  acknowledged.catch(() => null)
  const waiting = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query = $1"
  await until('the commit ends or waits', STEP_MS, async () => {
    return hasEnded || (await primary.sql(waiting, [INSERT])).length > 0
  })
  return Promise.race([acknowledged, sleep(forMs, true, { ref: false })])
}
