import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import {
  changeMembers,
  copy,
  hostsWithPackage,
  PLAIN_PSQL,
  patiently,
  QUICK_START,
  settled,
  start,
} from './quick-hosts.ts'
import { setUpRouter } from './router-host.ts'

const HOSTS = 'docs/operations.md'
const SECURITY = 'docs/security.md'
const SERVERS = Object.fromEntries([1, 2, 3, 4, 5, 6].map((n) => [`db${n}`, `192.0.2.1${n}`]))
const THROUGH_ROUTER = `${PLAIN_PSQL} "host=127.0.0.1 port=6432 user=shop dbname=postgres" -XAt -v ON_ERROR_STOP=1`

let hosts: Hosts | string = 'they have not booted'
const named = (name: string) => (hosts as Hosts).get(name)
const host = (n: number) => named(`db${n}`)
const count = async (file: string) => Number(await named('app').do(`cat ${file} | wc -l`))

before(async () => {
  hosts = await hostsWithPackage({ ...SERVERS, app: '192.0.2.21' })
  if (typeof hosts === 'string') return
  await host(1).do(stepOf(QUICK_START, '3. Write the files')[0] ?? '')
  for (const n of [1, 2, 3]) await start(host(1), host(n), `orders/db${n}`)
  for (const one of hosts.all) await copy(host(1), one, 'orders/ca.crt orders/ca.key')
  const [app, primary] = [named('app'), named(await settled(host(1), 3))]
  const schema = "CREATE ROLE shop LOGIN PASSWORD 'shop'; CREATE TABLE ledger (id int); GRANT ALL ON ledger TO shop"
  await primary.do('cd /; sudo -u postgres psql -X -v ON_ERROR_STOP=1', schema)
  await setUpRouter(app, primary)
  await app.do('umask 077; cat > .pgpass', '*:*:*:shop:shop\n')
  const loop = `for ((i = 1; i < 20000; i++)); do [ -e stop ] && break; ${THROUGH_ROUTER} -qc "INSERT INTO ledger VALUES ($i)" && echo $i >> acknowledged || date >> failed; sleep 0.2; done`
  await app.do('cat > writer; touch failed acknowledged; setsid -f bash writer > writer.log 2>&1 < /dev/null', loop)
})
after(() => (typeof hosts === 'string' ? undefined : hosts.close()))

/** Declares a step that runs while clients write through the router. No client may see an error, and no row may be lost. */
function step(title: string, act: () => Promise<void>): void {
  test(title, async (t) => {
    if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
    const app = named('app')
    await act()
    const written = await count('acknowledged')
    await patiently('clients go on writing', async () => (await count('acknowledged')) > written + 3)
    assert.equal(await app.do('cat failed writer.log'), '')
    const ids = (await app.do('cat acknowledged')).trim().split('\n')
    const found = await app.do(THROUGH_ROUTER, `SELECT count(*) FROM ledger WHERE id IN (${ids.join()})`)
    assert.equal(Number(found), ids.length)
    t.diagnostic(`${ids.length} rows acknowledged`)
  })
}

async function switchOver(at: DebianHost): Promise<void> {
  const leader = await settled(at, 3)
  await at.do('matriarchctl switchover --force')
  await patiently('another member leads', async () => (await settled(at, 3)) !== leader)
}

step(
  "all hosts of the quick start's cluster are replaced by hosts with new addresses, without a client error or a lost row",
  async () => {
    const leave = async (n: number, members: number) => {
      if ((await settled(host(4), members)) === `db${n}`) {
        await host(4).do('matriarchctl switchover --force --candidate db4')
        await settled(host(4), members)
      }
      await host(n).do('systemctl disable --now matriarch')
    }
    await changeMembers(host(2), stepOf(HOSTS, '## Add a host')[0] ?? '')
    await start(host(2), host(4), 'db4')
    await leave(1, 4)
    await changeMembers(host(4), stepOf(HOSTS, '## Remove a host')[0] ?? '')
    for (const n of [2, 3]) {
      await leave(n, 3)
      const [replace = ''] = stepOf(HOSTS, '## Replace a host')
      await changeMembers(host(4), replace.replace('.11 db4=192.0.2.14', `.1${n} db${n + 3}=192.0.2.1${n + 3}`))
      await start(host(4), host(n + 3), `db${n + 3}`)
    }
    await settled(host(4), 3)
    const voters = (await host(5).do('matriarchctl raft status')).match(/\d+(?=:2380 +\|)/g)
    assert.deepEqual(voters?.sort(), ['14', '15', '16'])
    assert.doesNotMatch(await host(5).do('matriarchctl show-config'), /192\.0\.2\.1[123]\b/)
  },
)

step(
  'a restarted router finds the cluster, although every member that its configuration file names has been removed',
  async () => {
    const app = named('app')
    await app.do('systemctl restart matriarch-router')
    await patiently('it leads clients', async () => {
      const since = '_SYSTEMD_INVOCATION_ID=$(systemctl show --value -p InvocationID matriarch-router)'
      return /clients go to db/.test(await app.do(`journalctl ${since}`))
    })
  },
)

step('the certificate authority is rotated without a restart of an agent or of PostgreSQL', async () => {
  const pids = 'systemctl show -p MainPID matriarch; head -1 /var/lib/postgresql/*/orders/postmaster.pid'
  const processes = () => Promise.all([4, 5, 6].map((n) => host(n).do(pids)))
  const trust = async (file: string) =>
    named('app').do('cd /etc/matriarch; cat > next.crt && mv next.crt ca.crt', await host(6).do(`cat ${file}`))
  const running = await processes()
  const [rotate = ''] = stepOf(SECURITY, '## Rotate the CA')
  assert.match((await host(6).tryTo(rotate, 'n\n')).output, /still use their old certificates/)
  await patiently('status shows the unfinished rotation', async () => {
    return /rotate-ca is unfinished/.test((await host(6).tryTo('matriarchctl status')).output)
  })
  await trust('orders-new/old-and-new-ca.crt')
  assert.match(await host(6).do(rotate, 'y\n'), /Success/)
  await trust('orders-new/ca.crt')
  assert.deepEqual(await processes(), running)

  // Restarting one member tests new connections of every kind: replication, Raft and REST.
  await named((await settled(host(4), 3)) === 'db5' ? 'db4' : 'db5').do('systemctl restart matriarch')
  await switchOver(host(6))
})

step('after all these changes, matriarchctl status reports no problem and exits with 0', async () => {
  await patiently('status exits with 0', () => host(4).do('matriarchctl status'))
})
