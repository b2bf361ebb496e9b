import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { parse } from 'yaml'
import { until } from '../harness/wait.ts'
import { stepOf } from './documents.ts'
import { type DebianHost, debian, Hosts } from './hosts.ts'
import { install } from './long/router-host.ts'

/** ./check sets these variables: an archive of a fresh Debian, the package of this version, and the package of an older version. */
const { MATRIARCH_DEBIAN: archive = '', MATRIARCH_DEB: deb = '', MATRIARCH_OLDER_DEB: olderDeb = '' } = process.env
const GUIDE = 'docs/quick-start.md'
const ADDRESSES = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13' }
const HEAL_MS = 180_000

let hosts: Hosts
/** The reason why the test hosts could not be started, if so. */
let reason = ''

before(async () => {
  const booted =
    archive === '' ? './check --only installation makes the packages' : await Hosts.boot(debian(archive), ADDRESSES)
  if (typeof booted === 'string') reason = `no Debian hosts can be started here: ${booted}`
  else hosts = booted
})

after(() => hosts?.close())

/** Declares a test that depends on the tests before it. */
function story(title: string, act: () => Promise<void>): void {
  test(title, async (t) => {
    if (reason !== '') return t.skip(reason)
    try {
      await act()
    } catch (error) {
      reason = 'a test before this one has failed'
      const logs = await Promise.all(hosts.all.map((host) => host.tryTo('journalctl -u matriarch -o cat | tail -n 15')))
      const tails = logs.map(({ output }, i) => `${hosts.all[i]?.name}:\n${output}`)
      throw new Error([String(error), ...tails].join('\n'), { cause: error })
    }
  })
}

const each = (act: (host: DebianHost) => Promise<unknown>): Promise<unknown> => Promise.all(hosts.all.map(act))

const streaming = (): Promise<string | null> =>
  until('one leads and two stream', HEAL_MS, async () => {
    const { output } = await hosts.get('db1').tryTo('matriarchctl list')
    const isComplete = /Leader +\| running/.test(output) && output.match(/streaming/g)?.length === 2
    return isComplete ? output : null
  })

story(
  'the quick start, word for word, leads from a fresh Debian without Node.js to three streaming members',
  async () => {
    const startedAt = performance.now()
    await each(async (host) => {
      assert.equal((await host.tryTo('command -v node')).status, 1)
      await host.do('cat > matriarch_0_amd64.deb', readFileSync(olderDeb))
      for (const script of stepOf(GUIDE, '2. Install')) await host.do(script)
      assert.match(await host.do('systemctl is-active matriarch || true'), /^inactive/)
    })

    const [write = '', put = ''] = stepOf(GUIDE, '3. Write the files')
    const [db1] = [hosts.get('db1')]
    await db1.do(write)
    await each(async (host) => {
      await host.do('base64 -d | tar -x', await db1.do(`tar -c orders/${host.name} | base64`))
      await host.do(put.replace('db1', host.name))
      const [check = ''] = stepOf(GUIDE, '4. Check')
      const said = await host.do(check)
      assert.deepEqual(
        said.split('\n').filter((line) => line !== '' && !/partner/.test(line)),
        [],
      )
    })

    const [start = ''] = stepOf(GUIDE, '5. Start')
    await each((host) => host.do(start))
    await streaming()
    process.stdout.write(`# three members after ${Math.round((performance.now() - startedAt) / 1000)} s\n`)
  },
)

story('clients and replicas use TLS, and the switchover of the quick start moves the clients', async () => {
  const db1 = hosts.get('db1')
  const { password } = parse(await db1.do('cat /etc/matriarch/patroni.yml')).postgresql.authentication.superuser
  const [connect = ''] = stepOf(GUIDE, '6. Connect')
  const ask = (sql: string) =>
    db1.do(`read -r PGPASSWORD; export PGPASSWORD; ${connect.trim()} -XAt`, `${password}\n${sql}`)
  assert.equal(await ask('SELECT count(*) FROM pg_stat_replication JOIN pg_stat_ssl USING (pid) WHERE ssl'), '2\n')
  assert.match((await db1.tryTo(`${connect.trim().replace('verify-full', 'disable')} -w`)).output, /no encryption/)
  await until('both replicas vote', HEAL_MS, async () => (await streaming())?.match(/Quorum Standby/g)?.length === 2)
  const primary = await ask('SELECT inet_server_addr()')
  for (const script of stepOf(GUIDE, '7. Try it')) await db1.do(script)
  await streaming()
  assert.notEqual(await ask('SELECT inet_server_addr()'), primary)
})

