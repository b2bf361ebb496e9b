// What `matriarch init` prints after it has written the files.

import { join } from 'node:path'
import { suitsFastFailover } from '../../cluster/keys/peer-lease.ts'
import { synchronousCount } from '../../cluster/settings/default-replication.ts'
import { textForm } from '../../cluster/text/values.ts'
import { textAt } from '../../config/document-path.ts'
import { MB, memoryParameters } from '../../config/memory-parameters.ts'
import { certificatesIn } from '../../config/tls/certificates.ts'
import { type HostCertificate, withoutLocalhostText } from '../../system/host-certificates.ts'
import { type Host, TLS_FILES } from '../../system/host-files.ts'
import { usableMemoryBytes } from '../../system/memory.ts'
import type { FirstCluster } from './first-cluster.ts'
import { countedHosts, isStrict, memberFile, type NewCluster } from './member-file.ts'
import { CLIENT_FILES, REPLICATION_MODES } from './options.ts'
import { keysNotCopied, standbyFile } from './standby-files.ts'

export interface ClusterTls {
  readonly authorities: string
  /** The key of a new CA. The key of the user's own CA is not copied. */
  readonly caKey: string | null
  readonly certificates: ReadonlyMap<Host, HostCertificate>
}

/** Without these timeouts a client waits for a suspended or lost primary, and never tries the next host. */
export const CLIENT_TIMEOUTS = 'connect_timeout=3 keepalives_idle=5 keepalives_interval=2 tcp_user_timeout=15000'

const NEXT_LINE = `\n${' '.repeat(16)}`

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

export function standbySummary(cluster: NewCluster, out: string, tls: ClusterTls, first: FirstCluster): string {
  const scope = textAt(first.file, ['scope'])
  // These are the keys of the source's file that the first new host's file lacks.
  const [lacking = []] = cluster.hosts.map((host) =>
    keysNotCopied(first.file, standbyFile(memberFile(cluster, host, true), cluster, first)),
  )
  const settings = [
    first.major === null
      ? `the passwords and bootstrap.dcs of ${first.path}. If ${scope} has changed since, run init on one of its servers instead.`
      : `the passwords of ${first.path}, and the present dynamic configuration of ${scope} without its slots.`,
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

export function summary(cluster: NewCluster, out: string, tls: ClusterTls): string {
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
