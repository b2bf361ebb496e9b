// Runs the three commands of docs/quick-start.md in a fresh checkout, against hosts that have only SSH and Python. Ansible runs in the network
// of the application's host. The cluster then gets the second site of docs/ansible.md.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { parse } from 'yaml'
import { freshClone, sh } from '../../harness/checkouts.ts'
import { stepOf } from '../documents.ts'
import { type DebianHost, debian, Hosts, type Outcome } from '../hosts.ts'
import { throwawayKey } from '../signed-repository.ts'
import { ANSIBLE, prepareAnsible, serveRepository, typeAt } from './control-node.ts'
import { checkDefaults } from './defaults/properties.ts'
import { ofInit, onHosts, RAFT } from './defaults/running.ts'
import { patiently, QUICK_START, settled } from './quick-hosts.ts'

const { MATRIARCH_BARE_DEBIAN: archive = '' } = process.env
const WEST = { west1: '192.0.2.31', west2: '192.0.2.32', west3: '192.0.2.33' }
const ADDRESSES = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13', app1: '192.0.2.21', ...WEST }
const [INVENTORY = ''] = stepOf(QUICK_START, '## Three commands', 'yaml')
const COMMANDS = stepOf(QUICK_START, '## Three commands').join('').trim().split('\n')
const [PACKAGE = '', PLAYBOOK = '', DRILL = ''] = COMMANDS

const folder = mkdtempSync(join(tmpdir(), 'matriarch-ansible-'))
/** The control node's working directory, which is the checkout. */
const home = join(folder, 'checkout')
let hosts: Hosts | string = './check --only installation makes the packages'
let hasFailed = false
/** The output of all Ansible runs. */
let log = ''
/** The arguments of the processes that were seen on the hosts and the control node while a command ran. */
const processes = new Set<string>()
const host = (name: string): DebianHost => (hosts as Hosts).get(name)
const all = (): readonly DebianHost[] => (hosts as Hosts).all

function noteProcesses(networks: readonly string[]): void {
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name)))
    try {
      if (networks.includes(readlinkSync(`/proc/${pid}/ns/net`)))
        processes.add(readFileSync(`/proc/${pid}/cmdline`, 'utf8'))
    } catch {
      // The process has ended.
    }
}

async function type(command: string): Promise<Outcome> {
  const networks = await Promise.all(all().map(async (one) => (await one.do('readlink /proc/self/ns/net')).trim()))
  const watch = setInterval(noteProcesses, 100, networks)
  const outcome = await typeAt(host('app1'), home, command).finally(() => clearInterval(watch))
  log += outcome.output
  return outcome
}

async function succeed(command: string): Promise<string> {
  const { status, output } = await type(command)
  assert.equal(status, 0, `${command}\n${output.slice(-9000)}`)
  return output
}

function play(inventory: string): Promise<Outcome> {
  writeFileSync(join(home, 'inventory.yml'), inventory)
  return type(PLAYBOOK)
}

const withVariable = (name: string, value: string, inventory = INVENTORY): string =>
  inventory.replace(new RegExp(`    ${name}: .*\n`), '').replace('  vars:\n', `  vars:\n    ${name}: ${value}\n`)

/** Records what a run of the playbook could change: files with their times, and the processes of the services. */
function snapshot(): Promise<readonly string[]> {
  const places = '/etc /usr/share/keyrings /var/lib/dpkg/status /var/cache/matriarch* /run/matriarch-ansible'
  const script = `find ${places} -type f -printf '%p %T@\\n' 2> /dev/null | sort
    find /srv -maxdepth 2 -printf '%p %U %m\\n' | sort
    systemctl show -p MainPID matriarch matriarch-router pgbouncer matriarch-port-check`
  return Promise.all(all().map((one) => one.do(script)))
}

async function refused(inventory: string, ...reasons: readonly RegExp[]): Promise<void> {
  const [before, hadFiles] = [await snapshot(), existsSync(join(home, 'orders'))]
  const { status, output } = await play(inventory)
  assert.notEqual(status, 0)
  for (const reason of reasons) assert.ok(reason.test(output), `${reason}\n${output.slice(-9000)}`)
  assert.deepEqual([await snapshot(), existsSync(join(home, 'orders'))], [before, hadFiles])
}

before(async () => {
  if (archive === '') return
  hosts = await Hosts.boot(debian(archive), ADDRESSES)
  if (typeof hosts === 'string') return
  await freshClone(home)
  await prepareAnsible(home, hosts, ANSIBLE.oldest)
  await host('db1').do('mkdir /srv/backups')
  // Debian would now give postgres another user ID on this host than on the others.
  await host('db2').do('adduser --system --group --no-create-home other')
})

after(async () => {
  if (typeof hosts !== 'string') await hosts.close()
  rmSync(folder, { recursive: true, force: true })
})

