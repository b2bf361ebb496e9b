// A running cluster of the quick start grows, by an edit of the inventory and one command. It needs the empty host db4.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CLUSTER, type PlaybookLab } from './playbook-lab.ts'
import { patiently } from './quick-hosts.ts'

export const ANALYST = `{{ an "analyst's" $password }} \\ é`
const REPORTING = { ansible_host: '192.0.2.14', matriarch_reporting: true }
const ROUTER = 'host=127.0.0.1 port=6430'

/** Logs in from the application's host. @returns the answer or the error */
export async function ask(lab: PlaybookLab, login: string, password: string, sql: string): Promise<string> {
  const psql = `IFS= read -r PGPASSWORD; export PGPASSWORD; psql -XAtqw '${login}'`
  return (await lab.host('app1').tryTo(psql, `${password}\n${sql}`)).output.trim()
}

const generated = (lab: PlaybookLab, role: string): string =>
  readFileSync(join(lab.home, `orders/${role}.password`), 'utf8').trim()

/** Adds a database with its owner and an extension, a role with an access rule, a backup schedule, a tag and a reporting replica. */
export async function grow(lab: PlaybookLab): Promise<void> {
  writeFileSync(join(lab.home, 'analyst.password'), `${ANALYST}\n`)
  Object.assign(lab.inventory.all.vars, {
    matriarch_roles: { wiki: null, analyst: { member_of: ['pg_read_all_stats'], password_file: 'analyst.password' } },
    matriarch_databases: { wiki: { owner: 'wiki', extensions: ['pg_trgm'] } },
    matriarch_access: ['hostssl template1 analyst all reject'],
    matriarch_backup_schedule: { full: 'saturday 01:00', keep_days: 14 },
  })
  const own = { matriarch_own_parameters: { work_mem: '77MB' }, matriarch_tags: { team: 'sales' } }
  lab.inventory.matriarch_servers.hosts.db4 = { ...REPORTING, ...own }
  lab.inventory.matriarch_servers.hosts.db3.matriarch_tags = { failover_priority: 2 }
  // Another backup directory must not move the backups.
  await lab.host('db1').do('install -d -o postgres /srv/other')
  lab.inventory.all.vars.matriarch_backups = '/srv/other'
  assert.match(await lab.succeed(CLUSTER), /its backups in another place than \/srv\/other/)
  await lab
    .host('db1')
    .do('grep -x repo1-path=/srv/backups /var/lib/matriarch/pgbackrest-orders.conf && rmdir /srv/other')
  assert.match(await lab.host('db1').do('matriarchctl list'), /failover_priority: 2/)

  const pages = "CREATE TABLE pages AS SELECT similarity('a', 'a') AS same; TABLE pages"
  assert.equal(await ask(lab, `${ROUTER} user=wiki dbname=wiki`, generated(lab, 'wiki'), pages), '1')
  const config = await lab.host('db1').do('matriarchctl show-config')
  assert.match(config, /full: saturday 01:00\n {2}incremental: daily 02:00\n {2}keep_days: 14\n {2}storage_id/)
  const isMember = "SELECT pg_has_role('pg_read_all_stats', 'USAGE')"
  assert.equal(await ask(lab, `${ROUTER} user=analyst dbname=shop`, ANALYST, isMember), 't')
  await patiently('the access rule holds', async () =>
    /rejects connection/.test(await ask(lab, 'host=192.0.2.11 user=analyst dbname=template1', ANALYST, isMember)),
  )
  await assertReporting(lab)
  const sql = "SELECT pg_is_in_recovery(), current_setting('work_mem')"
  assert.equal(await ask(lab, 'host=127.0.0.1 port=6433 user=shop dbname=shop', lab.password, sql), 't|77MB')
}

/** db4 streams, and counts for nothing. */
async function assertReporting(lab: PlaybookLab): Promise<void> {
  const leader = lab.host(await lab.leader())
  const raft = await leader.do('matriarchctl raft status')
  assert.deepEqual(raft.match(/^\| \S+ +\| Learner/gm), ['| 192.0.2.14:2380 | Learner'], raft)
  const config = await leader.do('matriarchctl show-config')
  assert.match(config, /^synchronous_mode_strict: true\nsynchronous_node_count: 1$/m)
  const sender = "SELECT state, sync_state FROM pg_stat_replication WHERE application_name = 'db4'"
  assert.equal(await leader.do(`cd /; runuser -u postgres -- psql -XAtc "${sender}"`), 'streaming|async\n')
  const armed = await patiently('fast failover is active with two voters', async () => {
    const lines = await leader.do("journalctl -u matriarch -o cat | grep 'Fast failover is' | tail -n 1")
    return /is active.*db\d.*db\d/.test(lines) && lines
  })
  assert.doesNotMatch(armed, /db4/)
  for (const command of ['status', 'doctor']) {
    const { output } = await leader.tryTo(`matriarchctl ${command}`)
    assert.doesNotMatch(output, /^\W*(warning|error|fail).*db4/im, output)
  }
  await patiently('status is content', () => leader.do('matriarchctl status'))
}

/** The control node runs with -vvv and --diff. */
export async function assertNoPasswordShown(lab: PlaybookLab): Promise<void> {
  const logs = await lab.onServers('journalctl -o cat; cat /var/lib/postgresql/*/*/log/* 2> /dev/null; true')
  const all = lab.log + Object.values(logs).join('')
  for (const secret of ['$password', lab.password, generated(lab, 'wiki')]) assert.ok(!all.includes(secret))
}
