import assert from 'node:assert/strict'
import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import type { ConfigDocument } from '../harness/member.ts'
import { sleep, until } from '../harness/wait.ts'
import { assertNoBug } from '../support/looks.ts'
import { interceptProgram } from '../support/programs.ts'
import { story, withLogs } from '../support/story.ts'

const TIMING = { ttl: 20, loopWait: 10, retryTimeout: 3 }
const LIMIT_MS = 60_000
const WATCHED_MS = 15_000
/** With waits of 1, 2, 4 and 8 s between failed attempts, at most this many attempts fit into `WATCHED_MS`, the time for which a test counts them. */
const MOST = 5

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'pauses',
    members: ['n1', 'n2'],
    timing: TIMING,
    purpose: 'pauses',
  })
  try {
    await cluster.bootstrap(LIMIT_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

function count(text: string, part: string): number {
  return text.split(part).length - 1
}

told(
  'a standby that exits right after each start is started less and less often, and runs once the cause is gone',
  async () => {
    const replica = cluster.member('n2')
    const parameters = (replica.config['postgresql'] as { parameters: ConfigDocument }).parameters
    // The library exists now and is gone at the next start. The agent would leave out a library that is missing from the beginning.
    const library = join(replica.folder, 'library.so')
    const [folder] = await replica.sql("SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'")
    copyFileSync(join(String(folder?.['setting']), 'auto_explain.so'), library)
    parameters['shared_preload_libraries'] = library
    replica.writeConfig()
    replica.signalAgent('SIGHUP')
    await until('it waits for a restart', LIMIT_MS, async () => {
      return ((await replica.report()) as { pending_restart?: boolean } | null)?.pending_restart === true
    })
    rmSync(library)
    replica.killPostmaster()
    const from = replica.logSize()
    await sleep(WATCHED_MS)
    const tries = count(replica.logSince(from), 'postmaster pid=')
    assert.ok(tries >= 2 && tries <= MOST, `${tries} starts in ${WATCHED_MS / 1000} s`)
    delete parameters['shared_preload_libraries']
    replica.writeConfig()
    replica.signalAgent('SIGHUP')
    await cluster.healthy(LIMIT_MS)
  },
)

told('a base backup that fails at once is tried less and less often, and succeeds once the cause is gone', async () => {
  const added = await cluster.addMember('n3')
  interceptProgram(cluster, added, 'pg_basebackup', [`[ -e ${cluster.folder}/works ] || exit 1`])
  await added.start()
  await until('the first try', LIMIT_MS, () => added.logSince().includes('failed to bootstrap from leader'))
  const from = added.logSize()
  await sleep(WATCHED_MS)
  const tries = (): number => count(added.logSince(from), 'failed to bootstrap from leader')
  assert.ok(tries() <= MOST, `${tries()} copies in ${WATCHED_MS / 1000} s`)
  await until('it is tried twice more', LIMIT_MS, () => tries() >= 2)
  writeFileSync(`${cluster.folder}/works`, '')
  await cluster.healthy(LIMIT_MS)
  assertNoBug(cluster)
})
