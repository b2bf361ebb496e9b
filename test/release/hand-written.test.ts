// A cluster of the last release on etcd, whose files name no replication mode and do not protect the REST API, follows the manual's steps for the
// upgrade and for the rollback. Each member has a host of its own, and this machine is a host that is no member.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { buildRelease, lacksCommit, PREVIOUS_RELEASE } from '../harness/checkouts.ts'
import { Cluster } from '../harness/cluster.ts'
import { replaceAgent } from '../harness/fast-failover.ts'
import type { Host } from '../harness/host.ts'
import { DEFAULT_REPLICATION, type Member } from '../harness/member.ts'
import { Network } from '../harness/network.ts'
import { command } from '../harness/shell.ts'
import { until } from '../harness/wait.ts'
import { section } from '../runbooks/site.ts'
import { assertNoBug } from '../support/looks.ts'
import { withLogs } from '../support/story.ts'
import { assertFailsOver, assertUnnoticed, quorumInForce, storedMode } from './conversion.ts'

const LIMIT_MS = 90_000
const MEMBERS = ['n1', 'n2', 'n3']

async function upgradeAndRollBack(cluster: Cluster, network: Network): Promise<void> {
  const [released, current] = [join(cluster.folder, 'release/bin'), join(cluster.programs.agent, '..')]
  const ctl = (member: Member, bin: string, ...words: string[]): Promise<string> => {
    const onHost = ['ip', 'netns', 'exec', network.namespaceOf(member.name)]
    const env = ['env', `MATRIARCH_NODE=${cluster.programs.node}`]
    return command([...onHost, ...env, join(bin, 'matriarchctl'), '-c', member.configFile, ...words])
  }
  /** Does what a package does on each host, the primary's last. */
  const install = async (bin: string, check: (member: Member) => Promise<void>): Promise<void> => {
    const primary = await cluster.healthy(LIMIT_MS)
    for (const member of [...cluster.members.filter((one) => one !== primary), primary]) {
      const [agent, postmaster] = [member.agentPid, member.postmasterPid()]
      member.useAgent([join(bin, 'matriarch'), '{cfg}'])
      await replaceAgent(member, 0)
      assert.equal(await cluster.healthy(LIMIT_MS), primary)
      assert.notEqual(member.agentPid, agent)
      assert.equal(member.postmasterPid(), postmaster)
      await check(member)
    }
  }
  const seenByStranger = async (member: Member): Promise<unknown> => [
    (await member.rest('POST', '/reload', undefined, LIMIT_MS))?.status,
    /"app.key": "(.*?)"/.exec((await member.rest('GET', '/config', undefined, LIMIT_MS))?.text ?? '')?.[1],
  ]

  await buildRelease(PREVIOUS_RELEASE, join(released, '..'))
  for (const member of cluster.members) {
    delete section(member, 'restapi')['allowlist']
    section(member, 'bootstrap', 'dcs', 'postgresql', 'parameters')['app.key'] = 's3cret'
    member.useAgent([join(released, 'matriarch'), '{cfg}'])
  }
  await cluster.bootstrap(LIMIT_MS)
  const first = await cluster.healthy(LIMIT_MS)
  assert.equal(await storedMode(cluster), undefined)
  assert.deepEqual(await seenByStranger(first), [202, 's3cret'])

  await assertUnnoticed(cluster, async () => {
    await install(current, async (member) => {
      assert.deepEqual(await seenByStranger(member), [403, '<hidden>'])
      // The tools of both releases work from a member's host, whichever release the leader runs.
      assert.match(await ctl(member, current, 'pause', '--wait'), /Success/)
      assert.match(await ctl(member, released, 'resume', '--wait'), /Success/)
    })
    await quorumInForce(cluster)
  })
  await assertFailsOver(cluster)

  await assertUnnoticed(cluster, () =>
    install(released, async (member) => {
      await until(`status on ${member.name} shows no problem`, LIMIT_MS, () => ctl(member, released, 'status'))
    }),
  )
  await assertFailsOver(cluster)
  assertNoBug(cluster)
}

test('an upgrade under writes turns on quorum commit and keeps strangers out, and the cluster fails over after it and after the rollback', {
  skip: process.getuid?.() === 0 ? lacksCommit(PREVIOUS_RELEASE) : 'needs root',
}, async (t) => {
  const network = await Network.open()
  const hosts = new Map<string, Host>()
  for (const name of ['etcd', ...MEMBERS]) hosts.set(name, await network.addHost(name))
  const hostOf = (name: string): Host => hosts.get(name) ?? assert.fail(name)
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'by-hand',
    members: MEMBERS,
    timing: { ttl: 30, loopWait: 2, retryTimeout: 10 },
    purpose: 'release',
    dcs: DEFAULT_REPLICATION,
    storeHosts: [hostOf('etcd')],
    placeOf: (name) => ({ host: hostOf(name) }),
  })
  t.after(async () => {
    await cluster.destroy()
    await network.close()
  })
  await upgradeAndRollBack(cluster, network).catch((error: unknown) => {
    throw withLogs(error, cluster)
  })
})
