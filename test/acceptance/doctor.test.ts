import assert from 'node:assert/strict'
import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { MatriarchClient } from '../../src/client/client.ts'
import { Cluster } from '../harness/cluster.ts'
import { ctl } from '../harness/ctl.ts'
import { type Member, SUPERUSER } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { doctor, installed, parametersOf } from '../support/doctor.ts'
import { testStore } from '../support/store.ts'
import { story } from '../support/story.ts'

const LIMIT_MS = 60_000
let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'doctor',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    purpose: 'doctor',
  })
  for (const member of cluster.members) parametersOf(member)['dynamic_library_path'] = `$libdir:${member.folder}`
  for (const { config } of cluster.members)
    Object.assign(config['restapi'] as object, { authentication: { username: 'admin', password: SUPERUSER.password } })
  await cluster.bootstrap(LIMIT_MS)
})

after(() => cluster?.destroy())

story(
  'doctor names a replica that lacks a library, and a switchover to that replica is refused until the library is installed',
  () => cluster,
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const replica = cluster.member(leader.name === 'n1' ? 'n2' : 'n1')
    const library = join(await installed(leader, 'PKGLIBDIR'), 'autoinc.so')
    copyFileSync(library, join(leader.folder, 'own.so'))
    await leader.sql("CREATE FUNCTION counted() RETURNS trigger AS 'own', 'autoinc' LANGUAGE c")
    const lacking = async (): Promise<string[]> =>
      (await doctor(cluster)).said.filter((one) => one.startsWith('library_missing'))
    const said = await until('doctor names it', LIMIT_MS, async () => (await lacking()).join() || null)
    assert.equal(
      said,
      `library_missing ${replica.name}: libraries that functions or slots need are not installed (1): own`,
    )
    const statusSays = (pattern: RegExp): Promise<unknown> =>
      until(`status says ${pattern}`, LIMIT_MS, async () => pattern.test((await ctl(cluster, ['status'])).stdout))
    await statusSays(/no: lacks a library/)
    // `status` asks the members directly, but `switchover` reads their member keys, which are updated only in the next cycle.
    await until('the member key has the problem', LIMIT_MS, async () =>
      (await cluster.store.get(cluster.key(`members/${replica.name}`)))?.includes('library_missing'),
    )
    const refused = await ctl(cluster, ['switchover', '--force'])
    assert.match(refused.stderr, /is unfit: .*own[^]*--allow-unfit/)
    assert.equal(refused.code, 1)
    const credentials = { username: 'admin', password: SUPERUSER.password }
    const clientOf = ({ apiUrl }: Member) => new MatriarchClient({ url: new URL(apiUrl).origin, credentials })
    for (const asked of [leader, replica])
      await assert.rejects(clientOf(asked).switchover({ leader: leader.name }), {
        status: 412,
        body: /"allow_unfit": true/,
      })
    assert.match(JSON.stringify((await clientOf(replica).checkup()).checkup?.['problems']), /library_missing/)

    copyFileSync(library, join(replica.folder, 'own.so'))
    assert.deepEqual(await lacking(), [])
    await statusSays(/ yes$/m)
  },
)

story(
  'doctor names a replica that was stopped cleanly, even after its member key is gone',
  () => cluster,
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const replica = cluster.member(leader.name === 'n1' ? 'n2' : 'n1')
    assert.equal((await replica.stop(LIMIT_MS))?.code, 0)
    // The key is deleted here as the expiry of its lease would delete it after `ttl`.
    await cluster.store.delete(cluster.key(`members/${replica.name}`))
    const named = cluster.store.kind === 'raft' ? 'status cluster: .* Raft voter' : `member_absent ${replica.name}`
    await until('doctor names it', LIMIT_MS, async () => {
      assert.match((await doctor(cluster)).said.join('\n'), new RegExp(`^${named}`, 'm'))
      return true
    })
  },
)
