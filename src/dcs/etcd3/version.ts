import { isBelow } from '../../cluster/text/version-limit.ts'
import { readVersions } from '../etcd/members.ts'

/** What the version of an etcd cluster means for the adapter. */
export interface Dialect {
  readonly apiPrefix: '/v3' | '/v3beta' | '/v3alpha'
  readonly watches: boolean
  readonly authenticates: boolean
}

export type VersionOutcome =
  | { readonly kind: 'supported'; readonly dialect: Dialect }
  | { readonly kind: 'unsupported'; readonly text: string }
  | { readonly kind: 'unreadable' }

const OLDEST_SERVER = [3, 0, 4]

/** Each release of etcd that changed its JSON gateway, oldest first. */
const DIALECTS: readonly { readonly since: readonly number[]; readonly dialect: Dialect }[] = [
  { since: [3, 0], dialect: { apiPrefix: '/v3alpha', watches: false, authenticates: false } },
  { since: [3, 1], dialect: { apiPrefix: '/v3alpha', watches: true, authenticates: false } },
  { since: [3, 3], dialect: { apiPrefix: '/v3beta', watches: true, authenticates: true } },
  { since: [3, 4], dialect: { apiPrefix: '/v3', watches: true, authenticates: true } },
]

export function readVersion(body: string): VersionOutcome {
  const { etcdserver, etcdcluster } = readVersions(body)
  const [server, agreed] = [etcdserver, etcdcluster].map(parts)
  if (!server) return { kind: 'unreadable' }
  // Requests may go to any member, so the version that all members have agreed on counts. A new cluster has none yet.
  const cluster = agreed ?? server
  const dialect = DIALECTS.findLast(({ since }) => !isBelow(cluster, since))?.dialect
  if (dialect && !isBelow(server, OLDEST_SERVER)) return { kind: 'supported', dialect }
  const found = `this server has ${server.join('.')} and its cluster ${cluster.join('.')}`
  return { kind: 'unsupported', text: `etcd3 needs etcd ${OLDEST_SERVER.join('.')} or later, but ${found}` }
}

function parts(version: string): number[] | null {
  const match = /^(\d+)\.(\d+)(?:\.(\d+))?/.exec(version)
  return match ? [Number(match[1]), Number(match[2]), Number(match[3] ?? 0)] : null
}
