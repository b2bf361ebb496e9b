// Follows "Passwords in files" and "Change passwords" of docs/security.md on the quick start's cluster, while an application writes through
// PgBouncer and the router. The passwords reach the hosts only on standard input, so any other place that has one is the product's doing.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { parse, stringify } from 'yaml'
import { isObject, type JsonObject } from '../../../src/cluster/text/json.ts'
import { mergePatch } from '../../../src/config/merge.ts'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import { copy, hostsWithPackage, PLAIN_PSQL, patiently, QUICK_START, settled, start } from './quick-hosts.ts'
import { install } from './router-host.ts'

const SECURITY = 'docs/security.md'
const FILE = '/etc/matriarch/patroni.yml'
const ROUTER_FILE = '/etc/matriarch/router.yml'
const SERVERS: Readonly<Record<string, string>> = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13' }
const LINE_ENDS: Readonly<Record<string, string>> = { db2: '\n', db3: '\r\n' }
const ROLES = ['postgres', 'replicator', 'rewind_user']
const LOGINS = [...ROLES, 'admin', 'router']
const PSQL = 'cd /; sudo -u postgres psql -XAt -v ON_ERROR_STOP=1'
const AS_APPLICATION = `PGPASSWORD=shop ${PLAIN_PSQL} "host=127.0.0.1 port=6432 user=shop dbname=shop" -XAtq -v ON_ERROR_STOP=1`
/** Keeps the arguments and the environment of all processes, twice a second. */
const SAMPLER = 'while :; do cat /proc/[0-9]*/{cmdline,environ} 2> /dev/null; sleep 0.5; done > /run/processes'

let hosts: Hosts
let reason = ''
/** What the application has logged in the failover. It may see no other error. */
let errorsOfFailover = ''
/** The present passwords, by the names of their files. */
const passwords = new Map<string, string>()
/** Every password that the cluster has had, also as a header of HTTP basic authentication has it. */
const planted = new Set<string>()

const servers = (): readonly DebianHost[] => Object.keys(SERVERS).map((name) => hosts.get(name))
const app = (): DebianHost => hosts.get('app')
const onServers = (script: string): Promise<readonly string[]> => Promise.all(servers().map((one) => one.do(script)))
const primary = async (): Promise<DebianHost> => hosts.get(await settled(hosts.get('db1'), 3))
const background = (host: DebianHost, name: string, script: string): Promise<string> =>
  host.do(`cat > ${name}; setsid -f bash ${name} > ${name}.log 2>&1 < /dev/null`, script)

/** Returns a command that the manual gives within a sentence. */
function inText(command: string): string {
  assert.ok(readFileSync(SECURITY, 'utf8').includes(`\`${command}\``), `${SECURITY} no longer has ${command}`)
  return command
}

function story(title: string, act: () => Promise<void>): void {
  test(title, async (t) => {
    if (reason !== '') return t.skip(reason)
    try {
      await act()
    } catch (error) {
      reason = 'a test before this one has failed'
      const tail = "journalctl -u 'matriarch*' -o cat | grep -v DEBUG | tail -n 30"
      const logs = await Promise.all(hosts.all.map(async (one) => `${one.name}:\n${(await one.tryTo(tail)).output}`))
      throw new Error([String(error), ...logs].join('\n'), { cause: error })
    }
  })
}

before(async () => {
  const booted = await hostsWithPackage({ ...SERVERS, app: '192.0.2.21' })
  if (typeof booted === 'string') {
    reason = `no Debian hosts can be started here: ${booted}`
    return
  }
  hosts = booted
  const db1 = hosts.get('db1')
  await db1.do(stepOf(QUICK_START, '3. Write the files')[0] ?? '')
  await Promise.all(servers().map((one) => start(db1, one, `orders/${one.name}`)))
  const [create = '', setUp = ''] = stepOf(QUICK_START, '10. Connect an application')
  await (await primary()).do(`cd /; setsid --wait bash -ec '${create}'`, 'shop\nshop\n')
  for (const file of ['orders/ca.crt', 'orders/router.yml']) await copy(db1, app(), file)
  await install(app(), /^(pgbouncer|libevent|libc-ares)/)
  await app().do(`set -e; ${setUp.replace(/^apt-get install pgbouncer\n/, '').replace('PASSWORD', 'shop')}`)
  await app().do(AS_APPLICATION, 'CREATE TABLE written (id serial)')
  const insert = `${AS_APPLICATION} -c 'INSERT INTO written DEFAULT VALUES RETURNING id'`
  await app().do('touch acknowledged')
  await background(app(), 'writer', `while :; do ${insert} >> acknowledged; sleep 0.2; done`)
  for (const one of hosts.all) await background(one, 'sampler', SAMPLER)
})

