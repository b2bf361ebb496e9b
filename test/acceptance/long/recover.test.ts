import assert from 'node:assert/strict'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { folderName } from '../../../src/raft/node/options.ts'
import { Cluster } from '../../harness/cluster.ts'
import { type RunOptions, run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { assertNoBug } from '../../support/looks.ts'
import { story, withLogs } from '../../support/story.ts'

const LIMIT_MS = 120_000
const STORY_MS = 480_000
const REPLACED = /recover has replaced this member's Raft group/

let cluster: Cluster
let rows = 0
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, STORY_MS)

const raftOf = ({ config }: Member) => config['raft'] as { data_dir: string; self_addr: string }
const othersThan = (...some: readonly Member[]): Member[] => cluster.members.filter((one) => !some.includes(one))
const kill = (members: readonly Member[]) => Promise.all(members.map((member) => member.killHost()))
const start = (members: readonly Member[]) => Promise.all(members.map((member) => member.start()))

async function on(member: Member, words: string, options: RunOptions = {}) {
  const args = ['-c', member.configFile, ...words.split(' ')]
  const { code, stdout, stderr } = await run(cluster, cluster.programs.ctl, args, { limitMs: LIMIT_MS, ...options })
  return { code, text: (stdout + stderr).replace(/\s+/g, ' ') }
}

function shows(member: Member, command: string, wanted: RegExp): Promise<unknown> {
  return until(`${command} on ${member.name} shows ${wanted}`, LIMIT_MS, async () => {
    assert.match((await on(member, command)).text, wanted)
    return true
  })
}

async function refused(member: Member, reason: RegExp, options: RunOptions = {}): Promise<void> {
  const logs = readdirSync(raftOf(member).data_dir)
  const { code, text } = await on(member, options.stdin ? 'recover' : 'recover --force', options)
  assert.match(text, reason)
  assert.deepEqual([code, readdirSync(raftOf(member).data_dir)], [1, logs])
}

async function write(primary: Member): Promise<void> {
  rows += 1
  await primary.sql('INSERT INTO kept VALUES ($1)', [rows])
}

/** Waits until strict mode is in force and each member has every row. @returns the primary */
async function whole(): Promise<Member> {
  const primary = await cluster.healthy(LIMIT_MS)
  await until('strict mode is in force, and all standbys vote', LIMIT_MS, async () => {
    const config = (await primary.rest('GET', '/config'))?.json as Record<string, unknown>
    assert.deepEqual([config['synchronous_mode_strict'], config['strict_mode_suspended']], [true, undefined])
    assert.equal(config['max_timelines_history'], 77)
    const voters = await primary.sql("SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'")
    return voters.length === cluster.members.length - 1
  })
  await write(primary)
  for (const member of cluster.members)
    await until(`${member.name} has every row`, LIMIT_MS, async () => (await member.sql('TABLE kept')).length === rows)
  return primary
}

async function recover(survivor: Member): Promise<string> {
  await shows(survivor, 'status', /matriarchctl recover/)
  await shows(survivor, 'list', /matriarchctl recover/)
  const began = performance.now()
  const { code, text } = await on(survivor, 'recover', { stdin: 'orders\n' })
  assert.equal(code, 0, text)
  await write(survivor)
  process.stdout.write(`# a write ${Math.round((performance.now() - began) / 1000)} s after the start of recover\n`)
  assert.equal((await survivor.sql('TABLE kept')).length, rows)
  await shows(survivor, 'why', /Disaster recovery at \S+ \S+ .*Why: matriarchctl recover founded/)
  return text
}

/**
 * Waits until these members, which `matriarchctl recover` has excluded, have stopped PostgreSQL and stay out of the cluster.
 * @param sizes the size of each member's log before it was started
 */
async function fenced(members: readonly Member[], sizes: readonly number[]): Promise<void> {
  for (const [i, member] of members.entries()) {
    await until(`${member.name} stays out`, LIMIT_MS, () => REPLACED.test(member.logSince(sizes[i])))
    await until(`PostgreSQL of ${member.name} is stopped`, LIMIT_MS, () => member.postmasterPid() === null)
  }
}

async function recoveredAt(member: Member): Promise<number> {
  const answer = await until('it answers routers', LIMIT_MS, () => member.rest('GET', '/routing-status'))
  return (answer.json as { recovered_at: number }).recovered_at
}

async function takeBack(survivor: Member, members: readonly Member[]): Promise<void> {
  for (const member of members) {
    const { code, text } = await on(survivor, `raft add ${raftOf(member).self_addr}`)
    assert.equal(code, 0, text)
  }
}

function withCluster(members: readonly string[]): void {
  before(async () => {
    rows = 0
    cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'orders',
      members,
      timing: { ttl: 20, loopWait: 1, retryTimeout: 8 },
      store: 'raft',
      purpose: 'recover',
      dcs: {
        synchronous_mode: 'quorum',
        synchronous_mode_strict: true,
        fast_failover: true,
        max_timelines_history: 77,
      },
    })
    try {
      await start(cluster.members)
      await (await cluster.healthy(LIMIT_MS)).sql('CREATE TABLE kept (id int)')
    } catch (error) {
      throw withLogs(error, cluster)
    }
  })
  after(() => cluster?.destroy())
}

