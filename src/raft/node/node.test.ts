import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { budget, freePorts, LogBook, systemClock, systemRandom } from '../../../test/support/real.ts'
import { Wire } from '../../../test/support/relays.ts'
import type { Clock } from '../../ports/clock.ts'
import { Session } from '../client/session.ts'
import type { Message, Write } from '../core/types.ts'
import { foundingSnapshotData } from '../replica/group.ts'
import { makeNodeId } from '../replica/identity.ts'
import { StorageError } from '../storage/files.ts'
import { Storage } from '../storage/storage.ts'
import { Mesh } from '../transport/mesh.ts'
import { Driver } from './driver.ts'
import { RaftNode } from './node.ts'
import { folderName } from './options.ts'

const log = new LogBook()
const deps = { clock: systemClock, random: systemRandom, log }
const pause = (ms: number) => systemClock.sleep(ms, budget(ms + 1000).signal)

async function until(what: string, holds: () => boolean): Promise<void> {
  for (let i = 0; i < 300 && !holds(); i += 1) await pause(30)
  assert.ok(holds(), `${what}\n${log.lines.slice(-20).join('\n')}`)
}

/** Members of one group on neighbouring ports, each with its own folder. */
class Group {
  readonly folder = mkdtempSync(join(tmpdir(), 'raft-node-'))
  readonly nodes = new Map<number, RaftNode>()
  /** A member listens on the port given here, if that differs from its advertised port. */
  readonly binds = new Map<number, number>()
  readonly learners = new Set<number>()
  clock: Clock = systemClock
  readonly #ports: readonly number[]

  constructor(t: TestContext, ports: readonly number[]) {
    this.#ports = ports
    t.after(async () => {
      await Promise.all([...this.nodes.values()].map((node) => node.stop()))
      rmSync(this.folder, { recursive: true, force: true })
    })
  }

  async attempt(port: number) {
    const selfAddress = `127.0.0.1:${port}`
    const partners = this.#ports.filter((one) => one !== port).map((one) => `127.0.0.1:${one}`)
    const bind = { host: '127.0.0.1', port: this.binds.get(port) ?? port }
    return RaftNode.start(
      {
        selfAddress,
        bind,
        partners,
        dataDir: this.folder,
        staysLearner: this.learners.has(port),
        password: null,
        tls: null,
      },
      { ...deps, clock: this.clock },
    )
  }

  async start(port: number): Promise<RaftNode> {
    const started = await this.attempt(port)
    if (started.kind !== 'started') return assert.fail(started.text)
    this.nodes.set(port, started.node)
    return started.node
  }

  async stop(port: number): Promise<void> {
    await this.nodes.get(port)?.stop()
    this.nodes.delete(port)
  }

  folderOf(port: number): string {
    return join(this.folder, folderName(`127.0.0.1:${port}`))
  }

  get allArrived(): boolean {
    return [...this.nodes.values()].every(({ joinProgress }) => joinProgress.kind === 'arrived')
  }
}

async function put(node: RaftNode, key: string, value: string): Promise<void> {
  const changes = [{ kind: 'put', key, value, lease: null }] as const
  const outcome = await new Session(node.access).transact({ branches: [{ conditions: [], changes }] }, budget(5000))
  assert.equal(outcome.kind, 'carried-out', JSON.stringify(outcome))
}

async function get(node: RaftNode, key: string): Promise<string | null> {
  assert.equal(await node.access.whenCurrent(budget(5000)), null)
  return node.replica.kvs.get(key)?.value ?? null
}

test('a minority of the configured members founds no group, a majority does, and a member that starts later joins that group', async (t) => {
  const ports = (await freePorts(3)).toSorted((one, other) => one - other)
  const [founder = 0, follower = 0, late = 0] = ports
  const group = new Group(t, ports)
  const first = await group.start(founder)
  await pause(800)
  assert.match(JSON.stringify(first.joinProgress), /2 of .* must be there/)
  const second = await group.start(follower)
  await until('two have arrived', () => group.allArrived)
  await put(second, 'k', '1')
  const third = await group.start(late)
  await until('the third has a vote', () => group.allArrived)
  assert.equal(await get(third, 'k'), '1')
  assert.equal(third.replica.raft.log.membership.voters.length, 3)

  // The leader stops, and the others go on.
  const leader = [...group.nodes].find(([, node]) => node.replica.raft.isLeader)?.[0] ?? 0
  await group.stop(leader)
  const [left] = group.nodes.values()
  await put(left as RaftNode, 'k', '2')

  // The former leader comes back at the same address with an empty disk, and so with a new node ID.
  rmSync(group.folderOf(leader), { recursive: true })
  const back = await group.start(leader)
  await until('it has a vote again', () => group.allArrived)
  assert.equal(await get(back, 'k'), '2')
  assert.equal(back.replica.raft.log.membership.voters.length, 3)

  // The keys survive a restart of all members.
  for (const port of ports) await group.stop(port)
  const again = await Promise.all(ports.map((port) => group.start(port)))
  await until('all are back', () => group.allArrived)
  assert.equal(await get(again[0] as RaftNode, 'k'), '2')
})