after(() => hosts?.close())

const acknowledged = async (): Promise<readonly string[]> => (await app().do('cat acknowledged')).match(/\d+/g) ?? []

async function commits(): Promise<void> {
  const { length } = await acknowledged()
  await patiently('the application commits', async () => (await acknowledged()).length > length + 3)
}

/** Waits until the members accept each other and the router, and the guard has logged in at both standbys. */
async function assertUnharmed(): Promise<void> {
  const leader = await primary()
  await patiently('fast failover is active', async () => {
    assert.match((await leader.tryTo('matriarchctl status')).output, /fast\s+failover\s+is\s+active/)
    return (await leader.do('pgrep -xc psql')) === '2\n'
  })
  await commits()
  assert.equal(await app().do('cat writer.log'), errorsOfFailover)
}

/**
 * Writes a secret as each host's store would. db2 has a mounted Secret, whose link `..data` changes, and db3 has CRLF. The others replace
 * the file by a rename, and write no line end.
 */
async function store(name: string, password: string): Promise<void> {
  passwords.set(name, password)
  for (const form of [password, btoa(`${name}:${password}`)]) planted.add(form)
  const write = (path: string): string => `cat > ${path} && chown postgres ${path} && chmod 400 ${path}`
  const renamed = `${write('new')} && mv new ${name}`
  const linked = `next=$(mktemp -d ..XXXX); chmod 755 $next; [ ! -e ..data ] || cp -a ..data/. $next; ${write(`$next/${name}`)}
    ln -s $next ..next; mv -T ..next ..data; ln -sf ..data/${name} ${name}`
  for (const one of name === 'router' ? hosts.all : servers())
    await one.do(
      `set -e; mkdir -p /run/secrets; cd /run/secrets; ${one.name === 'db2' ? linked : renamed}`,
      password + (LINE_ENDS[one.name] ?? ''),
    )
}

/** The password has the characters that pgpass, a connection string and a shell have to escape. */
const newPassword = (): string => `${randomUUID()} :\\'"$ ${randomUUID()}`

async function edit(host: DebianHost, file: string, patch: JsonObject): Promise<void> {
  await host.do(`cat > ${file}`, stringify(mergePatch(parse(await host.do(`cat ${file}`)), patch)))
}

/** Returns a patch that also removes the `password` beside each `password_file`. */
function inPlaceOfPasswords(keys: JsonObject): JsonObject {
  const entries = Object.entries(keys).map(([key, one]) => [key, isObject(one) ? inPlaceOfPasswords(one) : one])
  return { ...Object.fromEntries(entries), ...('password_file' in keys ? { password: null } : {}) }
}

/** Steps 1 and 2 of "Change passwords". */
async function changeFilesAndRoles(): Promise<void> {
  const leader = await primary()
  for (const name of LOGINS) await store(name, newPassword())
  await onServers(stepOf(SECURITY, '1. Write the new passwords')[0] ?? '')
  await leader.do(stepOf(SECURITY, '2. Change the roles')[0] ?? '')
}

/** Restarts all agents together in a pause, as step 4 of "Change passwords" does. */
async function restartInPause(change: () => Promise<unknown>): Promise<void> {
  const db1 = hosts.get('db1')
  await db1.do(inText('matriarchctl pause --wait'))
  await change()
  await onServers(inText('systemctl restart matriarch'))
  await patiently('list shows the members', async () => {
    return (await db1.tryTo('matriarchctl list')).output.match(/running|streaming/g)?.length === 3
  })
  await db1.do(inText('matriarchctl resume --wait'))
}

