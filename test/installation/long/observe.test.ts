import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../harness/wait.ts'
import {
  etcdUsers,
  type ObservedCluster,
  PATIENCE_MS,
  throughPause,
  throughSwitchover,
} from '../../support/observed.ts'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import { installPatroni, START_PATRONI, startEtcd } from './patroni-hosts.ts'
import { copy, hostsWithPackage } from './quick-hosts.ts'

const PAGE = 'docs/migration-from-patroni.md'
const MEMBERS: Readonly<Record<string, string>> = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13' }
const ETCD = '192.0.2.20'
const DATA = '/var/lib/postgresql/orders'
const PASSWORD = 'secret'

const configuration = (name: string): string => `scope: orders
name: ${name}
restapi:
  listen: 0.0.0.0:8008
  connect_address: ${MEMBERS[name]}:8008
  certfile: /opt/tls/rest.pem
  keyfile: /opt/tls/rest.key
  authentication: {username: admin, password: rest}
  allowlist: [${ETCD}]
  allowlist_include_members: true
ctl: {cacert: /opt/tls/rest.pem}
etcd3: {host: '${ETCD}:2379', username: patroni, password: ${PASSWORD}}
bootstrap:
  dcs: {synchronous_mode: false, ttl: 20, loop_wait: 2, retry_timeout: 3, postgresql: {use_pg_rewind: true}}
  initdb: [no-sync, data-checksums]
postgresql:
  listen: 0.0.0.0:5432
  connect_address: ${MEMBERS[name]}:5432
  bin_dir: /usr/lib/postgresql/15/bin
  data_dir: ${DATA}
  pgpass: /var/lib/postgresql/pgpass
  basebackup: [{checkpoint: fast}]
  pg_hba: [local all all peer, host all all samenet scram-sha-256, host replication all samenet scram-sha-256]
  authentication: {superuser: {username: postgres, password: one}, replication: {username: replicator, password: two}}
`

async function curl(from: DebianHost, method: string, url: string, body: unknown, options = ''): Promise<string> {
  const data = body === undefined ? '' : `-d '${JSON.stringify(body)}'`
  return (await from.tryInNetwork(`curl -sk -m 60 ${options} -X ${method} ${data} ${url}`)).output
}

/** A Patroni cluster with TLS, a password and an allowlist on its REST API, on an etcd with authentication. */
async function startPatroni(hosts: Hosts): Promise<ObservedCluster> {
  const dcs = hosts.get('dcs')
  await installPatroni(hosts)
  await dcs.do(`${startEtcd(ETCD)}
    mkdir /opt/tls && openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=orders -keyout /opt/tls/rest.key -out /opt/tls/rest.pem \\
      -addext subjectAltName=IP:${Object.values(MEMBERS).join(',IP:')} && cp -r /opt/tls .`)
  const etcd = async (path: string, body: unknown, token = ''): Promise<Record<string, unknown>> =>
    JSON.parse(await curl(dcs, 'POST', `http://${ETCD}:2379${path}`, body, token && `-H 'Authorization: ${token}'`))
  await until('etcd answers', PATIENCE_MS, async () => (await etcd('/v3/kv/range', { key: 'AA==' }))['header'])
  for (const [path, body] of etcdUsers('/service/orders/', PASSWORD))
    assert.ok((await etcd(path, body))['header'], path)
  const { token } = await etcd('/v3/auth/authenticate', { name: 'observer', password: PASSWORD })
  const denied = await etcd('/v3/kv/put', { key: btoa('/service/orders/x'), value: '' }, String(token))
  assert.match(JSON.stringify(denied), /permission denied/)
  for (const name of Object.keys(MEMBERS)) {
    const host = hosts.get(name)
    await copy(dcs, host, 'tls')
    await host.do(
      'mv tls /opt && chown -R postgres /opt/tls && cat | install -o postgres -m 600 /dev/stdin /etc/patroni.yml',
      configuration(name),
    )
    await host.do(START_PATRONI)
  }
  const patroni: ObservedCluster['patroni'] = async (name, method, path, body) => {
    const text = await curl(dcs, method, `https://${MEMBERS[name]}:8008${path}`, body, '-u admin:rest')
    return text.startsWith('{') ? JSON.parse(text) : text
  }
  return {
    names: Object.keys(MEMBERS),
    patroni,
    healthy: () =>
      until('one leads and two stream', PATIENCE_MS, async () => {
        const { members } = (await patroni('db1', 'GET', '/cluster')) as {
          members: { name: string; role: string; state: string; timeline: number }[]
        }
        const leader = members.find(({ role, state }) => role === 'leader' && state === 'running')
        const streaming = members.filter(
          ({ state, timeline }) => state === 'streaming' && timeline === leader?.timeline,
        )
        return streaming.length === 2 && leader?.name
      }),
    async lockOwner() {
      const { kvs, header } = await etcd('/v3/kv/range', { key: btoa('/service/orders/leader') }, String(token))
      assert.ok(header)
      return Array.isArray(kvs) ? atob((kvs[0] as { readonly value: string }).value) : null
    },
    report: (name, ...options) =>
      hosts.get(name).do(`matriarch observe --report ${options.join(' ')} /etc/matriarch/patroni.yml`),
    signalObserver: (name, signal) => hosts.get(name).do(`systemctl kill -s ${signal} matriarch-observe`),
    killPostmaster: (name) => hosts.get(name).do(`kill -9 $(head -1 ${DATA}/postmaster.pid)`),
    loseHost: (name) => hosts.get(name).do('ip link set eth0 down'),
  }
}

test('observers that are started as the manual says report a Patroni cluster and its switchover, and cannot write to its data', {
  timeout: 900_000,
}, async (t) => {
  const hosts = await hostsWithPackage({ ...MEMBERS, dcs: ETCD })
  if (typeof hosts === 'string') return t.skip(hosts)
  t.after(() => hosts.close())
  const cluster = await startPatroni(hosts)
  const members = cluster.names.map((name) => hosts.get(name))
  const db1 = hosts.get('db1')
  await hosts
    .get(await cluster.healthy())
    .do('sudo -iu postgres psql', `CREATE ROLE observer LOGIN PASSWORD '${PASSWORD}' IN ROLE pg_monitor`)
  for (const host of members)
    for (const script of [...stepOf(PAGE, '2. Name'), ...stepOf(PAGE, '3. Start')]) await host.do(script)

  await throughPause(cluster)
  const { output } = await db1.tryTo(stepOf(PAGE, '4. Ask').join('\n'))
  t.diagnostic(output)
  assert.match(output, /WRITABLE[^]*Seen by the observer on db1[^]*findings on db1, db2, db3[^]*Smallest safe/)
  assert.doesNotMatch(output, /not_checked/)
  await db1.do('systemctl reload matriarch-observe')

  await throughSwitchover(cluster)

  for (const host of members) {
    const pid = '$(systemctl show -P MainPID matriarch-observe)'
    assert.match((await host.tryTo(`nsenter -t ${pid} -m touch ${DATA}/x`)).output, /Read-only file system/)
    assert.equal(await host.do('systemctl show -P NRestarts matriarch-observe'), '0\n')
    const log = await host.do('journalctl -u matriarch-observe')
    assert.match(log, /The leader is/)
    assert.doesNotMatch(log, /permission denied|EROFS|EPERM|A poll failed/)
  }
})