test('a member founds no group if the addresses of its partners all lead back to itself', async (t) => {
  const [port = 0] = await freePorts(1)
  const dataDir = mkdtempSync(join(tmpdir(), 'raft-node-'))
  const partners = [`127.0.0.2:${port}`, `127.0.0.3:${port}`]
  const bind = { host: null, port }
  const started = await RaftNode.start(
    { selfAddress: `127.0.0.1:${port}`, bind, partners, dataDir, password: null, tls: null },
    deps,
  )
  if (started.kind !== 'started') return assert.fail(started.text)
  t.after(async () => {
    await started.node.stop()
    rmSync(dataDir, { recursive: true, force: true })
  })
  await until('it says why', () => JSON.stringify(started.node.joinProgress).includes('as this member does'))
  assert.deepEqual(started.node.replica.raft.log.membership.voters, [])
})

test('when a fourth member joins and leaves again, the group is back to three voters, and that member can join once more', async (t) => {
  const ports = await freePorts(4)
  const [extra = 0, ...members] = ports.toSorted((one, other) => other - one)
  const group = new Group(t, ports)
  for (const port of members) await group.start(port)
  await until('three have a vote', () => group.allArrived)
  const left = await group.start(extra)
  await until('the fourth has a vote', () => group.allArrived)
  assert.ok(left.hasAskedToJoin)
  assert.equal(await left.leave(budget(5000)), null)
  await group.stop(extra)
  const voters = (): number[] => [...group.nodes.values()].map((node) => node.replica.raft.log.membership.voters.length)
  await until('three voters are left', () => voters().every((count) => count === 3))
  await group.start(extra)
  await until('it has a vote again', () => group.allArrived && voters().every((count) => count === 4))
})

test('a lasting learner founds no group, reads and writes without a vote, and notices that the leader is gone', async (t) => {
  const [port = 0, ...ports] = (await freePorts(4)).toSorted((one, other) => one - other)
  const group = new Group(t, ports)
  group.learners.add(port)
  const early = await group.start(port)
  await until('it waits', () => JSON.stringify(early.joinProgress).includes('to found the group'))
  for (const one of ports) await group.start(one)
  await until('all have arrived', () => group.allArrived)
  await put(early, 'k', '1')

  await group.stop(port)
  const learner = await group.start(port)
  await until('it is back', () => group.allArrived)
  await group.stop(ports[0] ?? 0)
  await put(learner, 'k', '2')
  assert.equal(await get(learner, 'k'), '2')
  const { voters, learners } = learner.replica.raft.log.membership
  assert.deepEqual([voters.length, learners.length], [3, 1])

  for (const one of ports) await group.stop(one)
  await until('it reports no leader', () => learner.replica.raft.leader === null)
})

test('a leader that stops transfers its leadership, so that no election timeout is needed', async (t) => {
  const ports = await freePorts(3)
  const group = new Group(t, ports)
  for (const port of ports) await group.start(port)
  await until('all have a vote', () => group.allArrived)
  const leads = ([, node]: readonly [number, RaftNode]): boolean => node.replica.raft.isLeader
  const [port = 0] = [...group.nodes].find(leads) ?? []
  const received = [...group.nodes.values()].map((node) => t.mock.method(node.replica.raft, 'step').mock)
  await group.stop(port)
  await until('somebody else leads', () => [...group.nodes].some(leads))
  const votes = received.flatMap(({ calls }) => calls.map(({ arguments: [message] }) => message?.body))
  assert.ok(
    votes.some((body) => body?.kind === 'vote' && body.transfer),
    'the election began by a transfer',
  )
})

