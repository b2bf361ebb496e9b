import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { stepOf } from '../documents.ts'
import type { Hosts } from '../hosts.ts'
import { changeMembers, hostsWithPackage, patiently, settled, start } from './quick-hosts.ts'

let booted: Hosts | string = 'they have not booted'
after(() => (typeof booted === 'string' ? undefined : booted.close()))

test('with two servers and a witness, the witness can be replaced and get a certificate of a new CA, and its vote then allows a failover', async (t) => {
  booted = await hostsWithPackage({ db1: '192.0.2.11', db2: '192.0.2.12', vote1: '192.0.2.13', vote2: '192.0.2.14' })
  const hosts = booted
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  const db1 = hosts.get('db1')
  const [init = '', replace = ''] = stepOf('docs/operations.md', '## Two servers and a witness')
  await db1.do(init)
  for (const name of ['db1', 'db2', 'vote1']) await start(db1, hosts.get(name), `orders/${name}`)
  await settled(db1, 2)

  await hosts.get('vote1').do('systemctl disable --now matriarch')
  await changeMembers(db1, replace)
  await start(db1, hosts.get('vote2'), 'vote2')
  await patiently('status has nothing to do', async () => {
    const { output } = await db1.tryTo('matriarchctl raft status')
    return /192.0.2.14:2380 +\| (Voter|Leader)/.test(output) && (await db1.tryTo('matriarchctl status')).status === 0
  })
  // A witness gets no line in `pg_hba`. Its address appears only in `joining_hosts`, the list of hosts that `status` waits for.
  const config = await db1.do('matriarchctl show-config')
  assert.doesNotMatch(config.replace('joining_hosts:\n- 192.0.2.14\n', ''), /192\.0\.2\.1[34]/)

  const rotated = await db1.do('matriarchctl certificates rotate-ca --ca orders-new --force')
  assert.match(rotated, /vote2: no longer trusts the old CA/)
  await hosts.get('vote2').do('systemctl restart matriarch; matriarchctl raft status')

  const leader = hosts.get(await settled(db1, 2))
  const other = hosts.get(leader === db1 ? 'db2' : 'db1')
  const psql = 'cd /; sudo -u postgres psql -XAt -v ON_ERROR_STOP=1'
  await leader.do(psql, 'CREATE TABLE ledger AS SELECT 1 AS id')
  await leader.do('ip address flush scope global')
  await patiently('the other server takes writes', async () => {
    return (await other.tryTo(psql, 'INSERT INTO ledger VALUES (2)')).status === 0
  })
  assert.equal(await other.do(psql, 'SELECT sum(id) FROM ledger'), '3\n')
})
