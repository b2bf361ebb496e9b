import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { until } from '../harness/wait.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'

const TIMING = { ttl: 20, loopWait: 2, retryTimeout: 3 }
const HEAL_MS = 60_000

let cluster: Cluster
const told = (title: string, tell: (cluster: Cluster) => Promise<void>): void => story(title, () => cluster, tell)

interface StoryDocument {
  readonly commits: { readonly lost: string; readonly stopped_at_least_ms: number; readonly stopped_at_most_ms: number }
  readonly kind: string
  readonly leader_before: string | null
  readonly leader_after: string | null
  readonly why: string
  readonly rule: { readonly rule: string } | null
  readonly considered: readonly { readonly member: string; readonly verdict: string }[]
  readonly took: readonly { readonly what: string; readonly ms: number }[]
}

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'why',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    purpose: 'why',
  })
  try {
    await cluster.bootstrap(HEAL_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

told('after a switchover, matriarchctl why says that it was requested, and from which member to which', async () => {
  const from = await cluster.healthy(HEAL_MS)
  const to = cluster.members.find((member) => member !== from)
  const answer = await from.rest('POST', '/switchover', { leader: from.name, candidate: to?.name ?? '' }, 30_000)
  assert.equal(answer?.status, 200, answer?.text)
  await cluster.healthy(HEAL_MS)
  const [story] = await lastStories()
  assert.deepEqual([story?.kind, story?.leader_before, story?.leader_after], ['switchover', from.name, to?.name])
  // On a busy machine the shutdown of PostgreSQL may have to wait for a process, and then both the log and `why` say so.
  const waits = [...from.logSince().matchAll(/the shutdown of PostgreSQL waits for (.+)/g)].map(([, what]) => what)
  const endings = ['', ...waits.map((what) => ` ${from.name} reported: the shutdown of PostgreSQL waits for ${what}.`)]
  const expected = endings.map((ending) => `A switchover from ${from.name} to ${to?.name} was asked for.${ending}`)
  assert.ok(expected.includes(story?.why ?? ''), `"${story?.why}" is none of ${JSON.stringify(expected)}`)
  assert.equal(story?.rule?.rule, 'promote-by-acquiring')
})

told('after a refused switchover, matriarchctl why names the candidate and says that it did not answer', async () => {
  const leader = await cluster.healthy(HEAL_MS)
  const other = cluster.members.find((member) => member !== leader)
  other?.signalAgent('SIGSTOP')
  try {
    const answer = await leader.rest(
      'POST',
      '/switchover',
      { leader: leader.name, candidate: other?.name ?? '' },
      30_000,
    )
    assert.notEqual(answer?.status, 200)
  } finally {
    other?.signalAgent('SIGCONT')
  }
  await cluster.healthy(HEAL_MS)
  const { stdout } = await ctl(cluster, ['why', '--since', '1m'])
  assert.match(stdout, new RegExp(`considered ${other?.name}: does not answer`))
})

told(
  "after the primary's host is killed, matriarchctl why names the rule of the promotion, the members that were considered and the duration of the failover",
  async () => {
    const from = await cluster.healthy(HEAL_MS)
    await from.killHost()
    const others = cluster.members.filter((member) => member !== from)
    await cluster.writable(HEAL_MS, { otherThan: from })
    // The agent journals a promotion after PostgreSQL has finished it, and the rule at the end of the cycle.
    const story = await until('the journal has the whole failover', HEAL_MS, async () => {
      const [last] = await lastStories()
      const isPromoted = last?.took.some(({ what }) => what === 'from the first sign to a new primary')
      return last?.leader_before === from.name && last.rule !== null && isPromoted && last
    })
    assert.deepEqual([story.kind, story.leader_before], ['failover', from.name])
    assert.ok(others.some(({ name }) => name === story.leader_after))
    assert.equal(story.rule?.rule, 'promote-by-acquiring')
    // The old leader's journal is unreachable together with its host, so `why` can only say that the leader key was gone.
    assert.match(story.why, new RegExp(`^The leader lock of ${from.name} was gone. .* may .* journal cannot be read`))
    const verdicts = new Map(story.considered.map(({ member, verdict }) => [member, verdict]))
    assert.equal(verdicts.get(from.name), 'unreachable')
    const third = others.find(({ name }) => name !== story.leader_after)
    assert.match(verdicts.get(third?.name ?? '') ?? '', /^(equal|behind)$/)
    assert.ok(
      story.took.some(({ what, ms }) => what === 'from the first sign to a new primary' && ms > 0 && ms < 30_000),
    )
    const { stdout, code } = await ctl(cluster, ['why'])
    assert.equal(code, 0)
    assert.match(stdout, new RegExp(`${from.name} gave no journal`))
    assert.match(stdout, /^ {2}Rule: promote-by-acquiring at /m)
    assert.match(
      stdout,
      /^Failover at .*\n {2}Commits stopped: between .*\n {2}Commits lost: (unknown|none that waited)/,
    )
  },
)

told('after all agents were restarted, matriarchctl why still shows the earlier switchover and failover', async () => {
  for (const member of cluster.members) {
    if (member.isRunning) await member.stop(30_000)
    await member.start()
  }
  await cluster.healthy(HEAL_MS)
  const { stdout } = await ctl(cluster, ['why', '--json', '--since', '10m'])
  const { stories } = JSON.parse(stdout) as { stories: StoryDocument[] }
  const { commits } = stories.find(({ kind }) => kind === 'switchover') ?? assert.fail()
  assert.equal(commits.lost, 'none', stdout)
  assert.ok(commits.stopped_at_least_ms > 0 && commits.stopped_at_most_ms >= commits.stopped_at_least_ms, stdout)
  assert.ok(stories.some(({ kind }) => kind === 'failover'))
})

told(
  "after the leader's agent was killed and restarted, matriarchctl why says that this agent no longer renewed the lease, and that the lease guard killed PostgreSQL",
  async () => {
    const leader = await cluster.healthy(HEAL_MS)
    leader.signalAgent('SIGKILL')
    await cluster.writable(HEAL_MS, { otherThan: leader })
    await leader.start()
    await cluster.healthy(HEAL_MS)
    const { stdout } = await ctl(cluster, ['why'])
    const journal = await leader.rest('GET', '/journal')
    assert.match(
      stdout,
      new RegExp(`^ {2}Why: The agent of ${leader.name} no longer renewed the lease: .*lease guard`, 'm'),
      `${stdout}\nIn the journal of ${leader.name}: ${JSON.stringify(journal)}`,
    )
    assert.ok(
      stdout.indexOf('the lease guard killed PostgreSQL,') <
        stdout.indexOf(`saw that the leader lock of ${leader.name} is gone`),
      stdout,
    )
    assert.match(leader.logSince(), /The lease guard has killed PostgreSQL \(pid \d+\) at /)
  },
)

async function lastStories(): Promise<readonly StoryDocument[]> {
  const { stdout, stderr, code } = await ctl(cluster, ['why', '--json'])
  assert.equal(code, 0, stderr)
  return (JSON.parse(stdout) as { stories: StoryDocument[] }).stories
}
