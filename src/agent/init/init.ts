import { randomBytes } from 'node:crypto'
import { existsSync, realpathSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { OTHER_SITE_FILE } from '../../cluster/connections/other-site.ts'
import { textAt } from '../../config/document-path.ts'
import { printYaml } from '../../config/yaml/yaml-print.ts'
import { majorName } from '../../postgres/version.ts'
import { type HostCertificate, hostCertificate, readAuthorities } from '../../system/host-certificates.ts'
import {
  type Host,
  newHostCertificate,
  TLS_FILES,
  validityFrom,
  witnessFile,
  writeNewDirectory,
} from '../../system/host-files.ts'
import { findPostgres, supportedVersionOf } from '../installed-postgres.ts'
import { prometheusFile, routerFile } from './client-files.ts'
import { type FirstCluster, readFirstCluster } from './first-cluster.ts'
import { memberFile, type NewCluster } from './member-file.ts'
import { CLIENT_FILES, INIT_USAGE, type InitOptions, readInitOptions } from './options.ts'
import { otherSiteFile, replicationOf, routerPartner, standbyFile, standbyObstacle } from './standby-files.ts'
import { type ClusterTls, standbySummary, summary } from './summary.ts'

/**
 * `matriarch init` writes the configuration, passwords and TLS certificates for each host of a new cluster, and starts nothing. With `--standby-of`
 * the new cluster is a standby cluster, which follows the `FirstCluster`.
 */

/** The content of each file, by relative path. */
type Files = ReadonlyMap<string, string>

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
  const first = await firstClusterOf(options)
  const tls = await tlsOf(options, first, Date.now())
  if (options.onlyCheck) return 0
  const cluster = newCluster(options, first)
  writeNewDirectory(options.out, filesOf(cluster, tls, first))
  process.stdout.write(first ? standbySummary(cluster, options.out, tls, first) : summary(cluster, options.out, tls))
  return 0
}

/** @returns `null` unless a standby cluster is wanted */
async function firstClusterOf(options: InitOptions): Promise<FirstCluster | null> {
  const { standbyOf, configDir, ca } = options
  if (standbyOf === null) return null
  const first = await readFirstCluster(standbyOf, configDir, ca ?? standbyOf)
  const obstacle = standbyObstacle(first, options)
  if (obstacle !== null) throw new Error(obstacle)
  // After an upgrade in place, the member's file may still name the old programs.
  if (first.major !== null && majorOf(binDirOf(options, first)) !== first.major)
    throw new Error(
      `the first cluster runs PostgreSQL ${first.major}, and ${binDirOf(options, first)} has another version: pass --bin-dir`,
    )
  return first
}

function binDirOf({ binDir }: InitOptions, first: FirstCluster | null): string {
  return binDir ?? (textAt(first?.file ?? {}, ['postgresql', 'bin_dir']) || installedBinDir())
}

function newCluster(options: InitOptions, first: FirstCluster | null): NewCluster {
  const binDir = binDirOf(options, first)
  const major = majorOf(binDir)
  const home = existsSync('/var/lib/pgsql') ? '/var/lib/pgsql' : '/var/lib/postgresql'
  const secret = (): string => randomBytes(16).toString('hex')
  return {
    ...options,
    replication: options.replication ?? (first ? replicationOf(first.dynamic) : 'quorum'),
    hasDefaultMode: options.replication === null && !first,
    binDir,
    dataDir: options.dataDir ?? join(home, major, options.cluster),
    passwords: {
      rest: secret(),
      // A standby cluster shares the routers' password with the first one, because the same routers serve both.
      router: textAt(first?.file ?? {}, ['restapi', 'routers', 'password']) || secret(),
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
  first: FirstCluster | null,
  nowMs: number,
): Promise<ClusterTls> {
  const certificates = new Map<Host, HostCertificate>()
  if (ca !== null) {
    const authorities = first?.authorities ?? readAuthorities(ca)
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
  first: FirstCluster | null,
): Files {
  const files = new Map<string, string>([
    [TLS_FILES.ca, authorities],
    [CLIENT_FILES.router, routerFile(cluster, first && routerPartner(first))],
    [CLIENT_FILES.prometheus, prometheusFile(cluster)],
  ])
  if (caKey !== null) files.set(TLS_FILES.caKey, caKey)
  for (const [host, { certificate, key, hasLocalhost }] of certificates) {
    const plain = memberFile(cluster, host, hasLocalhost)
    const file = first ? standbyFile(plain, cluster, first) : plain
    // With `OTHER_SITE_FILE`, `matriarchctl` on a database host of the new site can reach the source cluster.
    if (first && cluster.hosts.includes(host))
      files.set(join(host.name, OTHER_SITE_FILE), printYaml(otherSiteFile(file, first), { sortKeys: false }))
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
