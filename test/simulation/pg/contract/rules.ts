// What the simulator's PostgreSQL and a real server must both do. No agent runs here.
import assert from 'node:assert/strict'
import { test } from 'node:test'

/** Every lab begins with a running primary, which archives its WAL, and two stopped copies of it that follow it without a slot. */
export type Name = 'primary' | 'standby' | 'second'

/** What a running server reports about itself. Positions are in bytes. */
export interface Look {
  readonly isStandby: boolean
  readonly streams: boolean
  /** `pg_current_wal_flush_lsn()` on a primary, else `pg_last_wal_replay_lsn()`. */
  readonly position: number
  /** `pg_last_wal_receive_lsn()`. */
  readonly received: number | null
  /** Only a primary reports its timeline. */
  readonly timeline: number | null
}

export interface Following {
  readonly upstream: Name | null
  /** The standby uses a replication slot that has its name. */
  readonly withSlot?: boolean
  /** The standby has a `restore_command`. */
  readonly withArchive?: boolean
}

export interface Commit {
  /** The commit record ends at or before this position. */
  readonly end: number
  isAcknowledged(): boolean
}

export interface Lab {
  /** Resolves when the server accepts connections. */
  start(name: Name): Promise<void>
  /** Starts a standby whose replay stalls once it accepts connections. @returns a function that resumes the replay */
  startWithSlowReplay(name: Name): Promise<() => Promise<void>>
  crash(name: Name): Promise<void>
  promote(name: Name): Promise<void>
  follow(name: Name, following: Following): Promise<void>
  createSlot(at: Name, forStandby: Name): Promise<void>
  /** Commits on the primary wait for this standby. */
  waitFor(standby: Name): Promise<void>
  /** Resolves when the commit is on the server's own disk. */
  commit(name: Name): Promise<Commit>
  /** Ends the WAL segment, and waits until it is archived. */
  archive(name: Name): Promise<void>
  /** Takes a crash-consistent copy of an idle server. @returns a function that replaces a stopped server's disk with the copy */
  snapshot(name: Name): Promise<(onto: Name) => Promise<void>>
  /** `postgres --single`. @returns where its shutdown checkpoint begins */
  recoverAlone(name: Name): Promise<number>
  look(name: Name): Promise<Look>
  until(what: string, condition: () => Promise<boolean> | boolean): Promise<void>
  /** Waits long enough for a standby to try its sources of WAL several times. */
  linger(): Promise<void>
  close(): Promise<void>
}