test('a member fails to start if its log is damaged or its port is in use', async (t) => {
  const [port = 0] = await freePorts(1)
  const group = new Group(t, [port])
  await group.start(port)
  await until('it is alone', () => group.allArrived)
  await put(group.nodes.get(port) as RaftNode, 'k', '1')
  await group.stop(port)
  const [name = ''] = readdirSync(group.folderOf(port)).filter((one) => one.startsWith('log-'))
  const file = join(group.folderOf(port), name)
  const content = readFileSync(file)
  content[content.length - 60] = (content[content.length - 60] ?? 0) ^ 1
  writeFileSync(file, content)
  assert.match(JSON.stringify(await group.attempt(port)), /impossible.*damaged at byte/)

  const server = createServer().listen(port, '127.0.0.1')
  t.after(() => server.close())
  await new Promise<void>((resolve) => server.once('listening', () => resolve()))
  assert.match(JSON.stringify(await group.attempt(port)), /impossible.*EADDRINUSE/)
})

const ID = makeNodeId('a', '1')
const OTHER = makeNodeId('b', '1')
const voteRequest = (term: number): Message => {
  const body = { kind: 'vote', lastIndex: 5, lastTerm: 5, transfer: false } as const
  return { from: OTHER, to: ID, term, body }
}

function driverOn(save: (write: Write) => Promise<void>): { driver: Driver; sent: Message[] } {
  const sent: Message[] = []
  const storage = { id: ID, save, compact: async () => {}, close: async () => {} }
  const random = (): number => 0.5
  const send = (message: Message): boolean => sent.push(message) > 0
  const driver = new Driver(
    { clock: systemClock, log, random, storage, send, onLeader: () => {} },
    { hardState: { term: 0, vote: null }, snapshot: null, entries: [] },
  )
  return { driver, sent }
}

test('while its disk is full a member answers no request for a vote; once there is room, it writes its vote and sends it', async (t) => {
  let full = true
  const written: Write['hardState'][] = []
  const { driver, sent } = driverOn(async (write) => {
    if (full) throw new StorageError('full', 'no space left to write x')
    written.push(write.hardState)
  })
  t.after(() => driver.stop())
  driver.step(voteRequest(7))
  await pause(50)
  driver.step(voteRequest(8))
  await pause(50)
  assert.equal(sent.length, 0)
  assert.ok(log.has('no space left to write x: this member takes no part until there is'))
  full = false
  await until('the vote is sent', () => sent.length > 0)
  assert.deepEqual(written[0], { term: 7, vote: OTHER })
  assert.deepEqual(
    sent.map(({ term, body }) => [term, body.kind]),
    [[7, 'vote-answer']],
  )
})

const systemError = (code: string, syscall: string): Error =>
  Object.assign(new Error(`${code}: ${syscall}`), { code, syscall })

/** A driver on real storage, on which these methods of open files fail with ENOMEM until `recover` is called. */
async function shortOfMemory(t: TestContext, methods: readonly ('write' | 'truncate' | 'datasync')[]) {
  const folder = mkdtempSync(join(tmpdir(), 'raft-memory-'))
  const opened = await Storage.open(folder, ID)
  assert.equal(opened.kind, 'opened')
  const file = await open(join(folder, 'log-1'))
  const mocks = methods.map((name) =>
    t.mock.method(Object.getPrototypeOf(file), name, () => Promise.reject(systemError('ENOMEM', name))),
  )
  await file.close()
  const { driver, sent } = driverOn((write) => opened.storage.save(write))
  t.after(async () => {
    await driver.stop()
    await opened.storage.close()
    rmSync(folder, { recursive: true })
  })
  driver.step(voteRequest(7))
  await until('the write has failed', () => mocks.every(({ mock }) => mock.callCount() > 0))
  await pause(20)
  const recover = (): void => {
    for (const { mock } of mocks) mock.restore()
  }
  return { driver, sent, folder, recover }
}

for (const methods of [['write'], ['write', 'truncate']] as const)
  test(`a member whose ${methods.join(' and ')} failed for lack of memory stores its vote and sends it once there is memory again`, async (t) => {
    const { driver, sent, folder, recover } = await shortOfMemory(t, methods)
    assert.deepEqual([sent.length, driver.failure], [0, null])
    recover()
    await until('the vote is sent', () => sent.length > 0)
    const again = await Storage.open(folder, ID)
    assert.equal(again.kind, 'opened')
    await again.storage.close()
    assert.deepEqual(again.restored.hardState, { term: 7, vote: OTHER })
  })

