import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Machine } from '../../test/chaos/machine.ts'
import { stateDirOf } from '../../test/chaos/quick-start.ts'
import type { Cluster } from '../../test/harness/cluster.ts'
import type { Member } from '../../test/harness/member.ts'
import { CURRENT_PATRONI } from '../../test/harness/patroni.ts'
import { signalAll } from '../../test/harness/processes.ts'
import { asUser, serverUser } from '../../test/harness/server-user.ts'
import { Bench, HEAL_MS, setParameters, slowly } from '../bench.ts'
import { type Conditions, USUAL } from '../conditions.ts'
import { plant, type Seed } from './data.ts'
import { ObjectStore, REPOSITORY } from './object-store.ts'
import { execute, flushDisk, type RunOptions } from './programs.ts'

export interface StagePlan {
  /** One of `AGENT_TITLES`. */
  readonly agent: string
  readonly members: number
  readonly conditions?: Partial<Conditions>
  readonly parameters?: Readonly<Record<string, unknown>>
  /** The members begin without the seed. */
  readonly isEmpty?: true
}

/** The defaults for WAL, which the failover benchmark lowers. Three servers share this machine's memory. */
const PARAMETERS = { wal_keep_size: '128MB', min_wal_size: '80MB', max_wal_size: '1GB', shared_buffers: '1GB' }

/** A running cluster with the seed's rows, which many tasks use in turn. */
export class Stage {
  readonly bench: Bench
  readonly cluster: Cluster
  readonly seed: Seed
  readonly #plan: StagePlan
  #store: ObjectStore | null = null
  #hasBackups = false

  private constructor(bench: Bench, seed: Seed, plan: StagePlan) {
    this.bench = bench
    this.cluster = bench.cluster
    this.seed = seed
    this.#plan = plan
  }

  static async create(plan: StagePlan, seed: Seed, machine: Machine): Promise<Stage> {
    const options = {
      agent: plan.agent,
      conditions: { ...USUAL, ...plan.conditions },
      members: plan.members,
      patroniVersion: CURRENT_PATRONI,
      withRouter: false,
      showsLogs: false,
      restMs: 0,
      everyMs: 10,
    }
    return new Stage(await Bench.create(options, { ...machine, disk: 'the data would not fit' }, 'L'), seed, plan)
  }

