// Runs the commands of docs/ansible.md exactly as printed, against hosts that have only SSH and Python. Ansible runs in the network of the
// application's host.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { until } from '../../harness/wait.ts'
import { CompanyCa } from '../../support/company-ca.ts'
import { stepOf } from '../documents.ts'
import { type DebianHost, debian, Hosts, type Outcome } from '../hosts.ts'
import { throwawayKey } from '../signed-repository.ts'
import { prepareAnsible, typeAt } from './control-node.ts'
import { HEAL_MS, settled } from './quick-hosts.ts'

const { MATRIARCH_BARE_DEBIAN: archive = '' } = process.env
const PAGE = 'docs/ansible.md'
const ADDRESSES = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13', db4: '192.0.2.14', app1: '192.0.2.21' }
const [INVENTORY = ''] = stepOf(PAGE, '1. Write', 'yaml')
const PLAYBOOK = stepOf(PAGE, '2. Run it')[0]?.trim() ?? ''
const DB4 = '    db4: {ansible_host: 192.0.2.14}\n'

/** The control node's working directory. */
const home = mkdtempSync(join(tmpdir(), 'matriarch-ansible-'))
let hosts: Hosts | string = './check --only installation makes the packages'
let hasFailed = false
/** The output of all Ansible runs. */
let log = ''
const host = (name: string): DebianHost => (hosts as Hosts).get(name)
const all = (): readonly DebianHost[] => (hosts as Hosts).all

async function type(command: string): Promise<Outcome> {
  const outcome = await typeAt(host('app1'), home, command)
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
  const script = `find ${places} -type f -printf '%p %T@\\n' 2> /dev/null | sort; systemctl show -p MainPID matriarch matriarch-router pgbouncer`
  return Promise.all(all().map((one) => one.do(script)))
}

async function refused(inventory: string, reason: RegExp): Promise<void> {
  const [before, hadFiles] = [await snapshot(), existsSync(join(home, 'orders'))]
  const { status, output } = await play(inventory)
  assert.notEqual(status, 0)
  assert.ok(reason.test(output), output.slice(-9000))
  assert.deepEqual([await snapshot(), existsSync(join(home, 'orders'))], [before, hadFiles])
}

before(async () => {
  if (archive === '') return
  hosts = await Hosts.boot(debian(archive), ADDRESSES)
  if (typeof hosts === 'string') return
  await prepareAnsible(home, hosts, host('app1'))
})

after(async () => {
  if (typeof hosts !== 'string') await hosts.close()
  rmSync(home, { recursive: true, force: true })
})

/** Declares a test that depends on the tests before it. */
function story(title: string, act: () => Promise<void>): void {
  test(title, async (t) => {
    if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
    assert.ok(!hasFailed, 'an earlier step has failed')
    try {
      await act()
    } catch (error) {
      hasFailed = true
      const tail = 'hostname; journalctl -u matriarch -u matriarch-router -u pgbouncer -o cat | tail -n 15'
      const logs = await Promise.all(all().map((one) => one.tryTo(tail)))
      throw new Error([String(error), ...logs.map(({ output }) => output)].join('\n'), { cause: error })
    }
  })
}

story('if a host is unreachable, the playbook fails before it changes anything', () =>
  refused(INVENTORY.replace('192.0.2.13', '192.0.2.99'), /\[db3\]: UNREACHABLE/),
)

story('if a host already has a database, the playbook fails before it changes anything', async () => {
  await host('db3').do('mkdir -p /var/lib/postgresql/15/main; echo 15 > /var/lib/postgresql/15/main/PG_VERSION')
  await refused(INVENTORY, /this host has a database: \/var\/lib\/postgresql\/15\/main/)
  await host('db3').do('rm -r /var/lib/postgresql')
})

story(
  'if the package repository is not signed with the configured key, the playbook fails before it changes anything',
  () => refused(withVariable('matriarch_repository_key', throwawayKey(join(home, 'wrong')).publicFile), /NO_PUBKEY/),
)

story(
  "if a supplied certificate is not valid for its host's IP address, the playbook fails before it changes anything",
  async () => {
    const company = new CompanyCa(home, 'ec')
    const directory = company.directory({ ca: company.signer, db2: company.server('IP:192.0.2.99') })
    await refused(withVariable('matriarch_ca', directory), /db2.crt is not valid for the IP address 192.0.2.12/)
  },
)

story('five commands lead from bare hosts to a tested backup and the first write', async () => {
  const commands = [
    `cat > inventory.yml <<'END'\n${INVENTORY}END\n`,
    PLAYBOOK,
    ...['3. Set up', '4. Write'].flatMap((step) => stepOf(PAGE, step).join('').trim().split('\n')),
  ]
  assert.ok(commands.length <= 5, commands.join('\n'))
  for (const name of ['db1', 'db2', 'db3']) await host(name).do('! command -v psql && ! command -v matriarch')
  const startedAt = performance.now()
  let said = ''
  for (const command of commands) said += await succeed(command)
  process.stdout.write(
    `# five commands took ${Math.round((performance.now() - startedAt) / 1000)} s; the bar is 600 s\n`,
  )
  assert.match(said.slice(-3000), /has passed a restore test.*CREATE TABLE/s)
})