test('a sync that failed for lack of memory is not repeated, because the kernel may have dropped the data', async (t) => {
  const { driver, sent } = await shortOfMemory(t, ['datasync'])
  assert.match(driver.failure ?? '', /cannot be synced: ENOMEM/)
  assert.equal(sent.length, 0)
})

test('a member that could not open a file for lack of file descriptors tries again', async (t) => {
  const errors = [systemError('EMFILE', 'open')]
  const { driver, sent } = driverOn(async () => {
    const error = errors.shift()
    if (error) throw error
  })
  t.after(() => driver.stop())
  driver.step(voteRequest(7))
  await until('the vote is sent or the member gives up', () => sent.length > 0 || driver.failure !== null)
  assert.equal(driver.failure, null)
})

test('a message that arrives just after the Raft driver has gone idle is answered at once, not at the next tick', async (t) => {
  const { driver, sent } = driverOn(async () => {})
  t.after(() => driver.stop())
  driver.startWork()
  driver.step(voteRequest(7))
  await new Promise((resolve) => setImmediate(resolve))
  assert.deepEqual(
    sent.map(({ term, body }) => [term, body.kind]),
    [[7, 'vote-answer']],
  )
})

test('a snapshot that could not be sent for lack of a connection is sent as soon as the follower answers a heartbeat', async (t) => {
  const membership = { voters: [ID], learners: [OTHER] }
  const snapshot = { index: 5, term: 1, membership, data: '' }
  let isConnected = false
  const storage = { id: ID, save: async () => {}, compact: async () => {}, close: async () => {} }
  const sent: Message[] = []
  const send = (message: Message): boolean => {
    if (isConnected) sent.push(message)
    return isConnected
  }
  const driver = new Driver(
    { clock: systemClock, log, random: () => 0.5, storage, send, onLeader: () => {} },
    { hardState: { term: 1, vote: null }, snapshot, entries: [] },
  )
  t.after(() => driver.stop())
  driver.replica.raft.campaign()
  driver.startWork()
  await pause(50)
  const { term } = driver.replica.raft
  const rejected = { kind: 'append-rejected', index: 5, hint: 0, hintTerm: 0 } as const
  driver.step({ from: OTHER, to: ID, term, body: rejected })
  await pause(50)
  isConnected = true
  driver.step({ from: OTHER, to: ID, term, body: { kind: 'heartbeat-answer', round: 1 } })
  await pause(50)
  assert.deepEqual(
    sent.map(({ body }) => body.kind),
    ['snapshot'],
  )
})

test('after a failed fsync a member logs a critical error and answers no further message', async (t) => {
  const { driver, sent } = driverOn(async () => {
    throw new StorageError('broken', 'x cannot be synced: EIO')
  })
  t.after(() => driver.stop())
  driver.step(voteRequest(7))
  await pause(50)
  driver.step(voteRequest(8))
  await pause(50)
  assert.equal(driver.failure, 'x cannot be synced: EIO')
  assert.equal(sent.length, 0)
  assert.ok(log.has('critical: raft: x cannot be synced: EIO'))
})

test('repeated attempts to reach a leader leak no listeners', async (t) => {
  const ports = await freePorts(2)
  const group = new Group(t, ports)
  const alone = await group.start(ports[0] ?? 0)
  const warnings: Error[] = []
  const hear = (warning: Error): number => warnings.push(warning)
  process.on('warning', hear)
  t.after(() => process.off('warning', hear))
  assert.equal(await alone.access.whenCurrent(budget(1500)), 'raft: no leader elected')
  await pause(10)
  assert.deepEqual(warnings, [])
})

/** A group of three stores a key and is stopped. Two members lose their disks and found a new group, while `survivor` keeps its log. */
async function foundBesideSurvivor(t: TestContext): Promise<{ group: Group; rebuilt: RaftNode; survivor: number }> {
  const ports = (await freePorts(3)).toSorted((one, other) => one - other)
  const [first = 0, second = 0, survivor = 0] = ports
  const group = new Group(t, ports)
  for (const port of ports) await group.start(port)
  await until('all have a vote', () => group.allArrived)
  await put(group.nodes.get(survivor) as RaftNode, 'k', 'real')
  for (const port of ports.toReversed()) await group.stop(port)
  for (const port of [first, second]) rmSync(group.folderOf(port), { recursive: true })
  const rebuilt = await group.start(first)
  await group.start(second)
  await until('a new group is founded', () => group.allArrived)
  await put(rebuilt, 'k', 'empty')
  return { group, rebuilt, survivor }
}