describe('two of three hosts are lost', () => {
  withCluster(['n1', 'n2', 'n3'])

  told(
    'if only the primary survives, it takes writes again after matriarchctl recover, and the two lost hosts start no PostgreSQL when they return together',
    async () => {
      const survivor = await whole()
      await refused(survivor, /3 of 3 Raft voters answer/)
      const lost = othersThan(survivor)
      await kill(lost)
      await shows(survivor, 'status', /matriarchctl recover/)
      await refused(survivor, /Type the name of the cluster.*Nothing was changed/, { stdin: 'other\n' })
      assert.doesNotMatch(await recover(survivor), /sent only to other hosts/)
      await shows(survivor, 'status', /commits have only one copy/)

      const sizes = lost.map((member) => member.logSize())
      await start(lost)
      await fenced(lost, sizes)
      await shows(survivor, 'status', /stays out with its Raft log from before matriarchctl recover/)
      await refused(lost[0] as Member, /already recovered/)
      // The two returned hosts remember that `recover` has excluded them, even while the recovered member is down.
      await kill(cluster.members)
      await start(lost)
      for (const member of lost) await shows(member, 'status', REPLACED)
      for (const [i, member] of lost.entries())
        assert.doesNotMatch(member.logSince(sizes[i]), /leads the group|postmaster pid/)
      await survivor.start()
      await cluster.writable(LIMIT_MS)
      await takeBack(survivor, lost)
    },
  )

  told(
    'if only a replica survives, matriarchctl recover makes it writable, also when the command is killed and repeated',
    async () => {
      const primary = await whole()
      const [survivor, other] = othersThan(primary) as [Member, Member]
      await primary.killHost()
      other.signalAgent('SIGKILL')
      await shows(survivor, 'status', /matriarchctl recover/)
      // For one election timeout the surviving member still thinks that its Raft group has a leader. `recover` would then give another refusal
      // than the one tested here.
      await shows(survivor, 'raft status', /No member leads the group/)
      await refused(survivor, /PostgreSQL at .* runs as a standby, so that host is not lost/)
      await other.killHost()
      const killed = await on(survivor, 'recover --force', { killAt: /Founded/ })
      assert.match(killed.text, new RegExp(`May be lost: commits that ${primary.name} sent only to other hosts`))
      const again = await on(survivor, 'recover --force')
      assert.match(again.text, /An earlier run has founded.*Success/)
      await write(survivor)
      for (const member of [primary, other]) {
        const folder = join(raftOf(member).data_dir, folderName(raftOf(member).self_addr))
        for (const path of [member.dataDir, folder]) rmSync(path, { recursive: true })
        await member.start()
      }
    },
  )

  told(
    'if matriarchctl recover has made one replica the primary after a power cut, and the other two hosts elect their own primary while its agent is frozen, those two stop PostgreSQL once that agent answers',
    async () => {
      const primary = await whole()
      const survivor = othersThan(primary).at(-1) as Member
      const lost = othersThan(survivor)
      await kill(cluster.members)
      await survivor.start()
      await recover(survivor)

      survivor.signalAgent('SIGSTOP')
      const sizes = lost.map((member) => member.logSize())
      await start(lost)
      const stray = await until('the old majority takes a write', LIMIT_MS, async () => {
        const answers = await Promise.all(lost.map((member) => member.rest('GET', '/primary')))
        const found = lost.find((_, i) => answers[i]?.status === 200)
        await found?.sql('INSERT INTO kept VALUES (-1)')
        return found
      })
      // Earlier tests have run `matriarchctl recover` on this cluster too, so the test compares with the time of the last of those runs.
      const before = await recoveredAt(stray)
      survivor.signalAgent('SIGCONT')
      assert.ok((await recoveredAt(survivor)) > before)
      await fenced(lost, sizes)
      assert.equal(await cluster.writable(LIMIT_MS), survivor)
      assert.equal((await survivor.sql('TABLE kept')).length, rows)
      const { code, text } = await on(survivor, `raft add ${raftOf(stray).self_addr}`)
      assert.equal(code, 1)
      assert.match(text, /is on timeline \d+, which began after the recovery/)
      for (const member of lost) {
        await member.stop(LIMIT_MS)
        rmSync(member.dataDir, { recursive: true })
      }
      const stopped = lost.map((member) => member.logSize())
      await start(lost)
      await until('both listen again', LIMIT_MS, () =>
        lost.every((member, i) => /stays out/.test(member.logSince(stopped[i]))),
      )
      await takeBack(survivor, lost)
      await whole()
      assertNoBug(cluster)
    },
  )
})

describe('two of four hosts are lost', () => {
  withCluster(['n1', 'n2', 'n3', 'n4'])

  told(
    'matriarchctl recover is refused on the surviving member with less WAL and works on the one with more, which the other then follows',
    async () => {
      const primary = await whole()
      const [behind, ahead, other] = othersThan(primary) as [Member, Member, Member]
      await behind.killHost()
      await write(primary)
      await until('the row has arrived', LIMIT_MS, async () => (await ahead.sql('TABLE kept')).length === rows)
      await kill([primary, other])
      await behind.start()
      await shows(behind, 'status', /matriarchctl recover/)
      await refused(behind, new RegExp(`${ahead.name} has more WAL`))
      assert.match(await recover(ahead), new RegExp(`It is followed by ${behind.name}`))
      await until('it has every row', LIMIT_MS, async () => (await behind.sql('TABLE kept')).length === rows)
      assertNoBug(cluster)
    },
  )
})
