/** What observers beside real Patroni must report, checked against the test's own measurements. */
import assert from 'node:assert/strict'
import type { Report } from '../../src/observe/report.ts'
import { sleep, until } from '../harness/wait.ts'

export const PATIENCE_MS = 120_000
/** Observers read the DCS once a second, and a busy machine adds to that. */
const LATE_SECONDS = 5
const PAUSE_MS = 1500
/** Patroni's `loop_wait` in the crash test. It is long, so that Patroni notices the crash clearly later than the observers do. */
const LOOP_WAIT = 10

export interface ObservedCluster {
  readonly names: readonly string[]
  /** Waits for one primary, from which all other running members stream. */
  healthy(): Promise<string>
  /** The lock owner according to etcd. */
  lockOwner(): Promise<string | null>
  patroni(member: string, method: string, path: string, body?: unknown): Promise<unknown>
  /** The output of `matriarch observe --report` on that member. */
  report(member: string, ...options: string[]): Promise<string>
  signalObserver(member: string, signal: 'SIGSTOP' | 'SIGCONT'): Promise<unknown>
  killPostmaster(member: string): Promise<unknown>
  loseHost(member: string): Promise<unknown>
}

export async function reportAt(cluster: ObservedCluster, member: string): Promise<Report> {
  return JSON.parse(await cluster.report(member, '--json')) as Report
}

/** Returns the etcd gateway calls that create a read-write and a read-only user for the cluster's keys, and enable authentication. */
export function etcdUsers(prefix: string, password: string): readonly (readonly [path: string, body: unknown])[] {
  const [key, end] = [prefix, `${prefix.slice(0, -1)}0`].map((text) => Buffer.from(text).toString('base64'))
  return [
    ...Object.entries({ root: null, patroni: 'READWRITE', observer: 'READ' }).flatMap(([name, permType]) => [
      ['user/add', { name, password }] as const,
      ['role/add', { name }] as const,
      ...(permType ? [['role/grant', { name, perm: { permType, key, range_end: end } }] as const] : []),
      ['user/grant', { user: name, role: name }] as const,
    ]),
    ['enable', {}] as const,
  ].map(([path, body]) => [`/v3/auth/${path}`, body])
}

/** Waits until each replica's observer has had two more seconds of heartbeats. */
async function heard(cluster: ObservedCluster, leader: string): Promise<void> {
  const seconds = async (): Promise<ReadonlyMap<string, number>> =>
    new Map((await reportAt(cluster, leader)).observers.map((one) => [one.member, one.heartbeat_seconds]))
  const before = await until('the observer answers', PATIENCE_MS, seconds)
  await until('the replicas receive heartbeats', PATIENCE_MS, async () => {
    const now = await seconds()
    return cluster.names.every((name) => name === leader || (now.get(name) ?? 0) > (before.get(name) ?? 0) + 2)
  })
}

/** @returns the change as the successor's observer reports it, and for how many seconds the lock outlasted the fault */
async function changeAfter(cluster: ObservedCluster, from: string, fault: () => Promise<unknown>) {
  const known = (await reportAt(cluster, from)).leader_changes.length
  const [began, beganAt] = [performance.now(), Date.now()]
  await fault()
  await until('the lock ends', PATIENCE_MS, async () => (await cluster.lockOwner()) !== from)
  const lockSeconds = (performance.now() - began) / 1000
  const to = await until('another member leads', PATIENCE_MS, () => cluster.lockOwner())
  const report = await until('two observers have seen it', PATIENCE_MS, async () => {
    const found = await reportAt(cluster, to)
    return (found.leader_changes[known]?.seen_by.length ?? 0) >= 2 && found
  })
  const [change, ...more] = report.leader_changes.slice(known)
  assert.ok(change)
  assert.deepEqual([change.from, change.to, more], [from, to, []])
  assert.ok(Date.parse(change.at) > beganAt - 1000 && Date.parse(change.at) <= Date.now(), change.at)
  return { change, report, lockSeconds }
}