test('a member with the log of an earlier group does not join the new group and keeps its files, and the new group lists it as an outsider', async (t) => {
  const { group, rebuilt, survivor } = await foundBesideSurvivor(t)
  const folder = group.folderOf(survivor)
  const files = () => readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), 'hex')])
  const before = files()
  const node = await group.start(survivor)
  const reason = () => JSON.stringify(node.joinProgress)
  await until('it has decided', () => /arrived|stays out/.test(reason()))
  assert.match(reason(), /stays out: its log is of another group.*may hold the real data/)
  assert.deepEqual(rebuilt.outsiders, [`127.0.0.1:${survivor}`])
  const { voters, learners } = rebuilt.replica.raft.log.membership
  assert.equal(voters.length + learners.length, 2)
  await group.stop(survivor)
  assert.deepEqual(files(), before)

  rmSync(folder, { recursive: true })
  const joined = await group.start(survivor)
  await until('without its log it joins', () => group.allArrived)
  assert.equal(await get(joined, 'k'), 'empty')
  assert.equal(joined.replica.group, rebuilt.replica.group)
  assert.deepEqual(rebuilt.outsiders, [])
})

test('a member that two newly founded groups both list as a voter joins the first, and accepts no entries or writes from the second', async (t) => {
  const [port = 0, absent = 0] = await freePorts(2)
  const node = await new Group(t, [port, absent]).start(port)
  const to = node.replica.raft.status.id
  const address = `127.0.0.1:${port}`
  const found = async (group: string, index: number) => {
    const id = makeNodeId(`127.0.0.1:${absent}`, group)
    const quiet = { onMessage() {}, onRequest() {}, onLost() {} }
    const self = { kind: 'member', id } as const
    const mesh = new Mesh({ self, secret: null, tls: null, clock: systemClock, log, group: () => group, ...quiet })
    t.after(() => mesh.close())
    await mesh.call(address, { do: 'membership' }, budget(5000))
    const snapshot = {
      index,
      term: index,
      membership: { voters: [id, to], learners: [] },
      data: foundingSnapshotData(group),
    }
    assert.ok(mesh.send({ from: id, to, term: index, body: { kind: 'snapshot', snapshot } }))
    return mesh.call(address, { do: 'submit', command: { kind: 'open' }, hops: 0 }, budget(5000))
  }
  await found('first', 1)
  assert.match(JSON.stringify(await found('second', 5)), /belongs to another group/)
  await until('the first snapshot is applied', () => node.replica.group !== null)
  assert.equal(node.replica.group, 'first')
  assert.equal(node.replica.raft.log.lastIndex, 1)
})

/** Starts three members whose connections run through proxies that the test can cut. */
async function wiredGroup(t: TestContext) {
  const free = await freePorts(6)
  const wires = free.slice(0, 3).map((port, i) => new Wire(port, free[i + 3] ?? 0))
  const group = new Group(t, free.slice(0, 3))
  t.after(() => Promise.all(wires.map((wire) => wire.cut())))
  for (const [i, wire] of wires.entries()) {
    group.binds.set(wire.port, free[i + 3] ?? 0)
    await wire.open()
    await group.start(wire.port)
  }
  await until('three have a vote', () => group.allArrived)
  const nodeAt = ({ port }: Wire) => group.nodes.get(port) as RaftNode
  const leader = wires.find((wire) => nodeAt(wire).replica.raft.isLeader) as Wire
  const cutOff = wires.find((wire) => wire !== leader) as Wire
  const connections = (wire: Wire) => nodeAt(wire).membership.members.filter((one) => one.isConnected).length
  return { leader, cutOff, nodeAt, connections }
}

test('a member whose link to the leader is broken reads and writes through the third member', async (t) => {
  const { leader, cutOff, nodeAt, connections } = await wiredGroup(t)
  leader.barred = `:${cutOff.port}#`
  cutOff.barred = `:${leader.port}#`
  await until('both have given the link up', () => connections(leader) === 2 && connections(cutOff) === 2)

  await put(nodeAt(cutOff), 'k', '1')
  assert.equal(await get(nodeAt(leader), 'k'), '1')
  await put(nodeAt(leader), 'k', '2')
  assert.equal(await get(nodeAt(cutOff), 'k'), '2')
})

