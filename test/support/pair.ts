import assert from 'node:assert/strict'
import { type MemberChanges, newMember, type TestMember } from './member.ts'

const never = new AbortController().signal

/** The members of one test file. Call `removeAll` in its `after` hook. */
export class Herd {
  readonly members: TestMember[] = []

  async member(name: string, changes: MemberChanges = {}): Promise<TestMember> {
    const made = await newMember(name, changes)
    this.members.push(made)
    return made
  }

  /** A new cluster's first member, with its users. */
  async primary(name = 'node-1', changes: MemberChanges = {}): Promise<TestMember> {
    const made = await this.member(name, changes)
    await made.adopt()
    assert.ok(await made.bootstrap.create(never), made.log.lines.join('\n'))
    made.postgres.setRole('primary')
    assert.ok(await made.bootstrap.finish(never), made.log.lines.join('\n'))
    return made
  }

  /** Makes a replica and waits until it streams. */
  async replicaOf(source: TestMember, name: string, changes: MemberChanges = {}): Promise<TestMember> {
    const made = await this.member(name, changes)
    await made.adopt()
    assert.ok(await made.copies.make({ source: source.upstream }, never), made.log.lines.join('\n'))
    await follow(made, source)
    await until(
      async () =>
        (await source.ask(`SELECT count(*)::int FROM pg_stat_replication WHERE application_name = '${name}'`)) === 1,
      'it streams',
    )
    return made
  }

  async removeAll(): Promise<void> {
    for (const one of this.members) await one.remove()
  }
}

export async function follow(member: TestMember, source: TestMember): Promise<void> {
  const slot = member.name.replaceAll('-', '_')
  await source.ask(
    `SELECT pg_create_physical_replication_slot('${slot}', true) WHERE NOT EXISTS (SELECT 1 FROM pg_replication_slots WHERE slot_name = '${slot}')`,
  )
  const request = { upstream: source.upstream, role: 'replica', timeoutMs: null, reload: false } as const
  assert.equal(await member.lifecycle.follow(request, never), 'running', member.log.lines.join('\n'))
}

/** Waits until the standby has replayed what its source, a primary or a standby, has now. */
export async function hasReplayed(standby: TestMember, source: TestMember): Promise<void> {
  const end = await source.ask(
    'SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END::text',
  )
  const isThere = `SELECT pg_last_wal_replay_lsn() >= '${String(end)}'`
  await until(async () => (await standby.ask(isThere)) === true, `${standby.name} has replayed all`, 60_000)
}

export async function until(holds: () => Promise<boolean>, what: string, limitMs = 15_000): Promise<void> {
  const since = performance.now()
  while (!(await holds())) {
    if (performance.now() - since > limitMs) assert.fail(`not within ${limitMs} ms: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}