/** Logs in anew, because the open sessions would hide a role that has kept its old password. */
async function assertRolesChanged(): Promise<void> {
  const host = `host=${SERVERS[(await primary()).name]} dbname=postgres`
  for (const role of ROLES)
    await app().do(
      `umask 077; cat > /run/journal.txtin; PGPASSFILE=/run/journal.txtin psql -Xwc SELECT '${host} user=${role}'`,
      `*:*:*:*:${passwords.get(role)?.replaceAll(/[\\:]/g, '\\$&')}\n`,
    )
}

/** A router that the members refuse cannot hold its clients, and `--gentle` then refuses too. */
async function assertRouterHolds(): Promise<void> {
  const old = await primary()
  await patiently('a switchover with the router', () => old.do('matriarchctl --strict switchover --gentle --force'))
  await assertUnharmed()
  assert.notEqual((await primary()).name, old.name)
}

story('a running cluster moves its passwords into files, and the application sees no error', async () => {
  const { restapi, raft, postgresql } = parse(await hosts.get('db1').do(`cat ${FILE}`))
  const logins = [restapi.authentication, restapi.routers, ...Object.values(postgresql.authentication)]
  for (const { username = 'raft', password } of [...logins, raft]) await store(username, password)
  const [keys = ''] = stepOf(SECURITY, '## Passwords in files', 'yaml')
  const talkative = { log: { level: 'DEBUG' }, postgresql: { parameters: { log_statement: 'ddl' } } }
  for (const one of servers()) await edit(one, FILE, inPlaceOfPasswords(mergePatch(parse(keys), talkative)))
  const credentials = inPlaceOfPasswords({ password_file: '/run/secrets/router' })
  await edit(app(), ROUTER_FILE, { log: talkative.log, clusters: { orders: { credentials } } })
  await onServers(inText('systemctl reload matriarch'))
  await app().do(inText('systemctl reload matriarch-router'))
  for (const one of servers())
    await patiently('the standby has its new password file', async () => {
      const sql = "SELECT NOT pg_is_in_recovery() OR current_setting('primary_conninfo') ~ '/run/postgresql/pgpass'"
      return (await one.do(PSQL, sql)) === 't\n'
    })
  await onServers(`rm -f ${postgresql.pgpass}`)
  for (const one of hosts.all) await one.do('rm -r orders')
  await assertUnharmed()
})

story('a reload with an empty or missing file names the key and the path, and the old password stays', async () => {
  const leader = await primary()
  const cases = [
    [leader, 'matriarch', 'admin', 'touch', /restapi\.authentication\.password_file: \/run\/secrets\/admin: is empty/],
    [app(), 'matriarch-router', 'router', 'true', /credentials\.password_file: \/run\/secrets\/router: no such file/],
  ] as const
  for (const [host, unit, name, instead, error] of cases) {
    await host.do(`cd /run/secrets; mv ${name} kept; ${instead} ${name}; systemctl reload ${unit}`)
    await patiently('the log has the error', async () => error.test(await host.do(`journalctl -u ${unit}`)))
    await host.do(`cd /run/secrets; mv kept ${name}`)
  }
  await assertRouterHolds()
})

