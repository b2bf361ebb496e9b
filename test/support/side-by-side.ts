import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { Cluster, type ClusterOptions } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { dualWriteMs, isLostTail, reigns } from '../harness/ledger.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { type Kind, Patroni } from '../harness/patroni.ts'
import { until } from '../harness/wait.ts'
import { assertNothingLost } from './looks.ts'
import { testStore } from './store.ts'
import { withLogs } from './story.ts'
import { backElsewhere, whileWriting, writesGoOn } from './writing.ts'

export const HEAL_MS = 100_000
/** The shortest timers that Patroni permits. */
export const SHORT_LEASE = { ttl: 20, loopWait: 2, retryTimeout: 3 }
/** The clients write throughout waits for a lease, so a higher rate would cost more CPU than the cluster does. */
const PACE = { everyMs: 30 }
const NAMES = ['n1', 'n2', 'n3']
const KINDS: Readonly<Record<string, Kind>> = { m: 'matriarch', p: 'patroni' }

export const BOTH_KINDS = ['matriarch', 'patroni'] as const

interface Options extends Partial<ClusterOptions> {
  /** The version of Patroni. */
  readonly version?: string
  /** Starts the members; default: the first one, then the others. */
  readonly begin?: (cluster: Cluster) => Promise<unknown>
}

/** A cluster in which each member is run by either Patroni or Matriarch. */
export class SideBySide {
  readonly cluster: Cluster
  readonly patroni: Patroni

  private constructor(cluster: Cluster, version: string | undefined) {
    this.cluster = cluster
    this.patroni = new Patroni(cluster, version)
  }

