import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { until } from '../../harness/wait.ts'

const LIMIT_MS = 90_000
const NAMES = ['n1', 'n2', 'n3']
const HOSTS = NAMES.map((_, i) => ({ address: `127.0.0.${i + 2}`, namespace: null }))

for (const store of ['etcd3', 'etcd'] as const) {
  test(`with ${store} on the three database hosts and one host off, status says that the loss of another stops writes, and it does`, async (t) => {
    const cluster = await Cluster.create({
      checkout: process.cwd(),
      store,
      storeHosts: HOSTS,
      placeOf: (name) => ({ host: HOSTS[NAMES.indexOf(name)] ?? assert.fail() }),
      scope: 'shared',
      members: NAMES,
      timing: { ttl: 20, loopWait: 1, retryTimeout: 5 },
      purpose: 'dcs-servers',
    })
    t.after(() => cluster.destroy())
    for (const member of cluster.members) {
      // A connection to any loopback address comes from 127.0.0.1.
      const { pg_hba } = member.config['postgresql'] as { pg_hba: string[] }
      pg_hba.push('host replication all 127.0.0.0/8 md5', 'host all all 127.0.0.0/8 md5')
      member.writeConfig()
    }
    await cluster.bootstrap(LIMIT_MS)
    const [n1, n2, n3] = [cluster.member('n1'), cluster.member('n2'), cluster.member('n3')]
    const [, second = assert.fail(), third = assert.fail()] = cluster.stores
    const statusSays = (code: number, text: RegExp): Promise<string> =>
      until(`status says ${text}`, LIMIT_MS, async () => {
        const result = await ctl(cluster, ['status'])
        assert.match(result.stdout.replace(/\s+/g, ' '), text)
        assert.equal(result.code, code, result.stdout)
        t.diagnostic(result.stdout)
        return result.stdout
      })
    const healthy = /Nothing to do.* takes over.* If n2 or n3 were lost now: writes continue\./
    const fatal = new RegExp(
      `DCS server at 127.0.0.4:${third.port} is down.*If n1 were lost now: no failover, because the DCS would lose its quorum. If n2 were lost now: writes stop, because the DCS would lose its quorum`,
    )
    await statusSays(0, healthy)

    third.freeze()
    await statusSays(1, fatal)
    third.thaw()
    await statusSays(0, healthy)

    await n3.stop(LIMIT_MS)
    await third.stop()
    await statusSays(1, fatal)
    const { findings } = JSON.parse((await ctl(cluster, ['doctor', '--json'])).stdout) as {
      findings: { code: string; severity: string; text: string }[]
    }
    const finding = findings.find(({ code }) => code === 'dcs_server_absent')
    assert.equal(finding?.severity, 'warning')
    assert.match(finding.text, /2 of 3 are up.* without n1 or n2, the DCS would lose its quorum/)

    await n2.stop(LIMIT_MS)
    await second.stop()
    await until('the primary is demoted', LIMIT_MS, async () => (await n1.rest('GET', '/primary'))?.status === 503)
  })
}
