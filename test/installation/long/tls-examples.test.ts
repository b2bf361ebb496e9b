// Runs the manual's REST API examples exactly as printed, against the quick start's cluster, which uses TLS.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import { copy, hostsWithPackage, patiently, QUICK_START, settled, start } from './quick-hosts.ts'
import { ROUTING, setUpRouter } from './router-host.ts'

const SERVERS: Readonly<Record<string, string>> = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13' }
const CA = '/etc/matriarch/ca.crt'

let hosts: Hosts | string = 'they have not booted'
let leader = ''
const host = (name: string): DebianHost => (hosts as Hosts).get(name)

before(async () => {
  hosts = await hostsWithPackage({ ...SERVERS, app: '192.0.2.21' })
  if (typeof hosts === 'string') return
  const db1 = host('db1')
  await db1.do(stepOf(QUICK_START, '3. Write the files')[0] ?? '')
  for (const name of Object.keys(SERVERS)) await start(db1, host(name), `orders/${name}`)
  await copy(db1, host('app'), 'orders/ca.crt')
  leader = await settled(db1, 3)
})
after(() => (typeof hosts === 'string' ? undefined : hosts.close()))

function example(title: string, act: (app: DebianHost) => Promise<void>): void {
  test(title, (t) =>
    typeof hosts === 'string' ? t.skip(`no Debian hosts can be started here: ${hosts}`) : act(host('app')),
  )
}

example('a router that is set up as in docs/routing.md sends clients to the primary', async (app) => {
  const [file = ''] = stepOf(ROUTING, '1. Write the file', 'yaml')
  assert.ok(readFileSync('examples/router.yml', 'utf8').endsWith(file), 'examples/router.yml is the same file')
  await host(leader).do('cd /; sudo -u postgres psql -X -v ON_ERROR_STOP=1', "CREATE ROLE shop LOGIN PASSWORD 'shop'")
  await setUpRouter(app, host(leader))
  const psql = 'PGPASSWORD=shop psql "host=127.0.0.1 port=6432 user=shop dbname=postgres" -XAt'
  assert.equal(await app.do(psql, 'SELECT inet_server_addr()'), `${SERVERS[leader]}\n`)
})

example(
  'a router that is configured with http:// addresses for members that use TLS suggests https://, in its check and in its log',
  async (app) => {
    const hint = /(socket hang up|ECONNRESET) .*https:\/\/ in "members"/
    await app.do("sed -i 's/https:/http:/g' /etc/matriarch/router.yml; systemctl restart matriarch-router")
    const { status, output } = await app.tryTo(stepOf(ROUTING, '4. Check')[0] ?? '')
    assert.equal(status, 1)
    assert.match(output, hint)
    await patiently('the log has the hint', async () => hint.test(await app.do('journalctl -u matriarch-router')))
  },
)

example('the dashboard is served at the URL that docs/monitoring.md gives', async (app) => {
  const [, url] = /`(http\S+\/dashboard)`/.exec(readFileSync('docs/monitoring.md', 'utf8')) ?? []
  const ca = app.pathFromOutside('/root/orders/ca.crt')
  const { status, output } = await app.tryInNetwork(`curl -fsS --compressed --cacert ${ca} ${url}`)
  assert.equal(status, 0, output)
  assert.match(output, /^<!doctype html>/i)
})

example('Prometheus scrapes all members with the scrape job that docs/monitoring.md gives', async (app) => {
  const home = app.pathFromOutside('/root')
  const [job = ''] = stepOf('docs/monitoring.md', '## Prometheus', 'yaml')
  const own = job.replace('/etc/prometheus/orders-ca.crt', `${home}/orders/ca.crt`)
  await app.do('cat > prometheus.yml', `global: {scrape_interval: 10s}\n${own}`)
  const { output } = await app.tryInNetwork(`
    setpriv --pdeathsig KILL prometheus --config.file=${home}/prometheus.yml --storage.tsdb.path=${home}/metrics \\
      --web.listen-address=127.0.0.1:9090 --log.level=error &
    while kill -0 $!; do
      targets=$(curl -s http://127.0.0.1:9090/api/v1/targets)
      [[ $targets = *'"health"'* && $targets != *'"health":"unknown"'* ]] && break
      sleep 1
    done
    echo "$targets"`)
  assert.deepEqual(output.match(/(?<="health":")\w+/g), ['up', 'up', 'up'], output)
})

example(
  'a backup script that begins with the role check from docs/backups.md takes its backup only on the primary, and fails on a host whose agent is stopped',
  async () => {
    const [guard = ''] = stepOf('docs/backups.md', '## With another backup tool')
    const job = (name: string) => {
      const own = guard.replace('192.0.2.11', SERVERS[name] ?? '').replace(CA, host(name).pathFromOutside(CA))
      return host(name).tryInNetwork(`${own}echo backup`)
    }
    const primary = await settled(host('db1'), 3)
    for (const name of Object.keys(SERVERS))
      assert.deepEqual(await job(name), { status: 0, output: name === primary ? 'backup\n' : '' }, name)
    const stopped = primary === 'db3' ? 'db2' : 'db3'
    await host(stopped).do('systemctl stop matriarch')
    const { status, output } = await job(stopped)
    assert.equal(status, 1)
    assert.match(output, /^curl: /)
  },
)
