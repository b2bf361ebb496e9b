import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { reigns } from '../harness/ledger.ts'
import type { Member } from '../harness/member.ts'
import { type Program, startProgram } from '../harness/processes.ts'
import { serverUser } from '../harness/server-user.ts'
import { STORE_KINDS, type StoreKind } from '../harness/store.ts'
import { sleep, until } from '../harness/wait.ts'
import { Writer } from '../harness/writer.ts'
import { assertLeads, assertNoBug, assertNothingLost, timeline } from '../support/looks.ts'
import { story, withLogs } from '../support/story.ts'
import { writesGoOn } from '../support/writing.ts'

const TIMING = { ttl: 20, loopWait: 1, retryTimeout: 3 }
const LIMIT_MS = 60_000
/** There and back; `./check` keeps the pair that differs most. Another one: `MATRIARCH_TEST_MOVE=consul:zookeeper`. */
const [FIRST, SECOND] = pairNamed(process.env['MATRIARCH_TEST_MOVE'] ?? 'raft:etcd3')

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'moving',
    members: ['n1', 'n2', 'n3'],
    timing: TIMING,
    store: FIRST,
    purpose: 'moving',
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
    await command('edit-config', '--force', '--set', 'postgresql.parameters.work_mem=5MB')
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

// The steps are those of docs/raft.md, "Moving a running cluster".

for (const [from, to] of [
  [FIRST, SECOND],
  [SECOND, FIRST],
] as const) {
  told(`a running cluster moves from ${from} to ${to}, and its servers and clients do not notice`, () =>
    moved(async (primary) => {
      await cluster.changeStore(to)
      await (to === 'raft' ? startGroup(primary) : startAgents(primary))
    }),
  )
}

told('nothing that happened here was a bug of an agent', async () => assertNoBug(cluster))

function pairNamed(text: string): readonly [StoreKind, StoreKind] {
  const [first, second, ...others] = text.split(':').map((name) => STORE_KINDS.find((kind) => kind === name))
  if (first && second && first !== second && others.length === 0) return [first, second]
  throw new Error(`MATRIARCH_TEST_MOVE=${text}: expected two of ${STORE_KINDS.join(', ')} with a colon between them`)
}

async function startAgents(primary: Member): Promise<void> {
  await primary.start()
  await leads(primary)
  for (const member of others(primary)) await member.start()
}

/** A majority has to be there before the agent of the primary can begin to work. */
async function startGroup(primary: Member): Promise<void> {
  const controllers = new Map<Member, Program>()
  for (const member of others(primary)) controllers.set(member, await controllerInPlaceOf(member))
  await primary.start()
  await leads(primary)
  for (const [member, controller] of controllers) {
    controller.signal('SIGTERM')
    assert.deepEqual(await controller.ended, { code: 0, signal: null })
    await member.start()
    await until(`${member.name} is there`, LIMIT_MS, async () => (await member.report())?.state === 'running')
  }
  const { stdout } = await command('raft', 'status')
  assert.equal(stdout.match(/ connected/g)?.length, 3, stdout)
}

/** Everything before and after the change of the files. */
async function moved(change: (primary: Member) => Promise<void>): Promise<void> {
  const primary = await cluster.healthy(LIMIT_MS)
  const before = { servers: postmasters(), timeline: await timeline(primary) }
  const writer = await Writer.start(cluster)
  try {
    await writesGoOn(writer, LIMIT_MS)
    await command('pause', '--wait', cluster.scope)
    const { stdout: dynamic } = await command('show-config')
    for (const member of others(primary)) assert.equal((await member.stop(LIMIT_MS))?.code, 0)
    // Who does this by hand takes his time: without its store and in pause a primary goes on.
    await sleep((TIMING.ttl + 3) * 1000)
    await writesGoOn(writer, LIMIT_MS)
    assert.equal((await primary.stop(LIMIT_MS))?.code, 0)
    await change(primary)
    // The primary writes it in the cycle after the one that took the lock.
    const kept = async (): Promise<string | null> => (await command('show-config')).stdout || null
    assert.equal(await until('the new store has the configuration', LIMIT_MS, kept), dynamic)
    await command('resume', '--wait', cluster.scope)
    assert.equal(await cluster.healthy(LIMIT_MS), primary)
    await assertLeads(cluster, primary)
    await sleep((TIMING.loopWait + 2) * 1000)
    await writesGoOn(writer, LIMIT_MS)
    await writer.stop()
    assert.deepEqual(writer.interruptions, [])
    assert.deepEqual(reigns(writer.acknowledged, 0), [primary.name])
    assert.deepEqual({ servers: postmasters(), timeline: await timeline(primary) }, before)
    const [row] = await primary.sql('SHOW work_mem')
    assert.equal(row?.['work_mem'], '5MB')
    assertNothingLost(await writer.account())
  } finally {
    await writer.stop()
  }
}

async function command(...words: readonly string[]): Promise<{ readonly stdout: string }> {
  const result = await ctl(cluster, words)
  assert.equal(result.code, 0, `${words.join(' ')}: ${result.stdout}${result.stderr}`)
  return result
}

function others(primary: Member): readonly Member[] {
  return cluster.members.filter((member) => member !== primary)
}

function postmasters(): readonly (number | null)[] {
  return cluster.members.map((member) => member.postmasterPid())
}

async function leads(primary: Member): Promise<void> {
  await until(`${primary.name} is listed as the leader`, LIMIT_MS, async () => {
    const { stdout } = await ctl(cluster, ['list'])
    return new RegExp(`\\| ${primary.name} +\\|[^|]+\\| Leader +\\| running`).test(stdout)
  })
}

/** Its vote without its agent. */
function controllerInPlaceOf(member: Member): Promise<Program> {
  member.writeConfig()
  const argv = [cluster.programs.agent, 'raft-controller', member.configFile]
  const logFile = join(member.folder, 'controller.log')
  const env = { MATRIARCH_NODE: cluster.programs.node }
  return startProgram(argv, { logFile, cwd: member.folder, user: serverUser(), env })
}
