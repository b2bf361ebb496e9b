import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isObject, type JsonObject, parseJson } from '../../src/cluster/text/json.ts'
import { parseWindow, type RecoveryWindow } from '../../src/cluster/wal/recovery-window.ts'
import { recoveryTime } from '../../src/pg-tools/recovery-settings.ts'
import { Cluster } from '../harness/cluster.ts'
import { type CtlResult, run } from '../harness/ctl.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { freePorts } from '../harness/ports.ts'
import { giveTo, serverUser } from '../harness/server-user.ts'
import { Session } from '../harness/sql.ts'
import { until } from '../harness/wait.ts'
import { Authority } from './certificates.ts'
import { backupFile } from './pgbackrest.ts'
import { BUCKET, S3_KEYS, S3Server } from './s3.ts'
import { testStore } from './store.ts'
import { withLogs } from './story.ts'

export const LIMIT_MS = 300_000
export const SCOPE = 'site'

export interface SiteOptions {
  readonly members: readonly string[]
  /** `tmpfs` needs root. */
  readonly storage: 'directory' | 'tmpfs' | 's3'
  /** Default: pgBackRest. */
  readonly tool?: 'wal-g'
  readonly segmentMegabytes: number
  readonly dcs?: ConfigDocument
  readonly parameters?: ConfigDocument
  readonly repository?: Readonly<Record<string, string>>
}

/** A cluster whose members share one repository, and whose archive_command can be made to fail. */
export class BackupSite {
  readonly cluster: Cluster
  /** The directory of the repository, unless it is in S3. */
  readonly repository: string
  #options: Readonly<Record<string, string | number>> = {}
  #s3: S3Server | null = null
  #end = async (): Promise<void> => {}

  private constructor(cluster: Cluster) {
    this.cluster = cluster
    this.repository = join(cluster.folder, 'repository')
  }