export async function throughPause(cluster: ObservedCluster): Promise<void> {
  const leader = await cluster.healthy()
  await heard(cluster, leader)
  await cluster.signalObserver(leader, 'SIGSTOP')
  await sleep(PAUSE_MS)
  await cluster.signalObserver(leader, 'SIGCONT')
  await heard(cluster, leader)
  const report = await reportAt(cluster, leader)
  const { longest, smallest_safe_timeout: safe } = report.heartbeat_silences
  const seconds = longest[0]?.seconds ?? 0
  assert.ok(seconds >= PAUSE_MS / 1000 - 0.2 && seconds < PAUSE_MS / 1000 + LATE_SECONDS, `${seconds} s`)
  assert.ok(safe !== null && safe >= 2 * seconds - 0.01 && safe <= 2 * seconds + 0.1, `${safe} s`)
  assert.deepEqual([report.leader_changes, report.missing_observers, report.migration.blockers], [[], [], []])
  assert.deepEqual(
    report.observers.flatMap(({ problems }) => problems),
    [],
  )
}

export async function throughSwitchover(cluster: ObservedCluster): Promise<void> {
  const leader = await cluster.healthy()
  const candidate = cluster.names.find((name) => name !== leader)
  let asked: Promise<unknown> = Promise.resolve()
  const { change } = await changeAfter(cluster, leader, async () => {
    asked = cluster.patroni(leader, 'POST', '/switchover', { leader, candidate })
  })
  await asked
  assert.deepEqual([change.to, change.cause, change.detected_sooner_seconds], [candidate, 'requested', null])
}

/**
 * Kills the primary's postmaster, and checks the cause and the head start that the observers report.
 * @returns a line with the measured and the reported seconds
 */
export async function throughCrash(cluster: ObservedCluster): Promise<string> {
  const leader = await cluster.healthy()
  await heard(cluster, leader)
  await cluster.patroni(leader, 'PATCH', '/config', { primary_start_timeout: 0, loop_wait: LOOP_WAIT })
  const cycle = async (): Promise<number> =>
    ((await cluster.patroni(leader, 'GET', '/patroni')) as { readonly dcs_last_seen: number }).dcs_last_seen
  let last = await cycle()
  await until('Patroni begins a long sleep', PATIENCE_MS, async () => {
    const before = last
    last = await cycle()
    return last - before >= LOOP_WAIT - 1
  })
  await sleep(500)
  const { change, lockSeconds } = await changeAfter(cluster, leader, () => cluster.killPostmaster(leader))
  await cluster.patroni(change.to, 'PATCH', '/config', { loop_wait: 2 })
  const sooner = change.detected_sooner_seconds ?? -1
  const figures = `crash: the lock lasted ${lockSeconds.toFixed(1)} s; reported ${sooner} s sooner`
  assert.equal(change.cause, 'server_ended')
  assert.ok(sooner >= 0 && sooner <= lockSeconds && sooner > lockSeconds - LATE_SECONDS, figures)
  return figures
}

/**
 * Takes the primary's host down, and checks the cause and the head start that the observers report.
 * @returns a line with the measured and the reported seconds
 */
export async function throughLostHost(cluster: ObservedCluster): Promise<string> {
  const leader = await cluster.healthy()
  await heard(cluster, leader)
  const { change, report, lockSeconds } = await changeAfter(cluster, leader, () => cluster.loseHost(leader))
  const timeout = report.fast_failover.assumed_timeout ?? Number.NaN
  const sooner = change.detected_sooner_seconds ?? -1
  const figures = `lost host: the lock lasted ${lockSeconds.toFixed(1)} s; reported ${sooner} s sooner with a timeout of ${timeout} s`
  assert.equal(change.cause, 'silent')
  // The timeout runs from the last heartbeat, which came a little before the fault.
  assert.ok(sooner <= lockSeconds - timeout + 0.5 && sooner > lockSeconds - timeout - LATE_SECONDS, figures)
  assert.deepEqual(
    report.missing_observers.map(({ member }) => member),
    [leader],
  )
  assert.ok((report.heartbeat_silences.longest[0]?.seconds ?? 0) < lockSeconds / 2, 'an outage is no silence')
  for (const one of report.observers) assert.ok(one.heartbeat_gap_seconds >= lockSeconds - LATE_SECONDS, one.member)
  const text = await cluster.report(change.to)
  assert.match(text, new RegExp(`${leader}: MISSING`))
  assert.match(text, /its host fell silent.*\n.*would have detected it at least [\d.]+ s sooner/)
  return `${figures}\n${text}`
}
