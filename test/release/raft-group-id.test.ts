import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { RaftClient } from '../../src/raft/client/client.ts'
import { Session } from '../../src/raft/client/session.ts'
import { RaftNode } from '../../src/raft/node/node.ts'
import { folderName } from '../../src/raft/node/options.ts'
import { buildRelease, lacksCommit } from '../harness/checkouts.ts'
import { startProgram } from '../harness/processes.ts'
import { until } from '../harness/wait.ts'
import { budget, freePorts, LogBook, systemClock, systemRandom } from '../support/real.ts'

/** The last release without group IDs. */
const RELEASE = '3666aeb3'
const LIMIT_MS = 60_000
const skip = lacksCommit(RELEASE)
const deps = { clock: systemClock, random: systemRandom, log: new LogBook() }
const folder = mkdtempSync(join(tmpdir(), 'matriarch-group-id-'))
const release = join(folder, 'release')

before(() => (skip ? undefined : buildRelease(RELEASE, release)))
after(() => rmSync(folder, { recursive: true, force: true }))

/** One Raft voter, which runs either as a witness of the old release `RELEASE` or as a Raft node of the current code. */
class Voter {
  readonly address: string
  readonly #port: number
  readonly #partners: readonly string[]
  #stop = async (): Promise<unknown> => null

  constructor(port: number, all: readonly number[]) {
    this.address = `127.0.0.1:${port}`
    this.#port = port
    this.#partners = all.filter((one) => one !== port).map((one) => `127.0.0.1:${one}`)
  }

  get releaseLog(): string {
    return readFileSync(join(folder, `${this.#port}.log`), 'utf8')
  }

  async runRelease(): Promise<void> {
    await this.stop()
    const file = join(folder, `${this.#port}.yml`)
    const raft = { self_addr: this.address, partner_addrs: this.#partners, data_dir: folder }
    writeFileSync(file, JSON.stringify({ raft }))
    const program = await startProgram([join(release, 'bin/matriarch'), 'raft-controller', file], {
      logFile: join(folder, `${this.#port}.log`),
      cwd: folder,
      user: null,
      env: { MATRIARCH_NODE: process.execPath },
    })
    this.#stop = () => {
      program.signal('SIGKILL')
      return program.ended
    }
  }

  async runCurrent(): Promise<RaftNode> {
    await this.stop()
    const place = { selfAddress: this.address, bind: { host: '127.0.0.1', port: this.#port }, dataDir: folder }
    const started = await RaftNode.start({ ...place, partners: this.#partners, password: null, tls: null }, deps)
    if (started.kind !== 'started') return assert.fail(started.text)
    this.#stop = () => started.node.stop()
    return started.node
  }

  async stop(): Promise<void> {
    await this.#stop()
    this.#stop = async () => null
  }

  async loseDisk(): Promise<void> {
    await this.stop()
    rmSync(join(folder, folderName(this.address)), { recursive: true })
  }

  async asClient<T>(work: (client: RaftClient) => Promise<T>): Promise<T> {
    const client = await RaftClient.create({ addresses: [this.address], password: null }, deps)
    try {
      return await work(client)
    } finally {
      await client.close()
    }
  }

  put(key: string): Promise<unknown> {
    const branches = [{ conditions: [], changes: [{ kind: 'put', key, value: '', lease: null }] }] as const
    return this.asClient((client) =>
      until(`${this.address} writes ${key}`, LIMIT_MS, async () => {
        return (await new Session(client).transact({ branches }, budget(5000))).kind === 'carried-out'
      }),
    )
  }

  /** Waits until the group has this many voters. A successful write does not show that, because a member that has joined can write before it votes. */
  awaitVoters(count: number): Promise<unknown> {
    return this.asClient((client) =>
      until(`${this.address} knows ${count} voters`, LIMIT_MS, async () => {
        const status = await client.ask({ do: 'status' }, budget(5000))
        const members = status.kind === 'answer' ? (status.body['members'] as readonly { voter: boolean }[]) : []
        return members.filter(({ voter }) => voter).length === count
      }),
    )
  }

  keys(): Promise<readonly string[]> {
    return this.asClient((client) =>
      until(`${this.address} reads`, LIMIT_MS, async () => {
        const read = await client.read('/', budget(5000))
        return read.kind === 'keys' && read.keys.map(({ key }) => key).sort()
      }),
    )
  }
}

async function releasedGroup(t: TestContext): Promise<readonly [Voter, Voter, Voter]> {
  const ports = (await freePorts(3)).toSorted((one, other) => one - other)
  const voters = ports.map((port) => new Voter(port, ports))
  t.after(() => Promise.all(voters.map((voter) => voter.stop())))
  for (const voter of voters) await voter.runRelease()
  for (const voter of voters) await voter.put('/released')
  for (const voter of voters) await voter.awaitVoters(voters.length)
  return voters as [Voter, Voter, Voter]
}

test('a Raft group of an old release gets a group ID in a rolling upgrade, and keeps it over a rollback', {
  skip,
}, async (t) => {
  const [first, second, third] = await releasedGroup(t)
  const upgraded = await first.runCurrent()
  const id = await until('the group has an ID', LIMIT_MS, () => upgraded.replica.group)
  await second.put('/mixed')
  for (const voter of [first, second, third]) assert.deepEqual(await voter.keys(), ['/mixed', '/released'])

  await first.runRelease()
  await first.put('/rolled-back')
  for (const voter of [first, second, third]) {
    const node = await voter.runCurrent()
    assert.deepEqual(await voter.keys(), ['/mixed', '/released', '/rolled-back'])
    assert.equal(node.replica.group, id)
  }
  for (const voter of [first, second, third]) await voter.stop()
  for (const voter of [first, second, third]) {
    assert.equal((await voter.runCurrent()).replica.group, id, 'the ID is known without a leader')
    await voter.stop()
  }
})

test('a voter that was down while the upgrade gave its Raft group an ID joins that group again', {
  skip,
}, async (t) => {
  const [first, second, late] = await releasedGroup(t)
  await late.stop()
  const upgraded = await first.runCurrent()
  const other = await second.runCurrent()
  const id = await until('the group has an ID', LIMIT_MS, () => {
    const seen = [upgraded, other].map(({ replica, joinProgress: arrival }) => ({ ...replica.raft.status, arrival }))
    return upgraded.replica.group ?? assert.fail(JSON.stringify(seen))
  })
  const node = await late.runCurrent()
  assert.deepEqual(await late.keys(), ['/released'])
  assert.equal(node.replica.group, id)
})

test('if two voters lose their disks and found a new Raft group, the third voter, whose log has no group ID, does not join it, whether it runs the old release or the current code', {
  skip,
}, async (t) => {
  const [first, second, survivor] = await releasedGroup(t)
  await survivor.stop()
  for (const voter of [first, second]) await voter.loseDisk()
  const founder = await first.runCurrent()
  await second.runCurrent()
  await first.put('/new')

  await survivor.runRelease()
  await until('the release is refused', LIMIT_MS, () => survivor.releaseLog.includes('belongs to another group'))
  const node = await survivor.runCurrent()
  await until('it stays out', LIMIT_MS, () => JSON.stringify(node.joinProgress).includes('stays out'))
  const { voters, learners } = founder.replica.raft.log.membership
  assert.equal(voters.length + learners.length, 2)
  assert.deepEqual(founder.outsiders, [survivor.address])
})
