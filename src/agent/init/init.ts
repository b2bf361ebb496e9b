import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, realpathSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { printYaml } from '../../config/yaml/yaml-print.ts'
import {
  newHostCertificate,
  synchronousCount,
  TLS_FILES,
  validityFrom,
  witnessFile,
  writeNewDirectory,
} from '../../system/host-files.ts'
import { newAuthority, type Validity } from '../../system/x509.ts'
import { findPostgres } from '../installed-postgres.ts'
import { isStrict, memberFile, type NewCluster } from './member-file.ts'
import { INIT_USAGE, type InitOptions, REPLICATION_MODES, readInitOptions } from './options.ts'

/** Content by relative path. */
type Files = ReadonlyMap<string, string>

/** Without them a client waits for a suspended or lost primary, and never tries the next host. */
export const CLIENT_TIMEOUTS = 'connect_timeout=3 keepalives_idle=5 keepalives_interval=2 tcp_user_timeout=15000'

const VERSION_LIMIT_MS = 10_000
const OLDEST_MAJOR = 12
const NEXT_LINE = `\n${' '.repeat(16)}`
const HEADER = '# bootstrap.dcs is read once, at the first start. Afterwards use: matriarchctl edit-config\n'

/** `matriarch init`. @returns the exit code @throws when PostgreSQL is missing or the files cannot be written */
export function init(argv: readonly string[]): number {
  const options = readInitOptions(argv)
  if (options === null) {
    process.stdout.write(INIT_USAGE)
    return 0
  }
  if (typeof options === 'string') {
    process.stderr.write(`matriarch init: error: ${options}\nSee: matriarch init --help\n`)
    return 2
  }
  const cluster = newCluster(options)
  const validity = validityFrom(Date.now())
  writeNewDirectory(options.out, filesOf(cluster, validity))
  process.stdout.write(summary(cluster, options.out, validity))
  return 0
}

function newCluster(options: InitOptions): NewCluster {
  const binDir = options.binDir ?? installedBinDir()
  const major = majorOf(binDir)
  const home = existsSync('/var/lib/pgsql') ? '/var/lib/pgsql' : '/var/lib/postgresql'
  const secret = (): string => randomBytes(16).toString('hex')
  return {
    ...options,
    binDir,
    dataDir: options.dataDir ?? join(home, major, options.cluster),
    passwords: {
      rest: secret(),
      router: secret(),
      raft: secret(),
      superuser: secret(),
      replication: secret(),
      rewind: secret(),
    },
  }
}

function installedBinDir(): string {
  const path = process.env['PATH'] ?? ''
  const found = findPostgres(path)
  if (found === null) throw new Error('PostgreSQL is not installed on this host: install it, or pass --bin-dir')
  if (found !== '') return found
  // The service will have another PATH than this shell.
  const directory = path.split(delimiter).find((one) => findPostgres(one, []) === '') ?? ''
  return dirname(realpathSync(join(directory, 'postgres')))
}

function majorOf(binDir: string): string {
  const program = join(binDir, 'postgres')
  const { stdout, stderr, error } = spawnSync(program, ['--version'], { encoding: 'utf8', timeout: VERSION_LIMIT_MS })
  const answer = error?.message ?? `${stdout}${stderr}`.trim()
  const major = /\(PostgreSQL\) (\d+)/.exec(answer)?.[1]
  if (major !== undefined && Number(major) >= OLDEST_MAJOR) return major
  throw new Error(`${program}: expected PostgreSQL ${OLDEST_MAJOR} or later, got: ${answer}`)
}

function filesOf(cluster: NewCluster, validity: Validity): Files {
  const authority = newAuthority(`${cluster.cluster} CA`, validity)
  const files = new Map<string, string>([
    [TLS_FILES.ca, authority.certificate],
    [TLS_FILES.caKey, authority.key],
  ])
  for (const host of [...cluster.hosts, ...cluster.witnesses]) {
    const { certificate, key } = newHostCertificate(authority, host, Date.now())
    const file = memberFile(cluster, host)
    const text = cluster.witnesses.includes(host)
      ? printYaml(witnessFile(file), { sortKeys: false })
      : HEADER + printYaml(file, { sortKeys: false })
    files.set(join(host.name, 'patroni.yml'), text)
    files.set(join(host.name, TLS_FILES.ca), authority.certificate)
    files.set(join(host.name, TLS_FILES.certificate), certificate)
    files.set(join(host.name, TLS_FILES.key), key)
  }
  return files
}

function replicationText(cluster: NewCluster): string {
  const { replication, hosts } = cluster
  if (replication === 'asynchronous') return REPLICATION_MODES.asynchronous
  const [count, replicas] = [synchronousCount(hosts.length), hosts.length - 1]
  if (!isStrict(cluster))
    return [
      'a commit waits for the replica. While the replica is away, the primary commits alone and cannot be replaced.',
      'To stop writes instead: matriarchctl edit-config --set synchronous_mode_strict=true',
    ].join(NEXT_LINE)
  const failover =
    replication === 'quorum' ? `A failover needs ${replicas - count + 1} of them.` : 'Only those can take over.'
  return [
    `a commit waits for ${count} of the ${replicas} replicas. ${failover}`,
    'Strict mode is on: while no replica streams, writes stop, and a new leader stays read-only.',
    'To write on one copy instead: matriarchctl edit-config --set synchronous_mode_strict=false',
  ].join(NEXT_LINE)
}

function summary(cluster: NewCluster, out: string, { untilMs }: Validity): string {
  return `Wrote ${[...cluster.hosts, ...cluster.witnesses].map(({ name }) => join(out, name)).join(', ')}.
  PostgreSQL:   ${cluster.binDir}, data directory ${cluster.dataDir}
  Replication:  ${cluster.replication}: ${replicationText(cluster)}
  TLS:          valid until ${new Date(untilMs).toISOString().slice(0, 10)}. Clients need ${join(out, TLS_FILES.ca)}. Keep ${join(out, 'ca.key')} off the database hosts.

Copy each directory to its host. There, as root:
  install -o postgres -g postgres -m 600 DIRECTORY/* ${cluster.configDir}
  systemctl enable --now matriarch

Clients connect with these parameters, and need a deadline of their own for each statement:
  host=${cluster.hosts.map(({ address }) => address).join(',')} target_session_attrs=read-write sslmode=verify-full sslrootcert=${TLS_FILES.ca} ${CLIENT_TIMEOUTS}
`
}