const RULES: Readonly<Record<string, (lab: Lab) => Promise<void>>> = {
  async 'a restarted standby accepts connections before it has replayed its WAL, and has no received position'(lab) {
    await stream(lab, 'standby')
    await lab.commit('primary')
    const { end } = await replicate(lab, 'standby')
    await lab.crash('standby')
    const resume = await lab.startWithSlowReplay('standby')
    await lab.linger()
    const early = await lab.look('standby')
    assert.deepEqual([early.received, early.streams], [null, false])
    assert.ok(early.position < end, `replay is at ${early.position}, and its WAL ends at ${end}`)
    await lab.crash('primary')
    await resume()
    await reaches(lab, 'standby', end)
  },

  async 'a standby cannot stream without the slot that it asks for'(lab) {
    await stream(lab, 'standby')
    await lab.follow('second', { upstream: 'standby', withSlot: true })
    await lab.start('second')
    const { end } = await replicate(lab, 'standby')
    await lab.linger()
    assert.ok((await lab.look('second')).position < end)
    await lab.createSlot('standby', 'second')
    await reaches(lab, 'second', end)
  },

  async 'a standby catches up from another standby without a slot'(lab) {
    await stream(lab, 'standby')
    const { end } = await replicate(lab, 'standby')
    await lab.crash('primary')
    await lab.follow('second', { upstream: 'standby' })
    await lab.start('second')
    await reaches(lab, 'second', end)
  },

  async 'a standby gets finished segments from the archive, which do not count as received'(lab) {
    const archived = await lab.commit('primary')
    await lab.archive('primary')
    const later = await lab.commit('primary')
    await lab.follow('standby', { upstream: null, withArchive: true })
    await lab.start('standby')
    await reaches(lab, 'standby', archived.end)
    await lab.linger()
    const { position, received } = await lab.look('standby')
    assert.ok(position < later.end)
    assert.equal(received, null)
  },

  async 'WAL from the archive confirms no commit'(lab) {
    await lab.follow('standby', { upstream: null, withArchive: true })
    await lab.start('standby')
    await lab.waitFor('standby')
    const commit = await lab.commit('primary')
    await lab.archive('primary')
    await reaches(lab, 'standby', commit.end)
    await lab.linger()
    assert.equal(commit.isAcknowledged(), false)
  },

  async 'the archive leads a standby onto a new timeline, and keeps a promotion from using its number again'(lab) {
    await stream(lab, 'standby')
    await replicate(lab, 'standby')
    await lab.archive('primary')
    await replicate(lab, 'standby')
    await lab.crash('primary')
    await lab.promote('standby')
    const { end } = await lab.commit('standby')
    await lab.archive('standby')
    await lab.follow('second', { upstream: null, withArchive: true })
    await lab.start('second')
    await reaches(lab, 'second', end)
    await lab.promote('second')
    assert.equal((await lab.look('second')).timeline, 3)
  },

  async 'a primary with a reverted disk opens on its old timeline, behind its standby'(lab) {
    await stream(lab, 'standby')
    const revert = await lab.snapshot('primary')
    await lab.commit('primary')
    await lab.archive('primary')
    const { end } = await replicate(lab, 'standby')
    await lab.crash('primary')
    await revert('primary')
    await lab.start('primary')
    await lab.waitFor('standby')
    const commit = await lab.commit('primary')
    await lab.linger()
    const [primary, standby] = [await lab.look('primary'), await lab.look('standby')]
    assert.deepEqual([primary.isStandby, primary.timeline], [false, 1])
    assert.ok(primary.position < end && standby.position >= end)
    assert.equal(commit.isAcknowledged(), false)
  },

  async 'crash recovery adds WAL, so a reverted primary can seem to be ahead of a standby that has more commits'(lab) {
    await stream(lab, 'standby')
    const revert = await lab.snapshot('primary')
    await replicate(lab, 'standby')
    await lab.crash('primary')
    await revert('primary')
    const checkpoint = await lab.recoverAlone('primary')
    assert.ok(checkpoint > (await lab.look('standby')).position)
  },

  async 'a standby whose WAL receiver was stopped confirms nothing, and keeps its received position'(lab) {
    await stream(lab, 'standby')
    await lab.waitFor('standby')
    const first = await replicate(lab, 'standby')
    await lab.until('the first commit is acknowledged', () => first.isAcknowledged())
    await lab.follow('standby', { upstream: null })
    await lab.until('the receiver has ended', async () => !(await lab.look('standby')).streams)
    const { received } = await lab.look('standby')
    const second = await lab.commit('primary')
    await lab.linger()
    assert.equal(second.isAcknowledged(), false)
    assert.ok(received !== null && received >= first.end)
    assert.equal((await lab.look('standby')).received, received)
    await lab.follow('standby', { upstream: 'primary' })
    await lab.until('the second commit is acknowledged', () => second.isAcknowledged())
  },

  async 'a clone of a primary takes writes beside it, on the same timeline'(lab) {
    await (await lab.snapshot('primary'))('second')
    await lab.start('second')
    for (const name of ['primary', 'second'] as const) {
      const commit = await lab.commit(name)
      await lab.until(`${name} acknowledges`, () => commit.isAcknowledged())
      assert.equal((await lab.look(name)).timeline, 1)
    }
  },
}

/** Registers one test for each rule, each with a new lab. */
export function postgresContract(subject: string, open: () => Promise<Lab>): void {
  for (const [title, rule] of Object.entries(RULES))
    void test(`${subject}: ${title}`, async () => {
      const lab = await open()
      try {
        await rule(lab)
      } finally {
        await lab.close()
      }
    })
}

async function stream(lab: Lab, name: Name): Promise<void> {
  await lab.start(name)
  await replicate(lab, name)
  await lab.until(`${name} streams`, async () => (await lab.look(name)).streams)
}

async function replicate(lab: Lab, name: Name): Promise<Commit> {
  const commit = await lab.commit('primary')
  await reaches(lab, name, commit.end)
  return commit
}

function reaches(lab: Lab, name: Name, position: number): Promise<void> {
  return lab.until(`${name} replays up to ${position}`, async () => (await lab.look(name)).position >= position)
}