test("if only a member's outgoing connection to the leader is broken, the member gives that connection up, and can still read and write", async (t) => {
  const { leader, cutOff, nodeAt, connections } = await wiredGroup(t)
  leader.barred = `:${cutOff.port}#`
  await until('it has given its connection up', () => connections(cutOff) === 2)

  await put(nodeAt(cutOff), 'k', '1')
  assert.equal(await get(nodeAt(cutOff), 'k'), '1')
})

test('a member that returns waits for no pause between connections, no heartbeat and no poll', async (t) => {
  const ports = await freePorts(3)
  const group = new Group(t, ports)
  const timers = { areStopped: false, running: 0 }
  group.clock = {
    ...systemClock,
    // The periodic loops have to stop with the other timers.
    tick: (periodMs, signal) => group.clock.sleep(periodMs, signal),
    async sleep(ms, signal) {
      if (ms < 200) return systemClock.sleep(ms, signal)
      if (timers.areStopped) return systemClock.sleep(3_600_000, signal)
      timers.running += 1
      await systemClock.sleep(ms, signal)
      timers.running -= 1
    },
  }
  await Promise.all(ports.map((port) => group.start(port)))
  await until('all have arrived', () => group.allArrived)
  const away = ports.find((port) => !group.nodes.get(port)?.replica.raft.isLeader) ?? 0
  await group.stop(away)
  await pause(300)
  timers.areStopped = true
  await until('the last timer has ended', () => timers.running === 0)
  await group.start(away)
  // A leader that stops needs its timers.
  await until('it has arrived again', () => group.allArrived).finally(() => {
    timers.areStopped = false
  })
})

test("a published password founds no new group but one in place of Patroni's, and a bootstrap awaits only the partners that may be of its own cluster", async (t) => {
  const ports = (await freePorts(3)).toSorted((one, other) => one - other)
  const group = new Group(t, ports)
  const [founder, other, absent] = ports.map((port) => `127.0.0.1:${port}`)
  const start = async (port = 0, cluster = 'orders'): Promise<RaftNode> => {
    const partners = ports.filter((one) => one !== port).map((one) => `127.0.0.1:${one}`)
    const place = { selfAddress: `127.0.0.1:${port}`, bind: { host: '127.0.0.1', port }, dataDir: group.folder }
    const options = { ...place, partners, password: 'change-me-2', isPasswordPublished: true, tls: null }
    const started = await RaftNode.start(options, { ...deps, cluster })
    if (started.kind !== 'started') return assert.fail(started.text)
    group.nodes.set(port, started.node)
    return started.node
  }
  const refused = await start(ports[0])
  assert.deepEqual(refused.partnerAgents, [other, absent])
  await start(ports[1], 'billing')
  await until('it refuses', () => JSON.stringify(refused.joinProgress).includes('no new group is founded'))
  await group.stop(ports[0] ?? 0)
  mkdirSync(join(group.folder, 'old-logs.a1b2'))
  writeFileSync(join(group.folder, 'old-logs.a1b2', `${founder}.journal`), '')
  const node = await start(ports[0])
  await until('both have arrived', () => group.allArrived)
  assert.deepEqual(node.partnerAgents, [absent])
  await start(ports[2])
  await until('all have arrived', () => group.allArrived && node.membership.members.every((one) => one.isConnected))
  assert.deepEqual(node.partnerAgents, [absent])
})

test('a published password does not keep a group from being founded if any listed host has run the cluster before', async (t) => {
  const ports = (await freePorts(2)).toSorted((one, other) => one - other)
  const group = new Group(t, ports)
  for (const port of ports) {
    const partners = ports.filter((one) => one !== port).map((one) => `127.0.0.1:${one}`)
    const place = { selfAddress: `127.0.0.1:${port}`, bind: { host: '127.0.0.1', port }, dataDir: group.folder }
    const options = { ...place, partners, password: 'change-me-2', isPasswordPublished: true, tls: null }
    // The founder, whose address sorts first, is the empty one.
    const host = { hasRunBefore: port !== ports[0], describe: async () => null, stopIfGroupReplaced: () => {} }
    const started = await RaftNode.start(options, { ...deps, host })
    if (started.kind !== 'started') return assert.fail(started.text)
    group.nodes.set(port, started.node)
  }
  await until('both have arrived', () => group.allArrived)
})
