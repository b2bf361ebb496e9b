// A new cluster from an inventory that describes everything, with the oldest Ansible and a signed repository. It gets a second site by
// the commands of docs/ansible.md, and then loses its primary and its reporting replica.
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { stepOf } from '../documents.ts'
import { ANSIBLE, serveRepository } from './control-node.ts'
import { ANALYST, ask, assertNoPasswordShown, assertReporting, REPORTING, repeatRun } from './inventory-steps.ts'
import { CLUSTER, PlaybookLab, UPDATE } from './playbook-lab.ts'
import { patiently } from './quick-hosts.ts'

const WEST = { west1: '192.0.2.31', west2: '192.0.2.32', west3: '192.0.2.33' }
const ROUTER = '/etc/matriarch/router.yml'
const ROUTER_PID = 'systemctl show -p MainPID matriarch-router'

const lab = new PlaybookLab(ANSIBLE.oldest, { more: WEST })
const { vars } = lab.inventory.all
const { hosts } = lab.inventory.matriarch_servers
const ODD = `Ann "O'Neil"; --`
const at = (host: number, sql: string): Promise<string> =>
  ask(lab, `host=192.0.2.1${host} user=analyst dbname=wiki`, ANALYST, sql)

lab.step('a mistyped extension is refused before a host changes', async () => {
  writeFileSync(join(lab.home, 'analyst.password'), ANALYST)
  delete vars.matriarch_backups
  await serveRepository(lab.home, lab.host('app1'))
  Object.assign(vars, {
    matriarch_repository: 'http://192.0.2.21:8000',
    matriarch_repository_key: 'matriarch.asc',
    matriarch_roles: {
      wiki: {},
      [ODD]: { flags: ['nologin'] },
      analyst: { member_of: [ODD], password_file: 'analyst.password' },
    },
    matriarch_databases: { wiki: { owner: 'wiki', extensions: ['pg_trg'] } },
    matriarch_parameters: { max_connections: 150 },
  })
  hosts.db3.matriarch_tags = { failover_priority: 2 }
  hosts.db4 = { ...REPORTING, matriarch_own_parameters: { work_mem: '77MB' } }
  await lab.refused(CLUSTER, /Nothing was changed: PostgreSQL 15 has no extension pg_trg /)
})

lab.step('one run creates all of it, with a limit below the default', async () => {
  vars.matriarch_databases.wiki.extensions = ['pg_trgm']
  // A finding of doctor does not fail the run.
  assert.match(await lab.succeed(CLUSTER), /ERROR no_backup/)
  assert.match(await lab.host('db1').do('apt-cache policy matriarch'), /192\.0\.2\.21:8000/)
  await assertReporting(lab)
  const sql = "SELECT similarity('a', 'a'), current_setting('max_connections'), current_setting('work_mem') = '77MB'"
  assert.deepEqual([await at(1, sql), await at(4, sql)], ['1|150|f', '1|150|t'])
  assert.equal(
    await at(1, "SELECT pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = 'analyst'::regrole"),
    ODD,
  )
  assert.match(await lab.host('db1').do('matriarchctl list'), /failover_priority: 2/)
})

lab.step('a lower limit and an unknown owner are refused, and nothing is stored', async () => {
  const edit = { matriarch_parameters: { max_connections: 120 }, matriarch_databases: { blog: { owner: 'wikki' } } }
  await lab.refused(
    `${CLUSTER} -e '${JSON.stringify(edit)}'`,
    /Nothing was changed: max_connections: to lower it.*no role wikki/,
  )
})

lab.step("a member's own settings change, and only the reporting replica restarts", async () => {
  const started = (): Promise<string[]> =>
    Promise.all([1, 2, 3].map((host) => at(host, 'SELECT pg_postmaster_start_time()')))
  const before = await started()
  hosts.db3.matriarch_tags.failover_priority = 3
  hosts.db4.matriarch_own_parameters.shared_buffers = '99MB'
  await lab.succeed(CLUSTER)
  await patiently('it has restarted', async () => (await at(4, 'SHOW shared_buffers')) === '99MB')
  assert.deepEqual(await started(), before)
  assert.match(await lab.host('db1').do('matriarchctl list'), /failover_priority: 3/)
  await assertNoPasswordShown(lab)
})