  async start(): Promise<void> {
    const { members } = this.cluster
    for (const member of members) setParameters(member, { ...PARAMETERS, ...this.#plan.parameters })
    if (this.bench.options.conditions.dcs === null) this.#mountStateDirs()
    if (!this.#plan.isEmpty) await plant(this.seed, members)
    await flushDisk()
    await this.bench.start()
  }

  /** `backups --setup` needs a directory that has the same path on all hosts, and is not shared. */
  #mountStateDirs(): void {
    const script = 'mount -n --bind "$1" "$2" && shift 2 && exec "$@"'
    mkdirSync(this.#stateDir)
    for (const member of this.cluster.members) {
      const own = stateDirOf(member.dataDir)
      asUser(serverUser(), () => mkdirSync(own, { recursive: true }))
      member.launcher = ['unshare', '--mount', '--propagation=private', 'sh', '-c', script, 'sh', own, this.#stateDir]
    }
  }

  get #stateDir(): string {
    return join(this.cluster.folder, 'state')
  }

  get store(): ObjectStore {
    if (!this.#store) throw new Error('this cluster has no backups')
    return this.#store
  }

  get traffic(): { readonly requests: number; readonly bytes: number } | null {
    return this.#store?.relay.traffic ?? null
  }

  /** All that the host has received so far, from members and from the store. */
  bytesTo({ name }: Member): number {
    return Number(readFileSync(`/sys/class/net/${this.bench.world.namespaceOf(name)}/statistics/tx_bytes`, 'utf8'))
  }

  standbysOf(primary: Member): readonly [Member, ...Member[]] {
    const [first, ...others] = this.cluster.members.filter((member) => member !== primary)
    if (!first) throw new Error('this cluster has no standby')
    return [first, ...others]
  }

  /** The options that run a program on the host of this member. */
  hostOf({ name, launcher, folder }: Member, env: RunOptions['env'] = {}): RunOptions {
    const namespace = this.bench.world.namespaceOf(name)
    return {
      namespace,
      launcher,
      cwd: folder,
      env: { MATRIARCH_NODE: this.cluster.programs.node, HOME: folder, ...env },
    }
  }

  /** Runs a command of `matriarchctl` on the host of this member. The cluster's name is added. */
  ctl(member: Member, words: readonly string[], { env, enough }: RunOptions = {}): Promise<string> {
    const argv = [this.cluster.programs.ctl, '-c', member.configFile, ...words, this.cluster.scope]
    return execute(argv, { ...this.hostOf(member, env), ...(enough && { enough }) })
  }

  /** Waits until the cluster has healed, and has no work left over. @returns the primary */
  async settle(): Promise<Member> {
    await this.bench.ready()
    const primary = await this.bench.healthy()
    if (this.#plan.isEmpty) return primary
    if ((await primary.sql('SELECT FROM churn LIMIT 1')).length > 0) await primary.sql('TRUNCATE churn', [], HEAL_MS)
    await primary.sql('CHECKPOINT', [], HEAL_MS)
    await slowly('the standbys have caught up', async () => {
      const behind = 'SELECT FROM pg_stat_replication WHERE pg_current_wal_lsn() - replay_lsn > 1e5'
      return (await primary.sql(behind)).length === 0
    })
    for (const standby of this.standbysOf(primary)) await standby.sql('CHECKPOINT', [], HEAL_MS)
    if (this.#hasBackups) await this.archived(primary)
    if (this.#hasBackups && this.#plan.agent !== 'patroni') await this.backupsOf(primary)
    await flushDisk()
    return primary
  }

  /** Waits until no finished segment waits for the archive. */
  async archived(primary: Member): Promise<void> {
    await slowly('the WAL is archived', async () => (await waitingWal(primary)).length === 0)
  }

  /** Waits until the leader has a backup, and is not making one. */
  backupsOf(leader: Member): Promise<readonly ListedBackup[]> {
    return slowly('the leader has a backup, and makes none', async () => {
      const report = (await leader.rest('GET', '/backups'))?.json as BackupReport
      return report.running === null && report.backups.length > 0 && report.backups
    })
  }

  /** Does nothing if the cluster has backups already. */
  async setUpBackups(): Promise<void> {
    if (this.#hasBackups) return
    const primary = await this.settle()
    this.#store ??= await ObjectStore.start(this.cluster.folder, this.bench.world.network.address)
    await (this.#plan.agent === 'patroni' ? this.#archiveByHand(primary) : this.#setUpByCommand(primary))
    this.#hasBackups = true
  }

  /** The restore test is left out. It would take longer than any task. */
  async #setUpByCommand(primary: Member): Promise<void> {
    const { words, env } = this.store.setup
    await this.ctl(primary, ['backups', ...words, '--config-dir', this.#stateDir, '--force'], {
      env,
      enough: /archiving and the schedule/,
    })
    await this.ctl(primary, ['edit-config', '--force', '-s', 'backup.test_restore=null'])
    await this.ctl(primary, ['backups', ...words, '--force'], { env, enough: /Waiting for a full backup/ })
  }

  async #archiveByHand(primary: Member): Promise<void> {
    const { scope, members } = this.cluster
    await execute([...this.store.pgBackRest(primary, scope, REPOSITORY), 'stanza-create'], this.hostOf(primary))
    for (const member of members) {
      const tool = this.store.pgBackRest(member, scope, REPOSITORY).join(' ')
      setParameters(member, { archive_mode: 'on', archive_command: `${tool} archive-push %p`, archive_timeout: '60s' })
      Object.assign(member.config['postgresql'] as object, {
        recovery_conf: { restore_command: `${tool} archive-get %f %p` },
      })
      member.writeConfig()
      member.signalAgent('SIGHUP')
    }
    for (const member of members)
      await slowly(`${member.name} archives`, async () => {
        const [mode] = await member.sql("SELECT setting, pending_restart FROM pg_settings WHERE name = 'archive_mode'")
        if (mode?.['pending_restart']) await member.rest('POST', '/restart', {}, HEAL_MS)
        return mode?.['setting'] === 'on'
      })
  }

  async close(): Promise<void> {
    await this.#store?.close()
    await this.bench.close()
  }
}

export interface ListedBackup {
  readonly label: string
  readonly size: number
  readonly has_errors: boolean
}

interface BackupReport {
  readonly running: object | null
  readonly backups: readonly ListedBackup[]
}

/** The names of the files that wait for the archive, oldest first. */
export async function waitingWal(primary: Member): Promise<readonly string[]> {
  const rows = await primary.sql(
    "SELECT left(name, -6) AS name FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' ORDER BY 1",
  )
  return rows.map(({ name }) => String(name))
}

/** Suspends a process of the server. @returns a function that resumes it */
export async function suspend(member: Member, backendType: 'archiver' | 'startup'): Promise<() => void> {
  const [found] = await member.sql('SELECT pid FROM pg_stat_activity WHERE backend_type = $1', [backendType])
  if (!found) throw new Error(`${member.name} has no ${backendType} process`)
  const pids = [Number(found['pid'])]
  signalAll(pids, 'SIGSTOP')
  return () => signalAll(pids, 'SIGCONT')
}
