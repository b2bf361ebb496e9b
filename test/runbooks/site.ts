// What a DBA can do to a cluster of two members. A runbook works with Patroni and Matriarch alike: requests go to the REST API that both have, and
// everything else is done with PostgreSQL's own programs.
import assert from 'node:assert/strict'
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Cluster } from '../harness/cluster.ts'
import { run } from '../harness/ctl.ts'
import { logTail } from '../harness/log-tail.ts'
import { type ConfigDocument, type Member, REPLICATION } from '../harness/member.ts'
import { freePorts } from '../harness/ports.ts'
import { serversBelow, signalAll } from '../harness/processes.ts'
import { asUser, serverUser } from '../harness/server-user.ts'
import type { Store } from '../harness/store.ts'
import { assertWritableWith, type Database, eventually, recoveryEnds, rowsArrive, STEP_MS, sql } from './rows.ts'

export type Mode = 'asynchronous' | 'synchronous'

export interface Roles {
  readonly primary: Member
  readonly standby: Member
}

export interface Runbook {
  /** The test's title begins with this name, so that `--test-name-pattern` can select it. */
  readonly name: string
  readonly title: string
  /** The runbook needs no preparation and leaves the cluster intact, so all such runbooks share one cluster. */
  readonly sharesCluster?: true
  readonly layout?: 'debian'
  /** Changes the members' configuration before their first start. */
  readonly prepare?: (site: Site, roles: Roles) => void
  /** Begins with a healthy cluster and an empty table. */
  readonly steps: (site: Site, roles: Roles) => Promise<void>
}

/** Small WAL segments keep the archive and the copies cheap. */
export const INITDB = { encoding: 'UTF8', locale: 'C', 'wal-segsize': '1' } as const

const KEYS = ['leader', 'initialize', 'config', 'status', 'history', 'sync', 'failover', 'failsafe']
const LOG_LINES = 30

/** A section of a member's configuration file, which may be changed before the agent starts. */
export function section(member: Member, ...path: readonly string[]): ConfigDocument {
  return path.reduce((outer, name) => (outer[name] ??= {}) as ConfigDocument, member.config)
}

export function archiveWith(member: Member, push: string, get: string): void {
  Object.assign(section(member, 'postgresql', 'parameters'), { archive_mode: 'on', archive_command: push })
  section(member, 'postgresql', 'recovery_conf')['restore_command'] = get
}

/** Adds to a file, or creates it, as the servers' user. */
export function append(file: string, text: string): void {
  asUser(serverUser(), () => appendFileSync(file, text))
}

/** Makes the next start an archive recovery with these settings. */
export function requestRecovery(dataDir: string, settings: Readonly<Record<string, string>>): void {
  const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'\n`)
  append(join(dataDir, 'postgresql.auto.conf'), lines.join(''))
  append(join(dataDir, 'recovery.signal'), '')
}

export class Site {
  readonly #cluster: Cluster
  readonly #mode: Mode

  constructor(cluster: Cluster, mode: Mode) {
    this.#cluster = cluster
    this.#mode = mode
  }

  get dcs(): Store {
    return this.#cluster.store
  }

  get postgresBin(): string {
    return this.#cluster.programs.postgresBin
  }

  get restoreCommand(): string {
    return `cp ${this.path('archive')}/%f %p 2>/dev/null`
  }

