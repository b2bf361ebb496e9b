// What PostgreSQL says of each server, and whether `status` says the same.
import assert from 'node:assert/strict'
import type { ClusterState } from '../../../../src/diagnostics/status/state.ts'
import { addressOf } from './lab.ts'
import { eventually, type Life, type Site } from './life.ts'

interface Server {
  readonly name: string
  readonly isPrimary: boolean
  readonly timeline: number | null
  /** The address of the server from which this one streams. */
  readonly sender: string | null
  /** The `sync_state` of each standby of this server, by name. */
  readonly standbys: Readonly<Record<string, string>> | null
}

const FACTS = `SELECT json_build_object('isPrimary', NOT pg_is_in_recovery(),
  'timeline', CASE WHEN pg_is_in_recovery() THEN (SELECT received_tli FROM pg_stat_wal_receiver)
    ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END,
  'sender', (SELECT sender_host FROM pg_stat_wal_receiver WHERE status = 'streaming'),
  'standbys', (SELECT json_object_agg(application_name, sync_state) FROM pg_stat_replication))`

function ask(life: Life, names: readonly string[]): Promise<readonly Server[]> {
  return Promise.all(names.map(async (name) => ({ name, ...JSON.parse(await life.sql(name, FACTS)) })))
}

/**
 * Asserts that the site has one leader from which all its other servers stream. The leader is the primary or, in the standby cluster, streams from
 * the primary. @returns the leader, followed by the replicas
 */
export async function streaming(life: Life, site: Site, away: readonly string[]): Promise<[Server, ...Server[]]> {
  const present = (names: readonly string[]): readonly string[] => names.filter((name) => !away.includes(name))
  const servers = await ask(life, present(site.servers))
  const [primary, ...more] = (site === life.active ? servers : await ask(life, present(life.active.servers))).filter(
    ({ isPrimary }) => isPrimary,
  )
  const facts = JSON.stringify(servers)
  assert.ok(primary && more.length === 0, `expected one primary: ${facts}`)
  const leader = site === life.active ? primary : servers.find(({ sender }) => sender === addressOf(primary.name))
  assert.ok(leader, `no server streams from ${primary.name}: ${facts}`)
  const replicas = servers.filter((one) => one !== leader)
  assert.ok(
    replicas.every(({ sender }) => sender === addressOf(leader.name)),
    `not all stream from ${leader.name}: ${facts}`,
  )
  return [leader, ...replicas]
}

/** Waits until every member streams. @param away those that are stopped by design @returns the leader */
export async function leaderOf(life: Life, site: Site, away: readonly string[] = []): Promise<string> {
  return (await eventually(`every member of ${site.cluster} streams`, () => streaming(life, site, away)))[0].name
}

/** Compares `matriarchctl status` with what the servers report. Unless a member is away, `status` must also show no warning. */
export async function checkStatus(life: Life, site: Site, away: readonly string[]): Promise<void> {
  const at = life.random(`status ${site.cluster}`).pick(site.servers)
  await eventually(`status on ${at} agrees with PostgreSQL`, async () => {
    const servers = await streaming(life, site, away)
    const [leader] = servers
    const { status, output } = await life.host(at).tryTo('matriarchctl status --json')
    const { verdict, members, problems }: ClusterState = JSON.parse(output)
    assert.equal(verdict.code, site === life.active ? 'writable' : 'follows', verdict.sentence)
    assert.deepEqual(members.map(({ name }) => name).sort(), site.servers.toSorted())
    for (const { name, isLeader, isStreaming, timeline, upstream, syncState } of members) {
      const server = servers.find((one) => one.name === name)
      assert.deepEqual([name, isLeader, isStreaming], [name, server === leader, Boolean(server?.sender)])
      if (server) assert.deepEqual([name, timeline], [name, server.timeline])
      if (server && !isLeader)
        assert.deepEqual([name, upstream, syncState], [name, leader.name, leader.standbys?.[name]])
    }
    // `status` asks for this cleanup after a rewind. The ledger has shown that this WAL holds only rows that were meant to be lost.
    for (const [, directory] of JSON.stringify(problems).matchAll(/diverged WAL is saved in (\S+)\. /g))
      await life.typeOnAll(site.servers, `rm -rf ${directory}`)
    const warnings = problems.filter(({ severity }) => severity !== 'note')
    assert.equal(status, warnings.length > 0 ? 1 : 0)
    // Warnings that the disk is filling up are ignored, because all hosts share one small disk, on which copies of whole databases appear within
    // minutes.
    const unexpected = warnings.filter(({ text }) => !/is full in .* at this rate/.test(text))
    if (away.length === 0) assert.deepEqual(unexpected, [])
  })
}