  /** Returns when the first backup is in the recovery window. */
  static async start(options: SiteOptions): Promise<BackupSite> {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      store: testStore(),
      scope: SCOPE,
      members: options.members,
      timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
      purpose: 'window',
      witnesses: options.members.length > 1 ? 2 : 0,
      parameters: options.parameters ?? {},
      dcs: { ...options.dcs, backup: { full: 'every 9999 weeks' } },
      placeOf: (_name, folder) => ({ env: { PGBACKREST_CONFIG: backupFile(folder) } }),
    })
    const site = new BackupSite(cluster)
    try {
      await site.#prepare(options)
      await cluster.bootstrap(LIMIT_MS)
      await site.windowWhen('there is a backup', ({ intervals }) => intervals.length > 0)
    } catch (error) {
      const told = withLogs(error, cluster)
      await site.destroy()
      throw told
    }
    return site
  }

  async #prepare({ storage, tool, segmentMegabytes, repository }: SiteOptions): Promise<void> {
    const { cluster } = this
    const place = storage === 's3' ? await this.#startS3() : this.#makeDirectory(storage === 'tmpfs')
    this.#options = { ...place, 'repo1-bundle': 'y', 'compress-type': 'lz4', 'log-level-file': 'off', ...repository }
    this.configure({})
    this.beforeArchiving(':')
    const walG = tool && this.#configureWalG(segmentMegabytes)
    for (const { config, folder } of cluster.members) {
      const push = walG
        ? `${walG} wal-push %p`
        : `pgbackrest --config=${backupFile(folder)} --stanza=${SCOPE} archive-push %p`
      const { parameters } = config['postgresql'] as { parameters: ConfigDocument }
      Object.assign(parameters, { archive_mode: 'on', archive_command: `sh ${cluster.folder}/archive.sh && ${push}` })
      const bootstrap = config['bootstrap'] as { initdb?: readonly unknown[]; dcs: { backup: ConfigDocument } }
      if (walG) Object.assign(bootstrap.dcs.backup, { tool, command: walG })
      bootstrap.initdb = [...(bootstrap.initdb ?? []), { 'wal-segsize': String(segmentMegabytes) }]
    }
    for (const member of cluster.members) member.writeConfig()
  }

  /** @returns the command that runs WAL-G */
  #configureWalG(segmentMegabytes: number): string {
    const file = join(this.cluster.folder, 'walg.json')
    const place = this.#s3
      ? {
          WALG_S3_PREFIX: `s3://${BUCKET}/orders`,
          AWS_ENDPOINT: `http://127.0.0.1:${this.#s3.httpPort}`,
          AWS_REGION: 'us-east-1',
          AWS_S3_FORCE_PATH_STYLE: 'true',
          AWS_ACCESS_KEY_ID: S3_KEYS.id,
          AWS_SECRET_ACCESS_KEY: S3_KEYS.secret,
        }
      : { WALG_FILE_PREFIX: this.repository }
    const settings = { ...place, WALG_PG_WAL_SIZE: String(segmentMegabytes), WALG_PREVENT_WAL_OVERWRITE: 'true' }
    writeFileSync(file, JSON.stringify(settings), { mode: 0o644 })
    return `env AWS_EC2_METADATA_DISABLED=true wal-g --config ${file}`
  }

  #makeDirectory(isMounted: boolean): Readonly<Record<string, string>> {
    mkdirSync(this.repository)
    if (isMounted) {
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=100m,mode=750', 'tmpfs', this.repository])
      this.#end = async () => void execFileSync('umount', ['--lazy', this.repository])
    }
    giveTo(serverUser(), this.repository)
    return { 'repo1-path': this.repository }
  }

  async #startS3(): Promise<Readonly<Record<string, string | number>>> {
    const authority = new Authority()
    const certificate = authority.signed('s3', { extensions: 'subjectAltName=DNS:localhost,IP:127.0.0.1' })
    const caFile = join(this.cluster.folder, 'ca.crt')
    copyFileSync(authority.own.certfile, caFile)
    const s3 = await S3Server.start(join(this.cluster.folder, 's3'), certificate)
    this.#s3 = s3
    this.#end = () => s3.end().then(() => authority.remove())
    return {
      'repo1-type': 's3',
      'repo1-path': '/orders',
      'repo1-s3-bucket': BUCKET,
      'repo1-s3-region': 'us-east-1',
      'repo1-s3-uri-style': 'path',
      'repo1-s3-key': S3_KEYS.id,
      'repo1-s3-key-secret': S3_KEYS.secret,
      'repo1-s3-endpoint': 'localhost',
      'repo1-storage-port': s3.httpsPort,
      'repo1-storage-ca-file': caFile,
    }
  }

  /** Writes each member's pgbackrest.conf, with these changes to the initial options. */
  configure(changes: Readonly<Record<string, string>>): void {
    for (const { folder, dataDir } of this.cluster.members) {
      const all = { ...this.#options, 'lock-path': `${folder}.lock`, ...changes }
      const lines = Object.entries(all).map(([name, value]) => `${name}=${value}\n`)
      writeFileSync(backupFile(folder), `[global]\n${lines.join('')}[${SCOPE}]\npg1-path=${dataDir}\n`)
      chmodSync(backupFile(folder), 0o644)
    }
  }

  /** From now on archive_command first runs this shell line, and fails if the line fails. */
  beforeArchiving(line: string): void {
    writeFileSync(join(this.cluster.folder, 'archive.sh'), line)
  }

  /** Runs matriarchctl as on the host of the first member. */
  ctl(...args: readonly string[]): Promise<CtlResult> {
    const [{ configFile, folder }] = this.cluster.members as [Member]
    const options = { env: { PGBACKREST_CONFIG: backupFile(folder) }, limitMs: 2 * LIMIT_MS }
    return run(this.cluster, this.cluster.programs.ctl, ['-c', configFile, ...args], options)
  }

  /** The leader's `GET /backups`. */
  async report(): Promise<JsonObject> {
    const answer = await (await this.cluster.leader())?.rest('GET', '/backups', undefined, 30_000)
    const document = parseJson(answer?.text ?? '')
    return isObject(document) ? document : {}
  }

  windowWhen(what: string, fits: (window: RecoveryWindow) => boolean): Promise<RecoveryWindow> {
    return until(what, LIMIT_MS, async () => {
      const window = parseWindow((await this.report())['recovery_window'])
      return window && fits(window) && window
    })
  }

  /** Makes a clone, queries it and removes it. `values` is the first column of the result, or `null` if no clone runs. */
  async clone(
    atMs: number | null,
    query: string,
    ...options: readonly string[]
  ): Promise<CtlResult & { readonly values: readonly unknown[] | null }> {
    const { cluster } = this
    const [{ server }] = cluster.members as [Member]
    const [port = 0] = await freePorts(1)
    const into = join(cluster.folder, 'copy')
    const at = atMs === null ? [] : ['--at', recoveryTime(atMs)]
    const made = await this.ctl('clone', ...at, ...options, '--into', into, '--port', String(port))
    if (!made.stdout.includes('psql -h')) return { ...made, values: null }
    try {
      const copy = await Session.open({ ...server, port }, LIMIT_MS)
      const rows = await copy.query(query, [], LIMIT_MS).finally(() => copy.destroy())
      return { ...made, values: rows.map((row) => Object.values(row)[0]) }
    } finally {
      const stop = ['-D', into, '-m', 'immediate', 'stop']
      assert.equal((await run(cluster, join(cluster.programs.postgresBin, 'pg_ctl'), stop)).code, 0)
      rmSync(into, { recursive: true })
    }
  }

  async destroy(): Promise<void> {
    await Promise.all(this.cluster.members.map((member) => member.destroy()))
    await this.#end()
    await this.cluster.destroy()
  }
}