lab.step('update.yml would take every server in turn', async () => {
  assert.match(
    await lab.succeed(`${UPDATE} --check -e matriarch_update=reboot`),
    /^To update, in this order:\n(.*\n)* {2}db4/m,
  )
})

lab.step('a further run changes nothing', () => repeatRun(lab))

function playWest(edit = (inventory: string): string => inventory): string {
  const [inventory, command] = ['yaml', 'sh'].map((language) =>
    stepOf('docs/ansible.md', '## A second site', language).join(''),
  )
  writeFileSync(join(lab.home, 'west.yml'), edit(inventory ?? ''))
  assert.equal(command?.trim().split('\n').length, 1)
  return command
}

lab.step("a second site that uses a member's name is refused", async () => {
  await lab.refused(
    playWest((inventory) => inventory.replace('west2:', 'db2:')),
    /the name db2 is in use/,
  )
  assert.equal(existsSync(join(lab.home, 'orders-west')), false)
  await lab.host('west1').do('! command -v matriarch')
})

lab.step('an inventory and one run make a standby cluster that streams, and a second run changes nothing', async () => {
  const [app1, db1, west1] = [lab.host('app1'), lab.host('db1'), lab.host('west1')]
  await app1.do(`sed -i 's/^  orders:$/& # mine\\n    hold_limit: 50/' ${ROUTER}`)
  const [edited, started] = [await app1.do(`cat ${ROUTER}`), await app1.do(ROUTER_PID)]
  assert.match(edited, /# mine/)

  const log = await lab.succeed(playWest())
  const members = await west1.do('matriarchctl list')
  assert.match(members, /Standby Leader/)
  assert.equal(members.match(/streaming/g)?.length, 3, members)
  assert.match(await west1.do(`cd /; runuser -u postgres -- psql -XAtc 'SELECT datname FROM pg_database'`), /^shop$/m)
  assert.match(await west1.do('matriarchctl -c /etc/matriarch/other-site.yml list'), /db3/)
  const passwords = (await west1.do('cat /etc/matriarch/*.yml')).match(/(?<=password: '?)\w{32}/g) ?? []
  assert.equal(new Set(passwords).size, 7)
  assert.deepEqual(
    [...passwords, 'PRIVATE KEY'].filter((secret) => log.includes(secret)),
    [],
  )
  for (const one of [db1, west1]) await one.do('! find /run /root /tmp /etc /var/cache -name ca.key | grep .')

  const routing = await app1.do(`cat ${ROUTER}`)
  assert.equal(routing.replace(/^ +partner: .*\n/m, ''), edited)
  assert.deepEqual(parse(routing).clusters.orders.partner, {
    cluster: 'orders-west',
    members: Object.values(WEST).map((address) => `https://${address}:8008`),
  })
  assert.equal(await app1.do(`stat -c '%U %a' ${ROUTER}`), 'postgres 600\n')
  assert.notEqual(await app1.do(ROUTER_PID), started)

  const recap = (await lab.succeed(playWest())).split('PLAY RECAP')[1] ?? ''
  assert.deepEqual(recap.match(/changed=\d+/g), Array(5).fill('changed=0'), recap)
})

lab.step('without the primary and the reporting replica, the other two fail over fast and take writes', async () => {
  const leader = await lab.leader()
  const left = lab.servers.filter((name) => ![leader, 'db4'].includes(name))
  await Promise.all([lab.host('db4').cutPower(), lab.host(leader).cutPower()])
  const login = `host=${left.map((name) => hosts[name].ansible_host).join()} target_session_attrs=read-write user=shop`
  const write = "CREATE TABLE IF NOT EXISTS later (); SELECT 'written'"
  await patiently('a survivor commits', async () => (await ask(lab, login, lab.password, write)) === 'written')
  const logs = await Promise.all(left.map((name) => lab.host(name).do('journalctl -u matriarch -o cat')))
  assert.match(logs.join(), /Fast failover: revoked the leader key/)
})