const PSQL = 'read -r PGPASSWORD; export PGPASSWORD; psql -h 127.0.0.1 -p 6432 -U shop -XAtq -v ON_ERROR_STOP=1'
const password = (): string => readFileSync(join(home, 'orders/shop.password'), 'utf8').trim()
const ask = async (sql: string): Promise<string> => (await host('app1').do(PSQL, `${password()}\n${sql}`)).trim()

async function switchOverUnderWrites(members: number, options = ''): Promise<void> {
  await settled(host('db1'), members)
  const former = await ask('TRUNCATE orders; SELECT inet_server_addr()')
  const inserts =
    'for ((i = 1; ; i++)); do [ ! -e stop ] || break; echo "INSERT INTO orders VALUES ($i) RETURNING id;"; sleep 0.05; done'
  // The writer uses a single session, which ends at its first error.
  const writer = host('app1').tryTo(`rm -f stop; ${PSQL.replace('psql', `${inserts} | psql`)}`, `${password()}\n`)
  const moreRows = async (): Promise<void> => {
    const count = await ask('SELECT count(*) FROM orders')
    await until('the client writes', HEAL_MS, async () => (await ask('SELECT count(*) FROM orders')) !== count)
  }
  await moreRows()
  await host('db1').do(`matriarchctl switchover --force ${options}`)
  await moreRows()
  await host('app1').do('touch stop')
  const { status, output } = await writer
  assert.equal(status, 0, output.slice(-500))
  assert.equal(await ask('SELECT id FROM orders ORDER BY id'), output.trim())
  assert.notEqual(await ask('SELECT inet_server_addr()'), former)
  assert.equal(await ask('SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'), 't')
  await settled(host('db1'), members)
}

story('during a switchover the writing application gets no error and loses no row', () => switchOverUnderWrites(3))

story('a second run of the playbook changes nothing on the hosts', async () => {
  const before = await snapshot()
  const recap = (await succeed(PLAYBOOK)).split('PLAY RECAP')[1] ?? ''
  assert.deepEqual(recap.match(/changed=\d+/g), Array(4).fill('changed=0'), recap)
  assert.deepEqual(await snapshot(), before)
})

story(
  'the playbook adds a new host whose supplied certificate lacks the name localhost, and a switchover to that host succeeds',
  async () => {
    const request =
      'req -x509 -newkey rsa:2048 -nodes -subj /CN=db4 -CA ca.crt -CAkey ca.key -out db4.crt -keyout db4.key'
    const extensions = ['-addext', 'subjectAltName=IP:192.0.2.14', '-addext', 'basicConstraints=CA:FALSE']
    execFileSync('openssl', [...request.split(' '), ...extensions], { cwd: join(home, 'orders'), stdio: 'pipe' })
    writeFileSync(join(home, 'inventory.yml'), INVENTORY + DB4)
    assert.ok((await succeed(PLAYBOOK)).includes('db4 lacks the name localhost'))
    await switchOverUnderWrites(4, '--candidate db4')
  },
)

story("no secret is in Ansible's output with -vvv and --diff, or in a log of the hosts", async () => {
  const files = await Promise.all(
    all().map((one) => one.tryTo('cat /etc/matriarch/*.{yml,key} /etc/pgbouncer/userlist.txt')),
  )
  const texts = files.map(({ output }) => output).join('') + readFileSync(join(home, 'orders/ca.key'), 'utf8')
  const found =
    texts.match(/(?<=password: '?)\w{32}|(?<=PRIVATE KEY-----\n.{64}\n).{64}|(?<=SCRAM-SHA-256\$)[^"]+/g) ?? []
  const secrets = [...new Set(found), password()]
  // The 13 secrets are six passwords of the cluster, five private keys, the application's password and its SCRAM secret.
  assert.equal(secrets.length, 13)
  const logs = await Promise.all(all().map((one) => one.tryTo('journalctl -o cat; cat /var/log/postgresql/*')))
  const everything = log + logs.map(({ output }) => output).join('')
  assert.match(log, /ESTABLISH SSH CONNECTION/)
  // `H4sIA` is how a .tar.gz file begins in Base64.
  assert.deepEqual(
    [...secrets, 'PRIVATE KEY', 'H4sIA'].filter((secret) => everything.includes(secret)),
    [],
  )
  for (const one of all()) await one.do('! find /run /root /tmp /etc /var/cache -name ca.key | grep .')
})
