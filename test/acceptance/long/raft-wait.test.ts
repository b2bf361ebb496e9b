import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 90_000

let cluster: Cluster
const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 4 * LIMIT_MS)
const raftAddress = ({ config }: Member): string => (config['raft'] as { self_addr: string }).self_addr

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: 'raft',
    witnesses: 1,
    scope: 'waits',
    members: ['n1', 'n2', 'n3'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
    purpose: 'raft-wait',
  })
  await cluster.bootstrap(LIMIT_MS)
})

after(() => cluster?.destroy())

function statusSays(code: number, text: RegExp): Promise<string> {
  return until(`status says ${text}`, LIMIT_MS, async () => {
    const result = await ctl(cluster, ['status'])
    const said = result.stdout.replace(/\s+/g, ' ')
    assert.match(said, text)
    assert.equal(result.code, code, said)
    return said
  })
}

told('status lists the Raft witness, and says for each host what would happen if it were lost', async () => {
  await statusSays(0, /witness voting .* takes over.* If n\d, n\d or \S+ were lost now: writes continue/)
})

told(
  'an agent that waits for a Raft majority fails the health checks but still answers, and status names the hosts whose agents must be started',
  async () => {
    const [first, ...others] = [cluster.member('n1'), cluster.member('n2'), cluster.member('n3')] as const
    await Promise.all(cluster.members.map((member) => member.killHost()))
    await first.start()
    // The agent is started twice. At the first start the witness may still be the Raft leader and admit it. At the second there is no Raft leader.
    await statusSays(3, /Start the agent at/)
    await first.stop(LIMIT_MS)
    await first.start()
    const said = await statusSays(3, /NOT KNOWN. The agent of n1 runs.* reaches 2 of 4 voters, and 3 are needed/)
    for (const other of others)
      assert.ok(/Start the agent at (.*), or repair/.exec(said)?.[1]?.includes(raftAddress(other)))
    const ask = (method: string, path: string) => first.rest(method, path, undefined, LIMIT_MS)
    for (const path of ['/', '/primary', '/replica', '/health', '/readiness', '/patroni', '/cluster'])
      assert.equal((await ask('GET', path))?.status, 503, path)
    assert.equal((await ask('POST', '/failsafe'))?.status, 503)
    for (const path of ['/liveness', '/dashboard']) assert.equal((await ask('GET', path))?.status, 200, path)
    assert.match((await ask('GET', '/metrics'))?.text ?? '', /^matriarch_problem\{.*code="raft_waits"\} 1$/m)
    assert.match((await ctl(cluster, ['doctor'])).stdout.replace(/\s+/g, ' '), /waits for a Raft majority/)

    for (const other of others) await other.start()
    await cluster.healthy(LIMIT_MS)
    await statusSays(0, /Nothing to do/)
  },
)

told(
  'status reports a host in joining_hosts as an unfinished matriarchctl member add, and stops reporting a lost host once it is removed from the Raft group',
  async () => {
    await ctl(cluster, ['edit-config', '--set', 'joining_hosts=[192.0.2.14]', '--force'])
    await statusSays(1, /member add is unfinished: the host 192.0.2.14 has not joined/)
    assert.match((await ctl(cluster, ['doctor'])).stdout, /member add is unfinished/)
    // The ttl is so long that the key of the member that is removed below stays in the DCS until the test ends.
    await ctl(cluster, ['edit-config', '--set', 'joining_hosts=null', '--set', 'ttl=600', '--force'])
    const leader = await cluster.healthy(LIMIT_MS)
    const gone = cluster.member(leader.name === 'n3' ? 'n2' : 'n3')
    await until('it has the new ttl', LIMIT_MS, async () =>
      /"ttl": 600/.test((await gone.rest('GET', '/config'))?.text ?? ''),
    )
    await statusSays(0, /Nothing to do/)
    await gone.killHost()
    await statusSays(1, new RegExp(`${gone.name}: has not answered`))
    await until('it is removed', LIMIT_MS, async () => {
      return (await ctl(cluster, ['raft', 'remove', raftAddress(gone)])).code === 0
    })
    const said = await statusSays(0, /Nothing to do/)
    assert.notEqual(await cluster.store.get(cluster.key(`members/${gone.name}`)), null)
    assert.doesNotMatch(said.replace(/LAST .*/, ''), new RegExp(gone.name))
  },
)
