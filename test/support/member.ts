import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { memberDataFrom } from '../../src/cluster/keys/member.ts'
import { version } from '../../src/cluster/keys/stored.ts'
import type { ClusterView } from '../../src/cluster/keys/view.ts'
import { MemberProblems } from '../../src/cluster/reports/member-problem.ts'
import { DEFAULT_TIMING } from '../../src/cluster/settings/settings.ts'
import type { JsonObject } from '../../src/cluster/text/json.ts'
import { DEFAULT_PARAMETERS, overlayParameters } from '../../src/config/enforced-parameters.ts'
import type { BootstrapConfig, Config, PostgresqlConfig } from '../../src/config/types.ts'
import type { Upstream } from '../../src/ports/upstream.ts'
import { failureText } from '../../src/postgres/connection/sql.ts'
import type { AgentHooks } from '../../src/postgres/context.ts'
import { createPostgres, type LocalPostgres } from '../../src/postgres/postgres.ts'
import { systemClock } from '../../src/system/clock.ts'
import { freePorts } from '../harness/ports.ts'
import { postgresBinDir } from './postgres.ts'
import { type Recorded, recordedLog } from './server.ts'

export interface MemberChanges {
  readonly parameters?: JsonObject
  readonly postgresql?: Partial<PostgresqlConfig>
  readonly bootstrap?: Partial<BootstrapConfig>
  readonly dynamic?: JsonObject
  readonly site?: string
  readonly divergedWal?: Partial<Config['divergedWal']>
  /** The DCS state that the member's agent is to have read last. */
  readonly view?: ClusterView
  /** The new member reuses the data directory and port of this earlier one, as a restarted agent would. */
  readonly at?: TestMember
  /** The folder with the builds of matriarch_commit_wait. Without it the member has none. */
  readonly extensionDir?: string
}

type Ports = LocalPostgres['ports']

/** A member's PostgreSQL on a data directory of its own; nothing exists in it yet. */
export interface TestMember extends Ports {
  readonly name: string
  readonly root: string
  readonly dataDir: string
  readonly port: number
  readonly log: Recorded
  readonly problems: MemberProblems
  readonly config: () => Config
  /** This member as the others see it in the DCS. */
  readonly upstream: Upstream
  change(changes: MemberChanges): void
  /** Takes over the data directory, as an agent does when it starts. */
  adopt(): Promise<void>
  /** Runs a query as the superuser, and returns the first value of the first row. */
  ask(sql: string): Promise<unknown>
  /** Ends the agent's part and leaves the server running. */
  close(): void
  remove(): Promise<void>
}

const never = new AbortController().signal

export async function newMember(name: string, changes: MemberChanges = {}): Promise<TestMember> {
  const root = changes.at?.root ?? (await mkdtemp('/tmp/mt-'))
  await mkdir(join(root, 'socket'), { recursive: true })
  const port = changes.at?.port ?? (await freePorts(1))[0] ?? 0
  const binDir = await postgresBinDir()
  const log = recordedLog()
  let config = configOf(name, root, port, binDir, changes)
  process.umask(0o022)
  const problems = new MemberProblems()
  let view = changes.view ?? null
  const hooks: AgentHooks = {
    serverChanged() {},
    promotionCheck: { applies: () => false, passes: async () => true },
    prepareReplicaMethods: async () => {},
    lastView: () => view,
  }
  const agent = () => (view ? hooks : undefined)
  const { extensionDir } = changes
  const local = createPostgres({ config: () => config, clock: systemClock, log, problems, agent, extensionDir })
  const { postgres, lifecycle, sql } = local.ports
  const data = memberDataFrom({ conn_url: `postgres://127.0.0.1:${port}/postgres`, state: 'running', role: 'primary' })
  return {
    ...local.ports,
    name,
    root,
    dataDir: join(root, 'data'),
    port,
    log,
    problems,
    config: () => config,
    upstream: { kind: 'member', member: { name, version: version('1'), session: null, data } },
    change(more) {
      view = more.view ?? view
      config = configOf(name, root, port, binDir, { ...changes, ...more })
    },
    adopt: () => local.adopt(never),
    async ask(question) {
      const outcome = await sql.query(question, [], never)
      if (outcome.kind !== 'rows') throw new Error(failureText(outcome))
      return Object.values(outcome.rows[0] ?? {})[0]
    },
    close: () => local.close(),
    async remove() {
      if (postgres.isAlive()) await lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: 5000 }, never)
      local.close()
      await rm(root, { recursive: true, force: true, maxRetries: 3 })
    },
  }
}

export function configOf(name: string, root: string, port: number, binDir: string, changes: MemberChanges): Config {
  const small: JsonObject = {
    shared_buffers: '8MB',
    fsync: 'off',
    unix_socket_directories: join(root, 'socket'),
    log_line_prefix: '%m [%p] ',
  }
  const parameters = overlayParameters(overlayParameters(DEFAULT_PARAMETERS, small), changes.parameters ?? {})
  const postgresql: PostgresqlConfig = {
    listen: `127.0.0.1:${port}`,
    connectAddress: `127.0.0.1:${port}`,
    proxyAddress: null,
    dataDir: join(root, 'data'),
    walDir: null,
    configDir: join(root, 'data'),
    configBaseName: 'postgresql',
    binDir,
    binName: {},
    database: 'postgres',
    pgpass: join(root, 'pgpass'),
    useUnixSocket: true,
    useUnixSocketRepl: true,
    parameters,
    pgHba: [
      'local all all trust',
      'local replication all trust',
      'host all all 127.0.0.1/32 scram-sha-256',
      'host replication all 127.0.0.1/32 md5',
    ],
    pgIdent: null,
    pgHosts: null,
    customConf: null,
    recoveryConf: {},
    superuser: { username: 'postgres', password: 'super secret', options: {} },
    replication: { username: 'replicator', password: "rep'l", options: {} },
    rewind: { username: 'rewinder', password: 'rewind', options: {} },
    krbsrvname: null,
    callbacks: {},
    createReplicaMethods: [],
    methodSections: {},
    basebackup: [{ checkpoint: 'fast' }, 'no-sync'],
    rewindOptions: ['no-sync'],
    useRewind: true,
    removeOnRewindFailure: false,
    removeOnDivergedTimelines: false,
    pgCtlTimeoutMs: 30_000,
    prePromote: null,
    beforeStop: null,
    useSlots: true,
    section: {},
    ...changes.postgresql,
  }
  const bootstrap: BootstrapConfig = {
    dcs: null,
    method: 'initdb',
    custom: null,
    initdb: [{ encoding: 'UTF8' }, { locale: 'C' }, 'no-sync', 'data-checksums'],
    postBootstrap: null,
    members: [],
    pgHba: [],
    ...changes.bootstrap,
  }
  return {
    name,
    scope: 'demo',
    local: {},
    postgresql,
    bootstrap,
    site: changes.site ?? null,
    divergedWal: {
      dir: join(root, 'data.diverged'),
      maxBytes: 2 ** 30,
      retentionMs: 86_400_000,
      ...changes.divergedWal,
    },
    document: {},
    tags: {},
    dynamic: changes.dynamic ?? {},
    timing: DEFAULT_TIMING,
  } as unknown as Config
}