/** Declares a test that depends on the tests before it. */
function story(title: string, act: (t: TestContext) => Promise<void>): void {
  test(title, async (t) => {
    if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
    assert.ok(!hasFailed, 'an earlier step has failed')
    try {
      await act(t)
    } catch (error) {
      hasFailed = true
      const tail = 'hostname; journalctl -u matriarch -u matriarch-router -u pgbouncer -o cat | tail -n 15'
      const logs = await Promise.all(all().map((one) => one.tryTo(tail)))
      throw new Error([String(error), ...logs.map(({ output }) => output)].join('\n'), { cause: error })
    }
  })
}

story('without a package, the playbook says how to build one, and the first command does that', async () => {
  await refused(INVENTORY, /db1 needs one package, but 0 files match .*Build it with npm run package/)
  // This runs in the machine's own network, for npm. `--fast` only compresses less.
  await sh(home, `${PACKAGE.replace('x64', process.arch)} --fast`)
})

story('if a host is unreachable, the playbook fails before it changes anything', () =>
  refused(INVENTORY.replace('192.0.2.13', '192.0.2.99'), /\[db3\]: UNREACHABLE/),
)

story('if a host already has a database, the playbook fails before it changes anything', async () => {
  await host('db3').do('mkdir -p /var/lib/postgresql/15/main; echo 15 > /var/lib/postgresql/15/main/PG_VERSION')
  await refused(INVENTORY, /\[db3\]: FAILED/, /this host has a database: \/var\/lib\/postgresql\/15\/main\. To keep it/)
  await host('db3').do('grep -x 15 /var/lib/postgresql/15/main/PG_VERSION && rm -r /var/lib/postgresql')
})

story('the playbook names each closed port and each unusable backup directory before it changes anything', async () => {
  const [drop, reject] = ['ipproto 6 sport 2380 blackhole', 'to 192.0.2.13 ipproto 6 dport 8008 prohibit']
  await host('db2').do(`ip rule add ${drop}`)
  await host('app1').do(`ip rule add ${reject}`)
  await host('db1').do('mount -t tmpfs tmpfs /srv')
  await host('db2').do('mount --bind -o ro /srv/backups /srv/backups')
  await host('db3').do('mount -t tmpfs -o mode=755 tmpfs /srv/backups; echo mine > /srv/backups/kept')
  await refused(
    INVENTORY,
    /Nothing was changed: db1 cannot reach db2 at 192.0.2.12, TCP port 2380 \(timed out\)\. Open/,
    /Nothing was changed: app1 cannot reach db3 at 192.0.2.13, TCP port 8008 \(Permission denied\)\. Open/,
    /Nothing was changed: .*db1 has no directory \/srv\/backups\. Mount/,
    /Nothing was changed: .*postgres cannot write to \/srv\/backups on db2 \(Read-only file system\)\. Mount/,
    /Nothing was changed: .*postgres cannot write to \/srv\/backups on db3 \(Permission denied\).* user ID \d+/,
  )
  await host('db2').do(`ip rule del ${drop}`)
  await host('app1').do(`ip rule del ${reject}`)
  await host('db1').do('umount /srv')
  for (const name of ['db2', 'db3']) await host(name).do('umount /srv/backups')
})

story('if a server does not share the backup directory, the playbook fails before it changes anything', async () => {
  await host('db3').do('mount -t tmpfs tmpfs /srv/backups')
  await refused(INVENTORY, /Nothing was changed: \/srv\/backups on db3 is not shared with db1, db2\. Mount/)
  await host('db3').do('umount /srv/backups')
})

story(
  'if a package repository is not signed with the configured key, the playbook fails before it changes anything',
  async () => {
    await serveRepository(home, host('app1'))
    const inventory = withVariable('matriarch_repository', 'http://192.0.2.21:8000')
    const { publicFile } = throwawayKey(join(home, 'wrong'))
    await refused(withVariable('matriarch_repository_key', publicFile, inventory), /NO_PUBKEY/)
  },
)

const VIA = 'host=127.0.0.1 port=6430 user=shop dbname=shop'

