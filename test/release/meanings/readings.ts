/** What a script can read from a cluster, as values by path. Two clusters in the same state give the same readings. */
import assert from 'node:assert/strict'
import type { Cluster } from '../../harness/cluster.ts'
import { run } from '../../harness/ctl.ts'

export type Reading = readonly [path: string, value: string]

const ANSWER_MS = 30_000
const COMMANDS = { list: ['-f', 'json'], status: ['--json'], doctor: ['--json'] }
const DOCUMENTS = ['patroni', 'cluster', 'config', 'history', 'dashboard/state']
const HEALTH_CHECKS = [
  '',
  'primary',
  'master',
  'read-write',
  'leader',
  'standby-leader',
  'replica',
  'replica?lag=1GB',
  'read-only',
  'sync',
  'async',
  'quorum',
  'read-only-sync',
  'read-only-quorum',
  'health',
  'liveness',
  'readiness',
]

/** For paths that match these patterns, only the type of the value is compared. */
const VARYING = [
  // Sentences for people.
  /\.(text|todo|remedy|words|sentence|because|unknown|ifLeaderIsLost|failed)$/,
  // Times, durations and the count of cycles.
  /(\.at|MsAgo|(silentFor|leaseLeft|\.age)Ms|for_ms|_time|_timestamp|_cycles_total|_last_seen|_seconds(_sum|_count|_bucket|_total)?)(\{.*)?$/,
  // WAL positions and disk space.
  /(lsn|LSN|wal_end|location|(free|total|held)Bytes|_(free|size|held)_bytes)(\{.*)?$/,
  // Values that differ between two installations.
  /(\.(port|Host|address|api_url|apiUrl|database_system_identifier|version)|(patroni|matriarch)_version)(\{.*)?$/,
]

/**
 * These fields are not compared, because their presence depends on timing: the forecast of when the shared disk is full, the last incident, the time
 * of the last replayed commit, and the vote details that an agent has only if it polled its standby before that began to stream.
 */
const LEFT_OUT = /\.(fullInMs|last|replayed_timestamp|vote\.(replayed|heard_timeline))$/

/** A list item is identified by its subject instead of its index, so that an added item does not shift the others. */
function labelOf(item: Readonly<Record<string, unknown>>): string {
  if ('severity' in item) return [item['member'] ?? 'cluster', item['severity'], item['code']].join(' ')
  return (
    ['name', 'Member', 'application_name', 'host', 'of', 'code']
      .map((key) => item[key])
      .find((one) => typeof one === 'string') ?? ''
  )
}

function flattened(path: string, value: unknown): readonly Reading[] {
  if (LEFT_OUT.test(path)) return []
  if (path.endsWith('].stalls') && Array.isArray(value)) return [[path, `${value.length} sentences`]]
  if (value !== null && VARYING.some((pattern) => pattern.test(path))) return [[path, `any ${typeof value}`]]
  if (Array.isArray(value) && typeof value[0] === 'object')
    return value.flatMap((item) => flattened(`${path}[${labelOf(item)}]`, item))
  if (value === null || typeof value !== 'object' || Array.isArray(value)) return [[path, JSON.stringify(value)]]
  return Object.entries(value).flatMap(([key, inner]) => flattened(`${path}.${key}`, inner))
}

export async function readCommands(cluster: Cluster, ctl: string): Promise<readonly Reading[]> {
  const read = Object.entries(COMMANDS).map(async ([name, args]) => {
    const { code, stdout, stderr } = await run(cluster, ctl, ['-c', cluster.member('n1').configFile, name, ...args])
    if (/No such command/.test(stderr)) return []
    assert.ok(stdout, `${name}: ${stderr}`)
    return [...flattened(`${name} exit code`, code), ...flattened(name, JSON.parse(stdout))]
  })
  return (await Promise.all(read)).flat()
}

export async function readRoutes(cluster: Cluster): Promise<readonly Reading[]> {
  const found: Reading[] = []
  for (const member of cluster.members.filter(({ isRunning }) => isRunning))
    for (const route of [...HEALTH_CHECKS, ...DOCUMENTS, 'metrics']) {
      const path = `${member.name} /${route}`
      const answer = (await member.rest('GET', `/${route}`, undefined, ANSWER_MS)) ?? assert.fail(`${path} is silent`)
      // The first release answers a route that it lacks like a failed health check.
      if (route === 'dashboard/state' && !answer.text.includes('"verdict"')) continue
      found.push(...flattened(`${path} status`, answer.status))
      if (DOCUMENTS.includes(route)) found.push(...flattened(path, answer.json))
      if (route === 'metrics')
        for (const [, series = '', value] of answer.text.matchAll(/^(\w.*) (\S+)$/gm))
          found.push(...flattened(`${member.name} ${series}`, Number(value)))
    }
  return found
}

/**
 * Lists the readings of a release that the current build lacks or reports with another value. Each current reading can match only one. A new field or
 * list item does not count as a change, unless the release's list was empty.
 */
export function changes(released: readonly Reading[], current: readonly Reading[]): readonly string[] {
  const unused = [...current]
  const missing = released.filter(([path, value]) => {
    const at = unused.findIndex((one) => one[0] === path && one[1] === value)
    if (at >= 0) unused.splice(at, 1)
    return at < 0
  })
  return missing.map(
    ([path, value]) => `${path}: ${value} -> ${unused.find((one) => one[0] === path)?.[1] ?? 'absent'}`,
  )
}
