// Redmine and Django's admin site, as Debian ships them, on the quick start's cluster on Debian 13. Each runs twice: unchanged at the default
// address, and with the manual's settings at the pooled one. The failed requests and the longest wait of each event go to
// .build/applications.txt.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { appendFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { until } from '../../harness/wait.ts'
import { ANSIBLE } from './control-node.ts'
import { assertNoPasswordShown, grow } from './inventory-steps.ts'
import { CLUSTER, PlaybookLab } from './playbook-lab.ts'
import { HEAL_MS, patiently, settled } from './quick-hosts.ts'

const { MATRIARCH_APPLICATIONS: archive = '', MATRIARCH_BARE_DEBIAN_13: debian13 = '' } = process.env
const FIGURES = '.build/applications.txt'
const ROOT = '/opt/applications'
const [DEFAULT, READERS, POOLED] = [6430, 6431, 6432]
const SERVERS = {
  redmine: (port: number) => `puma -e production -b tcp://127.0.0.1:${port}`,
  django: (port: number) => `gunicorn --chdir /opt/website -b 127.0.0.1:${port} website.wsgi`,
}
const SITES = [DEFAULT, POOLED].flatMap((address) =>
  (['redmine', 'django'] as const).map((application, i) => ({
    application,
    address,
    port: address + 1000 * (i + 1),
    unit: `${application}-${address}`,
  })),
)
type Site = (typeof SITES)[number]
/** A site serves again when this many requests in a row have succeeded. */
const IN_A_ROW = 10

const lab = new PlaybookLab(ANSIBLE.newest, { archive: debian13 })
const app = () => lab.host('app1')

/** Runs a program of the applications' file system as a service, which nothing restarts. */
function startService(unit: string, address: number, command: string): Promise<string> {
  const variables = `HOME=/root LANG=C.UTF-8 PGPORT=${address} ${address === POOLED ? 'POOLED=1' : ''}`
  const options = `-u ${unit} -p RemainAfterExit=yes -p EnvironmentFile=/root/password`
  return app().do(`systemd-run ${options} chroot ${ROOT} env -C /usr/share/redmine ${variables} ${command}`)
}

async function sql(port: number, text: string, user = 'shop', password = lab.password, database = 'shop') {
  const psql = `psql -h 127.0.0.1 -p ${port} -U ${user} -d ${database} -XAtqw -v ON_ERROR_STOP=1`
  return (await app().do(`read -r PGPASSWORD; export PGPASSWORD; ${psql}`, `${password}\n${text}`)).trim()
}

function requests({ unit }: Site) {
  const lines = readFileSync(app().pathFromOutside(`/root/${unit}`), 'utf8')
    .split('\n')
    .slice(0, -1)
  return lines
    .map((line) => line.split(' '))
    .map(([name = '', outcome, ms]) => ({ name, isOk: outcome === 'ok', ms: Number(ms) }))
}

async function untilAllServe(): Promise<void> {
  const marks = SITES.map((site) => ({ site, from: requests(site).length }))
  for (const { site, from } of marks)
    await patiently(`${site.unit} serves`, async () => {
      const latest = requests(site).slice(from).slice(-IN_A_ROW)
      return latest.length === IN_A_ROW && latest.every(({ isOk }) => isOk)
    })
}

/** All sites must serve afterwards, in the same processes, and have all that they have confirmed. @returns the failed requests by address */
async function underRequests(event: string, act: () => Promise<unknown>): Promise<Record<number, number>> {
  const processes = (): Promise<string> =>
    app().do(`systemctl show -p MainPID ${SITES.map(({ unit }) => unit).join(' ')}`)
  const [before, marks] = [await processes(), SITES.map((site) => ({ site, from: requests(site).length }))]
  await act()
  await untilAllServe()
  assert.equal(await processes(), before)
  const seen = marks.map(({ site, from }) => ({ site, all: requests(site), from }))
  const stored = new Set(
    (await sql(DEFAULT, 'SELECT subject FROM issues UNION SELECT name FROM auth_group')).split('\n'),
  )
  const failures: Record<number, number> = {}
  for (const { site, all, from } of seen) {
    assert.deepEqual(
      all.filter(({ name, isOk }) => isOk && !stored.has(name)),
      [],
    )
    const own = all.slice(from)
    const failed = own.filter(({ isOk }) => !isOk).length
    failures[site.address] = (failures[site.address] ?? 0) + failed
    const longest = Math.max(...own.map(({ ms }) => ms))
    const line = `${event}: ${site.application} at ${site.address}: ${failed} of ${own.length} requests failed, longest wait ${longest} ms, load ${loadavg()[0]}\n`
    process.stdout.write(`# ${line}`)
    appendFileSync(FIGURES, line)
  }
  return failures
}