story('doctor checks all hosts, and misses only the backups, which this test does not set up', async () => {
  const [doctor = ''] = stepOf(GUIDE, '9. Check')
  await until('doctor finds no other error', HEAL_MS, async () => {
    const { members, findings } = JSON.parse((await hosts.get('db1').tryTo(`${doctor.trim()} --json`)).output)
    const errors = findings.filter(({ severity }: { severity: string }) => severity === 'error')
    assert.deepEqual([members.length, errors.map(({ code }: { code: string }) => code)], [3, ['no_backup']])
    return true
  })
})

story("the application's role writes through the router and through PgBouncer, over TLS", async () => {
  const app = hosts.get('db1')
  const [create = '', setUp = '', connect = ''] = stepOf(GUIDE, '10. Connect an application')
  const leader = /\| (\w+) .*Leader/.exec((await streaming()) ?? '')?.[1] ?? ''
  await hosts.get(leader).do(`cd /; setsid --wait bash -ec '${create}'`, 'secret\nsecret\n')
  // PgBouncer is installed from package files, because these hosts reach no Debian mirror.
  await install(app, /^(pgbouncer|libevent|libc-ares)/)
  await app.do(`set -e; ${setUp.replace(/^apt-get install pgbouncer\n/, '').replace('PASSWORD', 'secret')}`)
  const sql = 'CREATE TABLE first AS SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid(); TABLE first'
  const psql = `PGPASSWORD=secret ${connect.trim()} -XAtq`
  await until('the router listens', HEAL_MS, async () => (await app.tryTo(psql)).status === 0)
  assert.equal(await app.do(psql, sql), 't\n')
  assert.equal(await app.do(psql.replace('6430', '6432'), `DROP TABLE first; ${sql}`), 't\n')
  assert.equal(await app.do('systemctl show --value -p Restart pgbouncer'), 'always\n')
  assert.match(await app.do('cd /; sudo -u postgres matriarch router check /etc/matriarch/router.yml'), /\n {2}ok\n$/)
})

story('on each server, shared_buffers and work_mem are set in postgresql.conf and need no restart', async () => {
  const sql =
    "SELECT count(*) FROM pg_settings WHERE name IN ('shared_buffers', 'work_mem') AND sourcefile LIKE '%/postgresql.conf' AND NOT pending_restart"
  await each(async (host) => assert.equal(await host.do('cd /; sudo -u postgres psql -XAt', sql), '2\n'))
})

const SERVER = `sudo -u postgres psql -XAtc "SELECT pg_postmaster_start_time(), pg_is_in_recovery()"`
const AGENT = 'systemctl show --property=MainPID --value matriarch'
const ofEach = (script: string): Promise<readonly string[]> => Promise.all(hosts.all.map((host) => host.do(script)))

story('a package upgrade restarts the agents, and every PostgreSQL keeps running in its role', async () => {
  const [servers, agents] = [await ofEach(SERVER), await ofEach(AGENT)]
  for (const host of hosts.all) {
    await host.do('cat > new.deb', readFileSync(deb))
    await until('fast failover is active', HEAL_MS, async () => {
      assert.match((await host.tryTo('matriarchctl status')).output, /fast\s+failover\s+is\s+active/)
      return true
    })
    await host.do('dpkg -i new.deb')
  }
  await streaming()
  assert.deepEqual(await ofEach(SERVER), servers)
  const after = await ofEach(AGENT)
  assert.deepEqual(
    after.filter((pid, i) => pid === agents[i] || pid.trim() === '0'),
    [],
  )
})

story(
  'if a newly installed package rejects the configuration file, the installation says so and the old agent keeps running',
  async () => {
    const db3 = hosts.get('db3')
    const agent = await db3.do(AGENT)
    await db3.do('cp -p /etc/matriarch/patroni.yml kept.yml && echo "ttl: [" >> /etc/matriarch/patroni.yml')
    assert.match(await db3.do('dpkg -i new.deb'), /does not accept \/etc\/matriarch\/patroni\.yml/)
    assert.equal(await db3.do(AGENT), agent)
    await db3.do('cp -p kept.yml /etc/matriarch/patroni.yml')
  },
)

story(
  'purging the package keeps the database and its certificate, and removes the programs, the Raft log and the active configuration file',
  async () => {
    const db3 = hosts.get('db3')
    await db3.do('dpkg --purge matriarch')
    const left =
      'ls -d /etc/matriarch/patroni.yml /var/lib/matriarch/raft /usr/lib/matriarch /usr/bin/patronictl /etc/systemd/system/*/matriarch*'
    assert.equal(await db3.do(`${left} 2>/dev/null || true`), '')
    await db3.do('cd /etc/matriarch && ls server.crt server.key ca.crt patroni.yml.dpkg-bak')
    assert.match(
      await db3.do('cat /var/lib/postgresql/15/orders/PG_VERSION; pgrep -x postgres || echo stopped'),
      /^15\nstopped/,
    )
  },
)
