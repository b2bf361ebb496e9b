// A manual failover while the old primary leads in failsafe mode, and neither the DCS nor the other agents reach it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { dualWriteMs } from '../../harness/ledger.ts'
import { TcpRelay } from '../../harness/tcp-relay.ts'
import { until } from '../../harness/wait.ts'
import { Writer } from '../../harness/writer.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 90_000
const TTL_MS = 30_000

interface Cuts {
  /** Cuts n1 off from etcd, and waits until its lock has expired. */
  fromStore(): Promise<void>
  /** Cuts the agents off from each other. */
  betweenAgents(): void
}

async function onCluster(members: readonly string[], use: (cluster: Cluster, cut: Cuts) => Promise<void>) {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'orders',
    members,
    timing: { ttl: TTL_MS / 1000, loopWait: 15, retryTimeout: 5 },
    purpose: 'orders',
    dcs: { failsafe_mode: true },
  })
  const relayTo = (port: number) => new TcpRelay({ host: '127.0.0.1', port: 0 }, { host: '127.0.0.1', port })
  const toStore = relayTo(cluster.stores[0]?.port ?? 0)
  const toAgents = cluster.members.map(({ apiPort }) => relayTo(apiPort))
  try {
    await Promise.all([toStore, ...toAgents].map((relay) => relay.open()))
    cluster.member('n1').config['etcd3'] = { host: `127.0.0.1:${toStore.port}`, use_proxies: true }
    for (const [index, { config, apiPort }] of cluster.members.entries())
      config['restapi'] = { listen: `127.0.0.1:${apiPort}`, connect_address: `127.0.0.1:${toAgents[index]?.port}` }
    await cluster.bootstrap(LIMIT_MS)
    await failsafeKeyNames(cluster, members)
    await use(cluster, {
      async fromStore() {
        toStore.close()
        await until('the lock expires', LIMIT_MS, async () => (await cluster.store.get(cluster.key('leader'))) === null)
      },
      betweenAgents() {
        for (const relay of toAgents) relay.close()
      },
    })
  } catch (error) {
    throw withLogs(error, cluster)
  } finally {
    for (const relay of [toStore, ...toAgents]) relay.close()
    await cluster.destroy()
  }
}

const failsafeKeyNames = (cluster: Cluster, names: readonly string[]) =>
  until(`the failsafe key names ${names.join()}`, LIMIT_MS, async () => {
    const record = JSON.parse((await cluster.store.get(cluster.key('failsafe'))) ?? '{}')
    return Object.keys(record).sort().join() === names.join()
  })

test('after a restart of their agents, the candidate and the other standby keep the promise that they gave before', () =>
  onCluster(['n1', 'n2', 'n3'], async (cluster, cut) => {
    const [candidate, other] = [cluster.member('n2'), cluster.member('n3')]
    const writer = await Writer.start(cluster, { everyMs: 50 })
    await cut.fromStore()
    await cluster.stores[0]?.put(cluster.key('failover'), JSON.stringify({ member: 'n2' }))
    // Right after a consent, the primary goes on for a whole cycle.
    const from = candidate.logSize()
    await until('the primary asks for consent', LIMIT_MS, () => candidate.logSince(from).includes('following a leader'))
    const since = performance.now()
    cut.betweenAgents()
    for (const standby of [candidate, other]) standby.signalAgent('SIGKILL')
    await Promise.all([candidate, other].map((standby) => standby.agentEnd().then(() => standby.start())))
    // The other standby cannot reach the candidate, so it rightly competes too.
    const standbys = ['n2', 'n3']
    await until('a standby commits', LIMIT_MS, () => standbys.find((name) => writer.firstWrite(name, since)))
    assert.ok(performance.now() - since >= TTL_MS, 'a standby has taken commits while its promise held')
    await writer.stop()
    for (const name of standbys) assert.equal(dualWriteMs(writer.acknowledged, 'n1', name, since), 0, name)
  }))

test('a failover to a member that the failsafe key leaves out is refused until the caller states that the old primary is down', () =>
  onCluster(['n1', 'n2'], async (cluster, cut) => {
    const standby = cluster.member('n2')
    await standby.stop(LIMIT_MS)
    await failsafeKeyNames(cluster, ['n1'])
    await cut.fromStore()
    await standby.start()
    await until('it is a replica', LIMIT_MS, async () => {
      const key = await cluster.store.get(cluster.key('members/n2'))
      return /"state":\s*"running"/.test(key ?? '')
    })
    const command = ['-c', standby.configFile, 'failover', '--candidate', 'n2', '--force']
    const { code, stdout, stderr } = await ctl(cluster, command)
    assert.match(`${stdout}${stderr}`.replace(/\s+/g, ' '), /n1 may still be a primary in failsafe mode/)
    assert.equal(code, 1)
    const answer = await standby.rest('POST', '/failover', { candidate: 'n2' })
    assert.match(`${answer?.status} ${answer?.text}`, /^412 .*"old_primary_is_down": true/)
    assert.deepEqual(await standby.sql('SELECT pg_is_in_recovery() AS standby'), [{ standby: true }])
    await cluster.member('n1').killHost()
    const permitted = await ctl(cluster, [...command, '--old-primary-is-down'])
    assert.equal(permitted.code, 0, permitted.stdout + permitted.stderr)
    await until('it takes writes', LIMIT_MS, () => standby.sql('SELECT txid_current()'))
  }))