story('all passwords change by the steps of the manual, and the application sees no error', async () => {
  const started = await Promise.all(servers().map((one) => one.do(PSQL, 'SELECT pg_postmaster_start_time()')))
  await changeFilesAndRoles()
  await onServers(inText('systemctl reload matriarch'))
  await app().do(inText('systemctl reload matriarch-router'))
  await assertUnharmed()
  await assertRolesChanged()
  for (const [i, one] of servers().entries())
    assert.equal(await one.do(PSQL, 'SELECT pg_postmaster_start_time()'), started[i])
  // No agent has restarted yet, so this shows that a reload was enough for each of these passwords.
  await (await primary()).do(PSQL, 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication')
  await commits()
  await assertRouterHolds()
  await restartInPause(() => store('raft', newPassword()))
  await assertUnharmed()
})

story('a failover works afterwards, the old primary rejoins, and no acknowledged row is lost', async () => {
  const old = await primary()
  const [other = old] = servers().filter((one) => one !== old)
  await old.do('ip link set eth0 down')
  await patiently('another member leads', async () => {
    const [, leader = old.name] = /\| (\w+) .*Leader +\| running/.exec(await other.do('matriarchctl list')) ?? []
    return leader !== old.name
  })
  await commits()
  await old.do('ip link set eth0 up')
  assert.notEqual(await settled(other, 3), old.name)
  errorsOfFailover = await app().do('cat writer.log')
  const ids = await acknowledged()
  const rows = new Set((await app().do(AS_APPLICATION, 'TABLE written')).split('\n'))
  assert.deepEqual(
    ids.filter((id) => !rows.has(id)),
    [],
  )
})

story("status and why work with the router's file for a user who cannot read its password", async () => {
  await app().do(
    `install -m 644 ${ROUTER_FILE} /tmp/router.yml; chmod 644 /etc/matriarch/ca.crt; chmod 755 /etc/matriarch`,
  )
  const ctl = 'cd /; sudo -u nobody matriarchctl -c /tmp/router.yml'
  assert.match((await app().tryTo(`${ctl} status`)).output, /^orders: WRITABLE/)
  assert.match(await app().do(`${ctl} why`), /^Now: db\d leads/m)
})

story('no password is on a disk, or in a log, the process list, the DCS or a support bundle', async () => {
  // Each half of a password is looked for, so that an escaped one is found too.
  const patterns = [...planted].flatMap((one) => one.split(' ')).filter((part) => part.length > 20)
  for (const one of hosts.all) {
    await one.do('cat > /run/planted', patterns.join('\n'))
    await one.do('journalctl --all > /run/journal.txt')
    const search = async (paths: string): Promise<string> =>
      (await one.tryTo(`grep -rslFf /run/planted ${paths}`)).output
    assert.notEqual(await search('/run/secrets'), '', 'the search finds a password where there is one')
    if (one !== app()) {
      // The Raft log under /var holds the keys of the DCS as plain text.
      await one.do('grep -rq fast_failover_agent_grace /var/lib/matriarch/raft')
      await one.do('matriarchctl report -o r.tar.gz && tar -xf r.tar.gz --one-top-level && grep -rq password_file r')
    }
    assert.equal(await search('/run/journal.txt /run/processes /etc /home /opt /root /tmp /var'), '', one.name)
  }
  const guards = await onServers('grep -ac "application_name=.*guard" /run/processes || true')
  assert.ok(
    guards.some((count) => Number(count) > 0),
    "the samples have the guard's psql sessions",
  )
})

story("the passwords also come from systemd's credentials, and change with a restart in a pause", async () => {
  // systemd hands credentials over by a mount, which has to propagate. On a real host systemd makes all mounts shared, but not in a container.
  for (const one of hosts.all) await one.do('mount --make-shared /run')
  const useCredentials = (host: DebianHost, unit: string, file: string): Promise<string> =>
    host.do(`set -e; mkdir /etc/systemd/system/${unit}.d; cd /run/secrets
      { echo [Service]; for name in *; do echo LoadCredential=$name:$PWD/$name; done; } > /etc/systemd/system/${unit}.d/secrets.conf
      systemctl daemon-reload; sed -i 's|/run/secrets/|/run/credentials/${unit}/|' ${file}`)
  await restartInPause(() => Promise.all(servers().map((one) => useCredentials(one, 'matriarch.service', FILE))))
  await useCredentials(app(), 'matriarch-router.service', ROUTER_FILE)
  await app().do('systemctl restart matriarch-router')
  await assertUnharmed()
  await changeFilesAndRoles()
  await restartInPause(() => store('raft', newPassword()))
  await app().do('systemctl restart matriarch-router')
  await assertUnharmed()
  await assertRolesChanged()
})