  path(name: string): string {
    return join(this.#cluster.folder, name)
  }

  /** Runs a program as the servers' user. It has to succeed. */
  async run([program = '', ...args]: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<void> {
    const { code, stdout, stderr } = await run(this.#cluster, program, args, { env, limitMs: 2 * STEP_MS })
    assert.equal(code, 0, `${program} ${args.join(' ')}: ${stdout}${stderr}`)
  }

  /** Runs one of PostgreSQL's programs. */
  pg([program = '', ...args]: readonly string[], password?: string): Promise<void> {
    return this.run([resolve(this.postgresBin, program), ...args], password ? { PGPASSWORD: password } : {})
  }

  pgCtl({ dataDir }: Database, ...words: readonly string[]): Promise<void> {
    return this.pg(['pg_ctl', '-D', dataDir, '-l', this.path('by-hand.log'), ...words])
  }

  initdb(dataDir: string, bin = this.postgresBin): Promise<void> {
    const options = Object.entries(INITDB).map(([name, value]) => `--${name}=${value}`)
    return this.run([join(bin, 'initdb'), '-D', dataDir, '-U', 'postgres', '--data-checksums', '--no-sync', ...options])
  }

  baseBackup(from: Member, into: string, ...options: readonly string[]): Promise<void> {
    const source = ['-h', '127.0.0.1', '-p', String(from.pgPort), '-U', REPLICATION.username]
    return this.pg(['pg_basebackup', ...source, '-D', into, '-c', 'fast', '-N', ...options], REPLICATION.password)
  }

  /** Renames the data directory of a stopped server. @returns its new path */
  async setAside({ dataDir }: Member): Promise<string> {
    await this.run(['mv', '-T', dataDir, `${dataDir}-before`])
    return `${dataDir}-before`
  }

  /** Starts a copy of a member's data on another port. It must not write to the cluster's archive. */
  async startCopy(of: Member, dataDir: string): Promise<Database> {
    const [port = 0] = await freePorts(1)
    const copy = { name: `the copy of ${of.name}`, dataDir, server: { ...of.server, port } }
    await this.pgCtl(copy, 'start', '-o', `-p ${port} -c archive_mode=off`)
    return copy
  }

  async request(member: Member, method: string, path: string, body: ConfigDocument = {}): Promise<void> {
    const answer = await member.rest(method, path, body, STEP_MS)
    assert.equal(answer?.status, 200, `${method} ${path} on ${member.name}: ${answer?.text}`)
  }

  async setPause(pause: boolean): Promise<void> {
    const [first] = this.#running()
    assert.ok(first)
    await this.request(first, 'PATCH', '/config', { pause })
    for (const { name } of this.#running())
      await eventually(`pause is ${pause} on ${name}`, async () => {
        return ((await this.#key(`members/${name}`))['pause'] ?? false) === pause
      })
  }

  /** @returns the roles afterwards */
  async switchover({ primary, standby }: Roles): Promise<Roles> {
    await this.request(primary, 'POST', '/switchover', { leader: primary.name, candidate: standby.name })
    const roles = await this.healthy()
    assert.equal(roles.primary.name, standby.name)
    return roles
  }

  async stopAgents(...inTurn: readonly Member[]): Promise<void> {
    for (const member of inTurn) assert.equal((await member.stop(STEP_MS))?.code, 0, `${member.name}'s agent stops`)
  }

  /** The member that the leader key names; `null`: the lock is free. */
  lockOwner(): Promise<string | null> {
    return this.dcs.get(this.#cluster.key('leader'))
  }

  deleteKey(name: string): Promise<void> {
    return this.dcs.delete(this.#cluster.key(name))
  }

  async removeFromDcs(): Promise<void> {
    for (const key of [...KEYS, ...this.#cluster.members.map(({ name }) => `members/${name}`)])
      await this.deleteKey(key)
  }

  /**
   * Waits for at least two whole cycles of the agent. It then has the same chance to interfere as between the commands of a DBA, who is slower than a
   * test.
   */
  async letAgentAct(member: Member): Promise<void> {
    const reads = new Set<number>()
    await eventually(`the agent of ${member.name} has read the DCS three more times`, async () => {
      const report = (await member.rest('GET', '/patroni'))?.json as { readonly dcs_last_seen?: number } | undefined
      return report?.dcs_last_seen !== undefined && reads.add(report.dcs_last_seen).size > 3
    })
  }

  async leads(member: Member): Promise<void> {
    await eventually(`${member.name} leads`, async () => (await this.#leader()) === member)
    await recoveryEnds(member)
  }

  /** Waits until one member leads and the other streams, synchronously if that is the mode. */
  healthy(): Promise<Roles> {
    const isSynchronous = this.#mode === 'synchronous'
    return eventually('the cluster is healthy', async () => {
      const primary = await this.#leader()
      const standby = this.#running().find((member) => member !== primary)
      assert.ok(primary && standby, 'the leader or the standby is missing')
      assert.equal((await this.#key(`members/${standby.name}`))['state'], 'running')
      if (isSynchronous) assert.equal((await this.#key('sync'))['sync_standby'], standby.name)
      const sender = 'SELECT state, sync_state FROM pg_stat_replication WHERE application_name = $1'
      const expected = { state: 'streaming', sync_state: isSynchronous ? 'sync' : 'async' }
      assert.deepEqual(await sql(primary, sender, [standby.name]), expected)
      assert.equal((await standby.rest('GET', '/replica'))?.status, 200)
      await recoveryEnds(primary)
      return { primary, standby }
    })
  }

  /** This member leads a healthy cluster with exactly the rows up to `last`, and the next commit reaches the standby. */
  async assertLeadsWith(member: Member, last: number): Promise<void> {
    const { primary, standby } = await this.healthy()
    assert.equal(primary.name, member.name, `${member.name} should lead`)
    await assertWritableWith(primary, last)
    await rowsArrive(standby, last + 1)
  }

  logs(): string {
    const byHand = existsSync(this.path('by-hand.log')) ? readFileSync(this.path('by-hand.log'), 'utf8') : ''
    return `${this.#cluster.logTails(LOG_LINES)}\n--- servers started by hand\n${logTail(byHand, LOG_LINES)}`
  }

  async destroy(): Promise<void> {
    await this.#cluster.kill()
    signalAll(serversBelow(this.#cluster.folder), 'SIGKILL')
    await this.#cluster.destroy()
  }

  async #leader(): Promise<Member | undefined> {
    const holder = await this.lockOwner()
    const member = this.#running().find(({ name }) => name === holder)
    return (await member?.rest('GET', '/primary'))?.status === 200 ? member : undefined
  }

  #running(): readonly Member[] {
    return this.#cluster.members.filter(({ isRunning }) => isRunning)
  }

  async #key(name: string): Promise<ConfigDocument> {
    return JSON.parse((await this.dcs.get(this.#cluster.key(name))) ?? '{}') as ConfigDocument
  }
}
