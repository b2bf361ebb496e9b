import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Cluster } from '../../harness/cluster.ts'
import { ctl, run } from '../../harness/ctl.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { until } from '../../harness/wait.ts'
import { script } from '../../support/scripts.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000
const sql = (text: string): string => `psql -X -d "$1" -c "${text}"`
const CORRECTED = sql('CREATE TABLE made_by_script ()')

let cluster: Cluster
let member: Member

/** Declares a test with a member of its own, whose data directory is the only entry of its parent directory. */
function told(title: string, tell: () => Promise<void>): void {
  const withCluster = async (): Promise<void> => {
    cluster = await Cluster.create({
      checkout: process.cwd(),
      scope: 'first',
      members: ['n1'],
      timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
      purpose: 'failed-bootstrap',
      placeOf: (_name, folder) => ({ dataDir: join(folder, 'volume', 'data'), env: { HOME: folder } }),
    })
    member = cluster.member('n1')
    mkdirSync(member.dataDir, { recursive: true, mode: 0o700 })
    for (const path of [member.folder, dirname(member.dataDir), member.dataDir]) giveTo(serverUser(), path)
    try {
      await tell()
    } catch (error) {
      throw new Error(`${String(error)}\n${cluster.logTails(25)}`, { cause: error })
    } finally {
      await member.destroy()
      await run(cluster, 'chmod', ['-R', 'u+w', dirname(member.dataDir)])
      await cluster.destroy()
    }
  }
  story(title, () => cluster, withCluster)
}

const forbidRenaming = (): void => chmodSync(dirname(member.dataDir), 0o555)

function configure(postBootstrap: string, more: ConfigDocument = {}): void {
  const path = script(cluster, 'post', postBootstrap).path
  Object.assign(member.config['bootstrap'] as ConfigDocument, { post_bootstrap: path, ...more })
}

async function fails(): Promise<void> {
  await member.start()
  assert.equal((await member.agentEnd()).code, 1)
  configure(CORRECTED)
}

/** Kills the agent while its `post_bootstrap` script runs. PostgreSQL keeps running. */
async function killedInScript(): Promise<void> {
  const begun = join(cluster.folder, 'begun')
  configure(`touch ${begun}; while kill -0 $PPID; do sleep 0.1; done`)
  await member.start()
  await until('the script runs', LIMIT_MS, () => existsSync(begun))
  member.signalAgent('SIGKILL')
  await member.agentEnd()
  configure(CORRECTED)
}

const leads = async (): Promise<boolean> => (await member.rest('GET', '/primary'))?.status === 200

/** Waits until the member leads. @returns the names of its tables */
async function opened(): Promise<readonly unknown[]> {
  await until('it leads', LIMIT_MS, leads)
  return (await member.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")).map(
    (row) => row['tablename'],
  )
}

/** Waits until the member reports its unfinished bootstrap and runs no server. @returns the path of the marker that the report names */
async function staysOut(): Promise<string> {
  const advice = /its bootstrap did not finish.*run: rm ([^\s"]+)/
  const marker = await until('it says why, or leads', LIMIT_MS, async () => {
    return advice.exec((await member.rest('GET', '/patroni'))?.text ?? '')?.[1] ?? ((await leads()) && 'it leads')
  })
  assert.notEqual(marker, 'it leads')
  await until('no server runs', LIMIT_MS, () => member.postmasterPid() === null)
  await until('status tells it', LIMIT_MS, async () =>
    /bootstrap\s+did\s+not\s+finish/.test((await ctl(cluster, ['status'])).stdout),
  )
  assert.equal(await cluster.store.get(cluster.key('leader')), null)
  assert.ok(!(await cluster.store.get(cluster.key('initialize'))))
  return marker
}

told(
  'after a failed bootstrap the next agent bootstraps again, even if the data directory cannot be renamed',
  async () => {
    forbidRenaming()
    configure('exit 3')
    await fails()
    await member.start()
    assert.deepEqual(await opened(), ['made_by_script'])
  },
)

told(
  'a member that can neither rename nor empty the data directory of a failed bootstrap waits until a DBA has emptied it',
  async () => {
    forbidRenaming()
    const global = join(member.dataDir, 'global')
    configure(`chmod u-w ${global}; exit 3`)
    await fails()
    chmodSync(global, 0o700)
    await member.start()
    await staysOut()
    for (const name of readdirSync(member.dataDir)) rmSync(join(member.dataDir, name), { recursive: true })
    assert.deepEqual(await opened(), ['made_by_script'])
  },
)

told(
  'if post_bootstrap fails after a custom method has restored data that cannot be moved aside, the data are kept, and PostgreSQL starts on them once a DBA has removed the marker',
  async () => {
    forbidRenaming()
    const restore = script(
      cluster,
      'restore',
      `${cluster.programs.postgresBin}/initdb --no-sync -U postgres ${member.dataDir}`,
    )
    configure(`${sql('CREATE TABLE precious ()')}; exit 3`, { method: 'mine', mine: { command: restore.path } })
    await fails()
    await member.start()
    rmSync(await staysOut())
    assert.deepEqual([await opened(), restore.calls().length], [['precious'], 1])
  },
)

told(
  'if the agent is killed during post_bootstrap, the next agent moves the first data directory aside and bootstraps again',
  async () => {
    await killedInScript()
    await member.start()
    assert.deepEqual(await opened(), ['made_by_script'])
    const kept = readdirSync(dirname(member.dataDir)).filter((name) => name.startsWith('data.kept-'))
    assert.equal(kept.length, 1)
  },
)

told('the data of an interrupted bootstrap stay in place if a DBA has started PostgreSQL on them since', async () => {
  await killedInScript()
  const pgCtl = join(cluster.programs.postgresBin, 'pg_ctl')
  for (const verb of ['stop', 'start'])
    assert.equal((await run(cluster, pgCtl, ['-D', member.dataDir, '-l', join(member.folder, 'log'), verb])).code, 0)
  await member.sql('SET synchronous_commit = local; CREATE TABLE by_hand ()')
  await member.start()
  rmSync(await staysOut())
  assert.deepEqual(await opened(), ['by_hand'])
})
