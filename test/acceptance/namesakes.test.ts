import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl, run } from '../harness/ctl.ts'
import type { Member } from '../harness/member.ts'
import { processTitle, processTree, signalAll } from '../harness/processes.ts'
import { until } from '../harness/wait.ts'
import { testStore } from '../support/store.ts'
import { story } from '../support/story.ts'

/** The ttl is longer than any test here suspends an agent, even on a slow machine. */
const TIMING = { ttl: 20, loopWait: 1, retryTimeout: 3 }
const LIMIT_MS = 60_000
const OWN_NAMESPACES = 'unshare --user --map-current-user --pid --ipc --fork --kill-child --mount-proc'.split(' ')

let cluster: Cluster
let original: Member
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)
const isPrimary = async (member: Member): Promise<boolean> => (await member.rest('GET', '/primary'))?.status === 200

beforeEach(async () => {
  const options = { checkout: process.cwd(), store: testStore(), timing: TIMING }
  cluster = await Cluster.create({ ...options, scope: 'namesakes', members: ['n1'], purpose: 'namesakes' })
  await cluster.bootstrap(LIMIT_MS)
  original = cluster.member('n1')
})

afterEach(() => cluster?.destroy())

/** Copies the member `original` as a disk snapshot of its running host would. The copy has the same name, but other addresses. */
async function cloneOfOriginal(): Promise<Member> {
  const clone = await cluster.addMember('n1', 'clone')
  clone.writeConfig()
  const server = processTree(original.postmasterPid() as number)
  signalAll(server, 'SIGSTOP')
  try {
    execFileSync('cp', ['-a', original.dataDir, clone.dataDir])
  } finally {
    signalAll(server, 'SIGCONT')
  }
  execFileSync('rm', [join(clone.dataDir, 'postmaster.pid')])
  return clone
}

told(
  "a cloned member with the leader's name starts no PostgreSQL while the leader's agent does not answer, and exits with an error once that agent answers",
  async () => {
    const clone = await cloneOfOriginal()
    original.signalAgent('SIGSTOP')
    await clone.start()
    await until('the clone waits or starts', LIMIT_MS, async () =>
      /Waiting for the key|postmaster pid/.test(clone.logSince()),
    )
    original.signalAgent('SIGCONT')
    assert.doesNotMatch(clone.logSince(), /postmaster pid/)
    assert.deepEqual(await clone.agentEnd(), { code: 1, signal: null })
    assert.match(clone.logSince(), /there is already a node named 'n1' running/)
    await until('the original leads', LIMIT_MS, () => isPrimary(original))
  },
)

told(
  'in a paused cluster, status reports two primaries when a cloned member runs beside the leader of the same name; after a resume one of them is demoted',
  async () => {
    assert.equal((await ctl(cluster, ['pause', '--wait'])).code, 0)
    const clone = await cloneOfOriginal()
    original.signalAgent('SIGSTOP')
    await clone.start()
    await until('the clone has read the key', LIMIT_MS, async () => /Waiting for the key|PAUSE/.test(clone.logSince()))
    // Deleting the member key saves the wait for its expiry. The leader key stays, with the name that both members have.
    await cluster.store.delete(cluster.key('members/n1'))
    await until(
      'the clone has the name',
      LIMIT_MS,
      async () => (await clone.rest('GET', '/liveness')) !== null && /PAUSE/.test(clone.logSince()),
    )
    original.signalAgent('SIGCONT')
    const pgCtl = join(cluster.programs.postgresBin, 'pg_ctl')
    const options = `-p ${clone.pgPort} -k ${clone.folder}`
    await run(cluster, pgCtl, ['start', '-D', clone.dataDir, '-o', options, '-l', join(clone.folder, 'server.log')])
    let shown = ''
    await until('status shows both', LIMIT_MS, async () => {
      shown = (await ctl(cluster, ['status'])).stdout
      return shown.includes('TWO PRIMARIES')
    })
    assert.match(shown, /n1 at 127\.0\.0\.1:\d+/)
    assert.equal((await ctl(cluster, ['resume'])).code, 0)
    const inRecovery = async (member: Member) =>
      (await member.sql('SELECT pg_is_in_recovery() AS is').catch(() => []))[0]?.['is']
    await until(
      'one is a standby',
      LIMIT_MS,
      async () => (await inRecovery(original)) === true && (await isPrimary(clone)),
    )
    assert.match(original.logSince(), /another agent named 'n1' runs at/)
  },
)

told(
  'an agent that restarts in another PID namespace, as in a new container, starts no PostgreSQL until the last process of the old server has exited',
  async () => {
    const server = processTree(original.postmasterPid() as number)
    const straggler = server.find((pid) => processTitle(pid).includes('checkpointer')) as number
    const pidFile = (): string => readFileSync(join(original.dataDir, 'postmaster.pid'), 'utf8')
    const before = pidFile()
    signalAll([straggler], 'SIGSTOP')
    try {
      original.signalAgent('SIGKILL')
      await original.agentEnd()
      signalAll(
        server.filter((pid) => pid !== straggler),
        'SIGKILL',
      )
      const from = original.logSize()
      original.useAgent([...OWN_NAMESPACES, cluster.programs.agent, '{cfg}'])
      await original.start()
      await until('the agent waits or goes on', LIMIT_MS, async () =>
        /still uses|Lock owner/.test(original.logSince(from)),
      )
      assert.match(
        original.logSince(from),
        /Waiting for .*\.data\.lock: an agent or PostgreSQL process in another container/,
      )
      assert.equal(pidFile(), before)
    } finally {
      signalAll([straggler], 'SIGKILL')
    }
    await until('it leads again', LIMIT_MS, () => isPrimary(original))
  },
)