  /** @param kinds a letter for each member, `m` for Matriarch or `p` for Patroni, as in `mpm`. The first member becomes the primary */
  static async start(kinds: string, options: Options = {}): Promise<SideBySide> {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      store: testStore(),
      scope: 'side-by-side',
      members: NAMES.slice(0, kinds.length),
      timing: SHORT_LEASE,
      purpose: 'patroni',
      ...options,
    })
    try {
      const both = new SideBySide(cluster, options.version)
      both.#assign(kinds)
      for (const { config } of cluster.members) {
        const consul = config['consul'] as { readonly host: string } | undefined
        // Patroni accepts only one Consul address.
        if (consul) config['consul'] = { host: consul.host.split(',')[0] }
      }
      await (options.begin?.(cluster) ?? cluster.bootstrap(HEAL_MS))
      return both
    } catch (error) {
      const failure = withLogs(error, cluster)
      await cluster.destroy()
      throw failure
    }
  }

  #assign(kinds: string): void {
    for (const [i, member] of this.cluster.members.entries()) {
      this.patroni.assign(member, KINDS[kinds[i] ?? ''] ?? 'matriarch')
    }
  }

  /** Replaces agents until the members match `kinds`, which has `m` for Matriarch or `p` for Patroni for each member, the leader first. */
  async become(kinds: string): Promise<{ readonly leader: Member; readonly replicas: readonly Member[] }> {
    await this.cluster.revive()
    // If exactly one member has the agent that the leader should have, a switchover to it is quicker than replacing two agents.
    const fitting = this.cluster.members.filter((member) => this.patroni.kindOf(member) === KINDS[kinds[0] ?? ''])
    if (fitting[0] && fitting.length === 1) await this.switchTo(fitting[0])
    const leader = await this.cluster.healthy(HEAL_MS)
    const replicas = this.cluster.members.filter((member) => member !== leader)
    const wrong = [leader, ...replicas].flatMap((member, i) => {
      const kind = KINDS[kinds[i] ?? ''] ?? 'matriarch'
      return this.patroni.kindOf(member) === kind ? [] : [{ member, kind }]
    })
    if (wrong.length > 0) {
      await this.pause()
      await Promise.all(wrong.map(({ member, kind }) => this.exchange(member, kind)))
      await this.resume()
      assert.equal(await this.cluster.healthy(HEAL_MS), leader)
    }
    return { leader, replicas }
  }

  /** Replaces the agent of a member in maintenance mode, and asserts that its server keeps running. */
  async exchange(member: Member, kind: Kind): Promise<void> {
    const server = member.postmasterPid()
    const exit = await member.stop(HEAL_MS)
    assert.equal(exit?.code, 0, `the agent of ${member.name} ends in order`)
    this.patroni.assign(member, kind)
    await member.start()
    await until(`${member.name} is run by ${kind}`, HEAL_MS, async () => (await this.runningKind(member)) === kind)
    assert.equal(member.postmasterPid(), server, `PostgreSQL of ${member.name} goes on`)
  }

  /** Returns which kind of agent answers, or `null` if none does or its server is not running. */
  async runningKind(member: Member): Promise<Kind | null> {
    const report = await member.report()
    const version = report?.state === 'running' ? report.patroni?.version : undefined
    return version === undefined ? null : Number.parseInt(version, 10) < 5 ? 'patroni' : 'matriarch'
  }

  /** Turns on maintenance mode, and waits until every member has seen it. */
  async pause(): Promise<void> {
    await this.configure({ pause: true })
    await this.#allSay(true)
  }

  async resume(): Promise<void> {
    await this.order('matriarch', 'resume')
    await this.#allSay(undefined)
  }

  async #allSay(pause: true | undefined): Promise<void> {
    for (const { name } of this.cluster.members.filter(({ isRunning }) => isRunning))
      await until(
        `pause of ${name} is ${pause}`,
        HEAL_MS,
        async () => (await this.document(`members/${name}`))['pause'] === pause,
      )
  }

  /** Reads a JSON key of the DCS. A missing key gives an empty object. */
  async document(key: string): Promise<ConfigDocument> {
    return JSON.parse((await this.cluster.store.get(this.cluster.key(key))) ?? '{}') as ConfigDocument
  }

  /** Runs the command-line tool of that kind, which has to succeed. @returns what it printed */
  async order(tool: Kind, command: string, ...args: readonly string[]): Promise<string> {
    const words = [command, this.cluster.scope, ...args]
    const { code, stdout, stderr } = await (tool === 'patroni' ? this.patroni.ctl(words) : ctl(this.cluster, words))
    assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
    return stdout
  }

  /** Changes the dynamic configuration, and waits until every agent has read it: each keeps a copy in its data directory. */
  async configure(change: ConfigDocument): Promise<void> {
    const running = this.cluster.members.filter(({ isRunning }) => isRunning)
    const stored = await until('the configuration is changed', HEAL_MS, async () => {
      const answer = await running[0]?.rest('PATCH', '/config', change, HEAL_MS)
      return answer?.status === 200 && answer.json
    })
    for (const { name, dataDir } of running)
      await until(`${name} has read ${JSON.stringify(change)}`, HEAL_MS, () =>
        isDeepStrictEqual(JSON.parse(readFileSync(join(dataDir, 'patroni.dynamic.json'), 'utf8')), stored),
      )
  }

  /** Replaces the tags of a member, and waits until its key has them. */
  async tag(member: Member, tags: ConfigDocument): Promise<void> {
    member.config['tags'] = tags
    member.writeConfig()
    member.signalAgent('SIGHUP')
    await until(`${member.name} has the tags ${JSON.stringify(tags)}`, HEAL_MS, async () =>
      isDeepStrictEqual((await this.document(`members/${member.name}`))['tags'] ?? {}, tags),
    )
  }

  /** Lets a member of this kind lead, by a switchover if need be. `other` is a replica of the other kind. */
  async ledBy(kind: Kind): Promise<Readonly<Record<'leader' | 'other' | 'third', Member>>> {
    const { cluster, patroni } = this
    await cluster.revive()
    const leader = [await cluster.healthy(HEAL_MS), ...cluster.members].find((one) => patroni.kindOf(one) === kind)
    const other = cluster.members.find((one) => patroni.kindOf(one) !== kind)
    const third = cluster.members.find((one) => one !== leader && one !== other)
    assert.ok(leader && other && third)
    await this.switchTo(leader)
    return { leader, other, third }
  }

  async switchTo(member: Member): Promise<void> {
    const from = await this.cluster.healthy(HEAL_MS)
    if (from === member) return
    // A candidate that has just come back is refused until it has caught up.
    await until(`a switchover to ${member.name} is accepted`, HEAL_MS, async () => {
      const answer = await from.rest('POST', '/switchover', { leader: from.name, candidate: member.name }, HEAL_MS)
      assert.notEqual(answer?.status, 412, answer?.text)
      return true
    })
    await until(`${member.name} leads`, HEAL_MS, async () => (await this.cluster.healthy(HEAL_MS)) === member)
  }

  async lockEnds(): Promise<void> {
    const { cluster } = this
    await until('the lease ends', HEAL_MS, async () => (await cluster.store.get(cluster.key('leader'))) === null)
  }

  /** Clients write during and after `work`. Asserts that no row is lost, and that only this member takes writes. */
  async keepsLead(leader: Member, work: () => Promise<unknown>): Promise<void> {
    const { writer, gap } = await whileWriting(this.cluster, work, (writing) => writesGoOn(writing, HEAL_MS), PACE)
    assert.deepEqual(reigns(writer.acknowledged, 0), [leader.name])
    assertNothingLost(await writer.account())
    process.stdout.write(`    ${this.patroni.kindOf(leader)} stays: gap ${(gap.ms / 1000).toFixed(2)} s\n`)
  }

  /**
   * Runs `happens` while clients write, and asserts that another member takes over and that the old leader becomes its replica.
   * @param windowMs rows that are younger than this at the event may be lost
   * @returns the new leader
   */
  async losesLead(leader: Member, happens: () => Promise<unknown>, windowMs = 0): Promise<Member> {
    const { cluster, patroni } = this
    const { writer, since, gap } = await whileWriting(cluster, happens, backElsewhere(leader.name, HEAL_MS), PACE)
    const next = await cluster.writable(HEAL_MS)
    await cluster.revive()
    await cluster.healthy(HEAL_MS)
    const account = await writer.account()
    const twoMs = dualWriteMs(writer.acknowledged, leader.name, next.name, since)
    const figures = `gap ${(gap.ms / 1000).toFixed(2)} s, two writers ${(twoMs / 1000).toFixed(3)} s, ${account.lost.length} rows lost`
    process.stdout.write(`    ${patroni.kindOf(leader)} -> ${patroni.kindOf(next)}: ${figures}\n`)
    assert.deepEqual(reigns(writer.acknowledged, 0), [leader.name, next.name])
    if (windowMs === 0) assertNothingLost(account)
    else assert.ok(isLostTail(account, writer.acknowledged, { node: leader.name, at: since, windowMs }))
    return next
  }
}