story(
  "three commands and one file lead from a checkout to an application, a tested backup and a drill's report",
  async () => {
    assert.equal(COMMANDS.length, 3)
    assert.doesNotMatch(COMMANDS.join('\n'), /[;&|]/)
    for (const one of all()) await one.do('! command -v psql && ! command -v matriarch')
    writeFileSync(join(home, 'inventory.yml'), INVENTORY)
    const startedAt = performance.now()
    const [, doctor = '', next = ''] = (await succeed(PLAYBOOK)).split(
      /^TASK .*Show what (?:doctor found|comes next).*/m,
    )
    const report = await succeed(`echo y | ${DRILL}`)
    process.stdout.write(`# the playbook and the drill took ${Math.round((performance.now() - startedAt) / 1000)} s\n`)

    assert.match(doctor, /^orders: \w+ findings? on db1, db2, db3\.$/m)
    assert.doesNotMatch(doctor, /^(ERROR|UNKNOWN) |pg_hba.conf on/m)
    for (const text of [VIA, DRILL]) assert.ok(next.includes(`\n  ${text}\n`), next)
    const [password = '', job = '', examples] = next.match(/\/\S+(\.password|\.yml|\/monitoring)\b(?!:)/g) ?? []
    assert.ok(existsSync(password) && existsSync(job), next)
    await host('app1').do(`ls ${examples}/{alerts.yml,grafana.json}`)
    assert.equal(
      execFileSync('git', ['status', '--porcelain', '--', 'orders', 'ansible'], { cwd: home, encoding: 'utf8' }),
      '',
    )
    assert.match(next, /^Port 6432 pools transactions.*\nPort 6431 is for readers/m)
    await host('app1').do(`! grep '^"shop" ' /etc/pgbouncer/userlist.txt && grep lookup /etc/matriarch/router.yml`)
    assert.match(report, /Lost commits +0\b/)
    await host('db1').do('grep -i "</html>" drill.html')
    assert.match(await host('db1').do('matriarchctl backups'), /\| full .*\| good, /)
    assert.match(
      await succeed(`ssh root@192.0.2.21 "psql '${VIA}' -c 'CREATE TABLE orders (id int)'" < ${password}`),
      /CREATE TABLE/,
    )
    await host('db1').do('! grep -r matriarch /etc/apt')
  },
)

const PSQL = 'read -r PGPASSWORD; export PGPASSWORD; psql -h 127.0.0.1 -p 6432 -U shop -XAtq -v ON_ERROR_STOP=1'
const password = (): string => readFileSync(join(home, 'orders/shop.password'), 'utf8').trim()
const ask = async (sql: string): Promise<string> => (await host('app1').do(PSQL, `${password()}\n${sql}`)).trim()

async function switchOverUnderWrites(): Promise<void> {
  await settled(host('db1'), 3)
  const former = await ask('TRUNCATE orders; SELECT inet_server_addr()')
  const inserts =
    'for ((i = 1; ; i++)); do [ ! -e stop ] || break; echo "INSERT INTO orders VALUES ($i) RETURNING id;"; sleep 0.05; done'
  // The writer uses a single session, which ends at its first error.
  const writer = host('app1').tryTo(`rm -f stop; ${PSQL.replace('psql', `${inserts} | psql`)}`, `${password()}\n`)
  const moreRows = async (): Promise<void> => {
    const count = await ask('SELECT count(*) FROM orders')
    await patiently('the client writes', async () => (await ask('SELECT count(*) FROM orders')) !== count)
  }
  await moreRows()
  await host('db1').do('matriarchctl switchover --force')
  await moreRows()
  await host('app1').do('touch stop')
  const { status, output } = await writer
  assert.equal(status, 0, output.slice(-500))
  assert.equal(await ask('SELECT id FROM orders ORDER BY id'), output.trim())
  assert.notEqual(await ask('SELECT inet_server_addr()'), former)
  assert.equal(await ask('SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'), 't')
  await settled(host('db1'), 3)
}

story('during a switchover the writing application gets no error and loses no row', () => switchOverUnderWrites())

story("status, why and a drill work on the application's host, which has no secret of a member", async () => {
  const app = host('app1')
  const [commands = ''] = stepOf('docs/routing.md', "## `status`, `why` and `drill` on the application's host")
  const [status = '', why = '', drill = ''] = commands.split('\n')
  await patiently('status has nothing to report', async () => (await app.tryTo(status)).status === 0)
  assert.match(await app.do(status), /^orders: WRITABLE/)
  assert.match(await app.do(why), /switchover/i)
  const drilled = app.tryTo(`read -r PGPASSWORD; export PGPASSWORD; ${drill} > said 2>&1`, `${password()}\ny\n`)
  const asked = await patiently('the drill asks for the switchover', async () => {
    return /on a member: (matriarchctl .*)/.exec(await app.do('cat said'))?.[1]
  })
  assert.equal((await app.tryTo(asked)).status, 1)
  await host('db1').do(asked)
  const [outcome, report] = [await drilled, await app.do('cat said')]
  assert.equal(outcome.status, 0, report)
  assert.match(report, /Application .*Lost commits +0\b/s)

  const { postgresql, restapi, raft } = parse(await host('db1').do('cat /etc/matriarch/patroni.yml'))
  const logins = [...Object.values<{ password: string }>(postgresql.authentication), restapi.authentication, raft]
  const secrets = logins.map((login) => login.password).join('\n')
  assert.equal((await app.tryTo('grep -rlFf - /etc /root /run /tmp /var/lib /var/log', secrets)).output, '')
  assert.equal(await app.do('ls /etc/matriarch'), 'ca.crt\npooler.password\nrouter.yml\n')
  await settled(host('db1'), 3)
})

