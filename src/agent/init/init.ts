import { randomBytes } from 'node:crypto'
import { existsSync, realpathSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { OTHER_SITE_FILE } from '../../cluster/connections/other-site.ts'
import { suitsFastFailover } from '../../cluster/keys/peer-lease.ts'
import { synchronousCount } from '../../cluster/settings/default-replication.ts'
import { textForm } from '../../cluster/text/values.ts'
import { textAt } from '../../config/document-path.ts'
import { MB, memoryParameters } from '../../config/memory-parameters.ts'
import { certificatesIn } from '../../config/tls/certificates.ts'
import { printYaml } from '../../config/yaml/yaml-print.ts'
import { majorName } from '../../postgres/version.ts'
import {
  type HostCertificate,
  hostCertificate,
  readAuthorities,
  withoutLocalhostText,
} from '../../system/host-certificates.ts'
import {
  type Host,
  newHostCertificate,
  TLS_FILES,
  validityFrom,
  witnessFile,
  writeNewDirectory,
} from '../../system/host-files.ts'
import { usableMemoryBytes } from '../../system/memory.ts'
import { findPostgres, supportedVersionOf } from '../installed-postgres.ts'
import { prometheusFile, routerFile } from './client-files.ts'
import { type FirstCluster, readFirstCluster } from './first-cluster.ts'
import { countedHosts, isStrict, memberFile, type NewCluster } from './member-file.ts'
import { CLIENT_FILES, INIT_USAGE, type InitOptions, REPLICATION_MODES, readInitOptions } from './options.ts'
import {
  keysNotCopied,
  otherSiteFile,
  replicationOf,
  routerPartner,
  standbyFile,
  standbyObstacle,
} from './standby-files.ts'

/**
 * `matriarch init` writes the configuration, passwords and TLS certificates for each host of a new cluster, and starts nothing. With `--standby-of`
 * the new cluster is a standby cluster, and the `FirstCluster` is its source: the cluster that it follows.
 */

/** The content of each file, by relative path. */
type Files = ReadonlyMap<string, string>

interface ClusterTls {
  readonly authorities: string
  /** The key of a new CA. The key of the user's own CA is not copied. */
  readonly caKey: string | null
  readonly certificates: ReadonlyMap<Host, HostCertificate>
}

/** Without these timeouts a client waits for a suspended or lost primary, and never tries the next host. */
export const CLIENT_TIMEOUTS = 'connect_timeout=3 keepalives_idle=5 keepalives_interval=2 tcp_user_timeout=15000'

const NEXT_LINE = `\n${' '.repeat(16)}`
const HEADER = '# bootstrap.dcs is read once, at the first start. Afterwards use: matriarchctl edit-config\n'

/** Runs `matriarch init` and returns the exit code. Throws if a certificate is refused, PostgreSQL is missing or a file cannot be written. */
export async function init(argv: readonly string[]): Promise<number> {
  const options = readInitOptions(argv)
  if (options === null) {
    process.stdout.write(INIT_USAGE)
    return 0
  }
  if (typeof options === 'string') {
    process.stderr.write(`matriarch init: error: ${options}\nSee: matriarch init --help\n`)
    return 2
  }
  const sourceCluster = await firstClusterOf(options)
  const tls = await tlsOf(options, sourceCluster, Date.now())
  if (options.onlyCheck) return 0
  const cluster = newCluster(options, sourceCluster)
  writeNewDirectory(options.out, filesOf(cluster, tls, sourceCluster))
  process.stdout.write(
    sourceCluster ? standbySummary(cluster, options.out, tls, sourceCluster) : summary(cluster, options.out, tls),
  )
  return 0
}

/** @returns `null` unless a standby cluster is wanted */
async function firstClusterOf(options: InitOptions): Promise<FirstCluster | null> {
  const { standbyOf, configDir, ca } = options
  if (standbyOf === null) return null
  const sourceCluster = await readFirstCluster(standbyOf, configDir, ca ?? standbyOf)
  const obstacle = standbyObstacle(sourceCluster, options)
  if (obstacle !== null) throw new Error(obstacle)
  // After an upgrade in place, the member's file may still name the old programs.
  if (sourceCluster.major !== null && majorOf(binDirOf(options, sourceCluster)) !== sourceCluster.major)
    throw new Error(
      `the first cluster runs PostgreSQL ${sourceCluster.major}, and ${binDirOf(options, sourceCluster)} has another version: pass --bin-dir`,
    )
  return sourceCluster
}

function binDirOf({ binDir }: InitOptions, sourceCluster: FirstCluster | null): string {
  return binDir ?? (textAt(sourceCluster?.file ?? {}, ['postgresql', 'bin_dir']) || installedBinDir())
}

function newCluster(options: InitOptions, sourceCluster: FirstCluster | null): NewCluster {
  const binDir = binDirOf(options, sourceCluster)
  const major = majorOf(binDir)
  const home = existsSync('/var/lib/pgsql') ? '/var/lib/pgsql' : '/var/lib/postgresql'
  const secret = (): string => randomBytes(16).toString('hex')
  return {
    ...options,
    replication: options.replication ?? (sourceCluster ? replicationOf(sourceCluster.dynamic) : 'quorum'),
    hasDefaultMode: options.replication === null && !sourceCluster,
    binDir,
    dataDir: options.dataDir ?? join(home, major, options.cluster),
    passwords: {
      rest: secret(),
      // A standby cluster shares the routers' password with its source, because the same routers serve both.
      router: textAt(sourceCluster?.file ?? {}, ['restapi', 'routers', 'password']) || secret(),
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
  // `findPostgres` returns an empty text if the given PATH has the binaries. Their directory then becomes `bin_dir` in the generated configuration,
  // because the systemd service will have another PATH than this shell.
  const directory = path.split(delimiter).find((one) => findPostgres(one, []) === '') ?? ''
  return dirname(realpathSync(join(directory, 'postgres')))
}

function majorOf(binDir: string): string {
  return majorName(supportedVersionOf(join(binDir, 'postgres')))
}

/** Provides each host's certificate: from the directory of `--ca`, or else from a new CA. */
async function tlsOf(
  { cluster, hosts, witnesses, ca, days }: InitOptions,
  sourceCluster: FirstCluster | null,
  nowMs: number,
): Promise<ClusterTls> {
  const certificates = new Map<Host, HostCertificate>()
  if (ca !== null) {
    const authorities = sourceCluster?.authorities ?? readAuthorities(ca)
    for (const host of [...hosts, ...witnesses])
      certificates.set(host, await hostCertificate(ca, host, nowMs, days, authorities))
    return { authorities, caKey: null, certificates }
  }
  const { newAuthority } = await import('../../system/x509.ts')
  const authority = await newAuthority(`${cluster} CA`, validityFrom(nowMs))
  for (const host of [...hosts, ...witnesses])
    certificates.set(host, { ...(await newHostCertificate(authority, host, nowMs, days)), hasLocalhost: true })
  return { authorities: authority.certificate, caKey: authority.key, certificates }
}

function filesOf(
  cluster: NewCluster,
  { authorities, caKey, certificates }: ClusterTls,
  sourceCluster: FirstCluster | null,
): Files {
  const files = new Map<string, string>([
    [TLS_FILES.ca, authorities],
    [CLIENT_FILES.router, routerFile(cluster, sourceCluster && routerPartner(sourceCluster))],
    [CLIENT_FILES.prometheus, prometheusFile(cluster)],
  ])
  if (caKey !== null) files.set(TLS_FILES.caKey, caKey)
  for (const [host, { certificate, key, hasLocalhost }] of certificates) {
    const plain = memberFile(cluster, host, hasLocalhost)
    const file = sourceCluster ? standbyFile(plain, cluster, sourceCluster) : plain
    // With `OTHER_SITE_FILE`, `matriarchctl` on a database host of the new site can reach the source cluster.
    if (sourceCluster && cluster.hosts.includes(host))
      files.set(join(host.name, OTHER_SITE_FILE), printYaml(otherSiteFile(file, sourceCluster), { sortKeys: false }))
    const text = cluster.witnesses.includes(host)
      ? printYaml(witnessFile(file), { sortKeys: false })
      : HEADER + printYaml(file, { sortKeys: false })
    files.set(join(host.name, 'patroni.yml'), text)
    files.set(join(host.name, TLS_FILES.ca), authorities)
    files.set(join(host.name, TLS_FILES.certificate), certificate)
    files.set(join(host.name, TLS_FILES.key), key)
  }
  return files
}

function memoryText(): string {
  const bytes = usableMemoryBytes()
  const sizes = Object.entries(memoryParameters(bytes)).map(([name, size]) => `${name} ${textForm(size)}`)
  return [
    `each server is sized for its own host (size_memory). With the ${(bytes / MB / 1024).toFixed(1)} GB of this machine that is:`,
    sizes.join(', '),
    'To choose a size yourself: matriarchctl edit-config -p shared_buffers=2GB',
  ].join(NEXT_LINE)
}

function tlsText({ hosts }: NewCluster, out: string, { caKey, certificates }: ClusterTls): string {
  const chains = [...certificates.values()].flatMap(({ certificate }) => certificatesIn(certificate))
  const until = new Date(Math.min(...chains.map(({ validTo }) => Date.parse(validTo)))).toISOString().slice(0, 10)
  const keep = caKey === null ? '' : ` Keep ${join(out, TLS_FILES.caKey)} off the database hosts.`
  return [
    `valid until ${until}. Clients need ${join(out, TLS_FILES.ca)}.${keep}`,
    ...hosts.filter((host) => !certificates.get(host)?.hasLocalhost).map(withoutLocalhostText),
  ].join(NEXT_LINE)
}

function replicationText(cluster: NewCluster): string {
  const [{ replication }, hosts] = [cluster, countedHosts(cluster)]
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

function failoverText(cluster: NewCluster): string {
  const [{ fastFailover }, hosts] = [cluster, countedHosts(cluster)]
  const isFast = fastFailover ?? suitsFastFailover(hosts.length)
  return [
    isFast
      ? 'fast: a primary whose host is lost, or pauses for 1.5 s, is replaced within seconds.'
      : 'a primary whose host is lost is replaced after up to 30 s (ttl).',
    `To change that: matriarchctl edit-config --set fast_failover=${!isFast}`,
  ].join(NEXT_LINE)
}

function standbySummary(cluster: NewCluster, out: string, tls: ClusterTls, sourceCluster: FirstCluster): string {
  const scope = textAt(sourceCluster.file, ['scope'])
  // These are the keys of the source's file that the first new host's file lacks.
  const [lacking = []] = cluster.hosts.map((host) =>
    keysNotCopied(sourceCluster.file, standbyFile(memberFile(cluster, host, true), cluster, sourceCluster)),
  )
  const settings = [
    sourceCluster.major === null
      ? `the passwords and bootstrap.dcs of ${sourceCluster.path}. If ${scope} has changed since, run init on one of its servers instead.`
      : `the passwords of ${sourceCluster.path}, and the present dynamic configuration of ${scope} without its slots.`,
    ...(lacking.length > 0 ? [`Not copied from that file: ${lacking.join(', ')}`] : []),
  ]
  return `Wrote ${[...cluster.hosts, ...cluster.witnesses].map(({ name }) => join(out, name)).join(', ')}.
  PostgreSQL:   ${cluster.binDir}, data directory ${cluster.dataDir}
  Replication:  asynchronous from ${scope}; after a promotion ${cluster.replication}
  Settings:     ${settings.join(NEXT_LINE)}
  Backups:      none, because a repository has one writer. After a promotion, set them up in a new location.
  TLS:          ${tlsText(cluster, out, tls)}
  Also:         ${join(out, CLIENT_FILES.router)} for each host with a PgBouncer, and a job in ${join(out, CLIENT_FILES.prometheus)}

First admit the new servers. On a server of ${scope}, as root:
  matriarchctl admit-site ${cluster.hosts.map(({ name, address }) => `${name}=${address}`).join(' ')}

Copy each directory to its host. There, as root:
  install -o postgres -g postgres -m 600 DIRECTORY/* ${cluster.configDir}
  systemctl enable --now matriarch
`
}

function summary(cluster: NewCluster, out: string, tls: ClusterTls): string {
  return `Wrote ${[...cluster.hosts, ...cluster.witnesses].map(({ name }) => join(out, name)).join(', ')}.
  PostgreSQL:   ${cluster.binDir}, data directory ${cluster.dataDir}
  Replication:  ${cluster.replication}: ${replicationText(cluster)}
  Failover:     ${failoverText(cluster)}
  Memory:       ${memoryText()}
  TLS:          ${tlsText(cluster, out, tls)}
  Also:         ${join(out, CLIENT_FILES.router)} for each host with a PgBouncer, and a job in ${join(out, CLIENT_FILES.prometheus)}

Copy each directory to its host. There, as root:
  install -o postgres -g postgres -m 600 DIRECTORY/* ${cluster.configDir}
  systemctl enable --now matriarch

Clients connect with these parameters, and need a deadline of their own for each statement:
  host=${countedHosts(cluster)
    .map(({ address }) => address)
    .join(',')} target_session_attrs=read-write sslmode=verify-full sslrootcert=${TLS_FILES.ca} ${CLIENT_TIMEOUTS}
`
}