lab.step(
  'the playbook prints the three addresses, and both applications migrate and serve at the default one',
  async () => {
    writeFileSync(FIGURES, '')
    assert.match(await lab.host('db1').do('cat /etc/debian_version'), /^13\./)
    // All hosts share one file system. On a small one, the agents would forecast a full disk from what the other hosts install.
    await app().do('mount -o remount,size=200g /srv')
    const output = await lab.succeed(CLUSTER)
    assert.match(output, /^A tested backup is in \/srv\/backups/m)
    assert.match(
      output,
      /^ {2}host=127.0.0.1 port=6430 user=shop dbname=shop\nPort 6432 pools .*\nPort 6431 is for readers/m,
    )
    await app().do(`mkdir ${ROOT}; cat > password`, `PGPASSWORD=${lab.password}\n`)
    execFileSync('tar', ['-xf', archive, '-C', app().pathFromOutside(ROOT), '--exclude=./dev/*'])
    cpSync('test/installation/long/applications', app().pathFromOutside(`${ROOT}/opt`), { recursive: true })
    await app().do(`mount --rbind /dev ${ROOT}/dev && mount --rbind /proc ${ROOT}/proc`)
    await startService('set-up', DEFAULT, 'sh /opt/set-up.sh')
    const state = async (): Promise<string> => (await app().do('systemctl show --value -p SubState set-up')).trim()
    await until('the migrations have ended', 3 * HEAL_MS, async () => (await state()) !== 'running')
    assert.equal(await state(), 'exited', await app().do('journalctl -u set-up -o cat | tail -n 30'))
    for (const { application, address, port, unit } of SITES) {
      await startService(unit, address, SERVERS[application](port))
      await app().do(
        `touch ${unit}; setsid -f python3 ${ROOT}/opt/visitor.py ${application} ${port} > ${unit} 2>&1 < /dev/null`,
      )
    }
    await untilAllServe()
  },
)

lab.step(
  'a role and a database that are created by hand work at all three addresses, but a privileged role is not looked up',
  async () => {
    const create = `CREATE ROLE blog LOGIN PASSWORD 'new'; CREATE ROLE boss LOGIN CREATEROLE PASSWORD 'x'; CREATE DATABASE blog OWNER blog`
    await lab.host(await lab.leader()).do('cd /; runuser -u postgres -- psql -X -v ON_ERROR_STOP=1', create)
    const isStandby = (port: number): Promise<string> => sql(port, 'SELECT pg_is_in_recovery()', 'blog', 'new', 'blog')
    assert.equal(await isStandby(DEFAULT), 'f')
    assert.equal(await patiently('a reader logs in', () => isStandby(READERS).catch(() => null)), 't')
    assert.equal(await patiently('a pooled client logs in', () => isStandby(POOLED).catch(() => null)), 'f')
    await assert.rejects(sql(POOLED, 'SELECT', 'boss', 'x'), /authentication failed|no such user/)
    await app().do(`! grep -rE '^"(boss|postgres|replicator)"' /etc/pgbouncer`)
  },
)

lab.step('they go on after a switchover, in which no pooled request fails', async () => {
  const leader = await settled(lab.host('db1'), lab.servers.length)
  const failures = await underRequests('switchover', () => lab.host(leader).do('matriarchctl switchover --force'))
  assert.notEqual(await lab.leader(), leader)
  assert.equal(failures[POOLED], 0)
})

lab.step('they go on after a killed PgBouncer, which the default address does not notice', async () => {
  const failures = await underRequests('killed PgBouncer', () => app().do('systemctl kill -s KILL pgbouncer'))
  assert.equal(failures[DEFAULT], 0)
})

lab.step('they go on after a killed router, which the pooled address does not notice', async () => {
  const failures = await underRequests('killed router', () => app().do('systemctl kill -s KILL matriarch-router'))
  assert.equal(failures[POOLED], 0)
})

lab.step('status names a PgBouncer that stays down', async () => {
  const isNamed = async (): Promise<boolean> =>
    /PgBouncer is dead.* app1:6432/.test(
      (await lab.host('db1').tryTo('matriarchctl status')).output.replaceAll(/\s+/g, ' '),
    )
  await underRequests('stopped PgBouncer', async () => {
    await app().do('systemctl stop pgbouncer')
    const since = performance.now()
    await patiently('status names it', isNamed)
    appendFileSync(FIGURES, `status named the stopped PgBouncer after ${Math.ceil(performance.now() - since)} ms\n`)
    // Without credentials, the application's host is told only the kind of problem.
    assert.match((await app().tryTo('matriarchctl status')).output, /A\s+router\s+or\s+its\s+PgBouncer\s+has\s+failed/)
    await app().do('systemctl start pgbouncer')
  })
  await patiently('status no longer names it', async () => !(await isNamed()))
})

lab.step('an edit and one command add a database, a role and a reporting replica, and no request fails', async () => {
  assert.deepEqual(await underRequests('growth', () => grow(lab)), { [DEFAULT]: 0, [POOLED]: 0 })
  await assertNoPasswordShown(lab)
})

lab.step(
  'they go on after a power cut of the primary and the reporting replica, during which readers log in',
  async () => {
    const leader = await settled(lab.host('db1'), 3)
    await underRequests('power cut', async () => {
      await lab.host('db4').cutPower()
      // Unlike `cutPower`, this lets the host start again once the file is gone.
      await lab.host(leader).tryTo(`touch /srv/${leader}.off; ip link set eth0 down; reboot -ff`)
      for (let login = 0; login < IN_A_ROW; login += 1) assert.equal(await sql(READERS, 'SELECT 1'), '1')
    })
    await app().do(`rm /srv/${leader}.off`)
    await patiently('it is back', async () => (await lab.host(leader).tryTo('ip link set eth0 up')).status === 0)
    assert.notEqual(await settled(lab.host(leader), 3), leader)
    const logs = await Promise.all(
      ['db1', 'db2', 'db3'].map((name) => lab.host(name).do('journalctl -u matriarch -o cat')),
    )
    assert.match(logs.join(), /Fast failover: revoked the leader key/)
  },
)