story('the cluster is safe by default', async (t) =>
  checkDefaults(t, ofInit(await onHosts(['db1', 'db2', 'db3'].map(host), host('app1'), RAFT))),
)

story('a second run of the playbook changes nothing on the hosts', async () => {
  const before = await snapshot()
  const recap = (await succeed(PLAYBOOK)).split('PLAY RECAP')[1] ?? ''
  assert.deepEqual(recap.match(/changed=\d+/g), Array(5).fill('changed=0'), recap)
  assert.deepEqual(await snapshot(), before)
})

const ROUTER = '/etc/matriarch/router.yml'
const ROUTER_PID = 'systemctl show -p MainPID matriarch-router'

story('an inventory and one run make a standby cluster that streams, unless it uses the name of a member', async () => {
  const [app1, db1, west1] = [host('app1'), host('db1'), host('west1')]
  const [inventory = '', command = ''] = ['yaml', 'sh'].map((kind) =>
    stepOf('docs/ansible.md', '## A second site', kind).join(''),
  )
  assert.equal(command.trim().split('\n').length, 1)
  await app1.do(`sed -i 's/^  orders:$/& # mine\\n    hold_limit: 50/' ${ROUTER}`)
  const [edited, started] = [await app1.do(`cat ${ROUTER}`), await app1.do(ROUTER_PID)]
  assert.match(edited, /# mine/)

  const settings = await db1.do('matriarchctl show-config')
  writeFileSync(join(home, 'west.yml'), inventory.replace('west2:', 'db2:'))
  const { status, output } = await type(command)
  assert.ok(status !== 0 && /the name db2 is in use/.test(output), output.slice(-9000))
  assert.equal(await db1.do('matriarchctl show-config'), settings)
  assert.equal(existsSync(join(home, 'orders-west')), false)
  await west1.do('! command -v matriarch')

  writeFileSync(join(home, 'west.yml'), inventory)
  await succeed(command)
  const members = await west1.do('matriarchctl list')
  assert.match(members, /Standby Leader/)
  assert.equal(members.match(/streaming/g)?.length, 3, members)
  assert.match(await west1.do(`cd /; runuser -u postgres -- psql -XAtc 'SELECT datname FROM pg_database'`), /^shop$/m)
  assert.match(await west1.do('matriarchctl -c /etc/matriarch/other-site.yml list'), /db3/)

  const routing = await app1.do(`cat ${ROUTER}`)
  assert.equal(routing.replace(/^ +partner: .*\n/m, ''), edited)
  assert.deepEqual(parse(routing).clusters.orders.partner, {
    cluster: 'orders-west',
    members: Object.values(WEST).map((address) => `https://${address}:8008`),
  })
  assert.equal(await app1.do(`stat -c '%U %a' ${ROUTER}`), 'postgres 600\n')
  assert.notEqual(await app1.do(ROUTER_PID), started)
})

story("no secret is in Ansible's output with -vvv and --diff, a log of the hosts or a process list", async () => {
  const files = await Promise.all(
    all().map((one) =>
      one.tryTo('cat /etc/matriarch/*.{yml,key} /etc/pgbouncer/userlist.txt /etc/pgbouncer/matriarch/*.users'),
    ),
  )
  const texts = files.map(({ output }) => output).join('') + readFileSync(join(home, 'orders/ca.key'), 'utf8')
  const found =
    texts.match(/(?<=password: '?)\w{32}|(?<=PRIVATE KEY-----\n.{64}\n).{64}|(?<=SCRAM-SHA-256\$)[^"]+/g) ?? []
  const secrets = [...new Set(found), password()]
  // These are six passwords of the first cluster, that of the second's Raft group, seven private keys and the application's password.
  assert.equal(secrets.filter((one) => !one.includes('$')).length, 15)
  assert.ok(
    secrets.some((one) => one.includes('$')),
    "the application's SCRAM secret is among them",
  )
  const logs = await Promise.all(all().map((one) => one.tryTo('journalctl -o cat; cat /var/log/postgresql/*')))
  const everything = [log, ...processes, ...logs.map(({ output }) => output)].join('\n')
  assert.match(log, /ESTABLISH SSH CONNECTION/)
  assert.ok([...processes].some((one) => one.includes('backups\0--setup')))
  // `H4sIA` is how a .tar.gz file begins in Base64.
  assert.deepEqual(
    [...secrets, 'PRIVATE KEY', 'H4sIA'].filter((secret) => everything.includes(secret)),
    [],
  )
  for (const one of all()) await one.do('! find /run /root /tmp /etc /var/cache -name ca.key | grep .')
})
