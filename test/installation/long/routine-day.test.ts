// Checks on the quick start's hosts that routine commands leave no problem behind. `matriarchctl status` runs once after each command, without
// retries.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import type { Hosts } from '../hosts.ts'
import { changeMembers, HEAL_MS, hostsWithPackage, QUICK_START, settled, start } from './quick-hosts.ts'

const { MATRIARCH_LATER_DEBS: debs = '' } = process.env

let booted: Hosts | string = 'they have not booted'
after(() => (typeof booted === 'string' ? undefined : booted.close()))

test('matriarchctl status reports no problem right after a switchover, a rolling restart, member add, member remove and backups --setup', async (t) => {
  booted = await hostsWithPackage({ db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13', db4: '192.0.2.14' })
  const hosts = booted
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  const [db1, db4] = [hosts.get('db1'), hosts.get('db4')]
  const servers = hosts.all.filter((one) => one !== db4)
  const isQuiet = async (work: string): Promise<void> => {
    const { status, output } = await db1.tryTo('matriarchctl status')
    assert.equal(status, 0, `after ${work}: ${output}`)
    process.stdout.write(`# quiet after ${work}\n`)
  }
  await db1.do(stepOf(QUICK_START, '3. Write the files')[0] ?? '')
  for (const one of servers) await start(db1, one, `orders/${one.name}`)
  await settled(db1, 3)
  await until('status exits with 0', HEAL_MS, async () => (await db1.tryTo('matriarchctl status')).status === 0)

  await db1.do('matriarchctl switchover --force')
  await isQuiet('the switchover')

  await db1.do('matriarchctl restart orders db1 db2 db3 --rolling --force')
  await isQuiet('the rolling restart')

  await changeMembers(db1, 'matriarchctl member add db4=192.0.2.14 --ca orders')
  await start(db1, db4, 'db4')
  await settled(db1, 4)
  await isQuiet('member add')

  await db4.do('systemctl disable --now matriarch')
  await changeMembers(db1, 'matriarchctl member remove 192.0.2.14')
  await isQuiet('member remove')

  // pgBackRest is installed from a package file, because these hosts reach no Debian mirror.
  const tool = readFileSync(join(debs, readdirSync(debs).find((one) => one.startsWith('pgbackrest_')) ?? ''))
  for (const one of servers) await one.do('cat > pgbackrest.deb && dpkg -i pgbackrest.deb', tool)
  await db1.do('install -d -o postgres -g postgres -m 700 /srv/backups')
  await db1.do('matriarchctl backups --setup /srv/backups', 'y\n')
  await isQuiet('backups --setup')
})
