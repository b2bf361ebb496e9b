import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import { changeMembers, HEAL_MS, hostsWithPackage, QUICK_START, settled, start } from './quick-hosts.ts'

const { MATRIARCH_LATER_DEBS: debs = '' } = process.env
const RECOVERY = 'docs/disaster-recovery.md'
const ADDRESSES = Object.fromEntries([1, 2, 3, 4, 5, 6, 7].map((n) => [`db${n}`, `192.0.2.1${n}`]))
/** The backups are encrypted with this passphrase, so that the members have a secret that they must pass to each other. */
const PASSPHRASE = 'a-passphrase'

let booted: Hosts | string = 'they have not booted'
after(() => (typeof booted === 'string' ? undefined : booted.close()))

const sql = async (host: DebianHost, text: string): Promise<string> =>
  (await host.do('cd /; sudo -u postgres psql -XAt -v ON_ERROR_STOP=1', text)).trim()

/** Installs the backup tool from a package file, because these hosts reach no Debian mirror. */
function installTool(host: DebianHost): Promise<string> {
  const name = readdirSync(debs).find((one) => one.startsWith('pgbackrest_')) ?? ''
  return host.do('cat > pgbackrest.deb && dpkg -i pgbackrest.deb', readFileSync(join(debs, name)))
}

async function tell(hosts: Hosts): Promise<void> {
  const host = (n: number): DebianHost => hosts.get(`db${n}`)
  await host(1).do(stepOf(QUICK_START, '3. Write the files')[0] ?? '')
  for (const n of [1, 2, 3]) await start(host(1), host(n), `orders/db${n}`)
  await sql(hosts.get(await settled(host(1), 3)), 'CREATE TABLE kept AS SELECT 1 AS id')
  await host(1).do('install -d -o postgres -g postgres -m 700 /srv/backups')

  const [install, setUp = ''] = (stepOf(QUICK_START, '8. Set up')[0] ?? '').split('\n')
  assert.match(install ?? '', /^apt-get install pgbackrest/)
  const command = `export PGBACKREST_REPO1_CIPHER_PASS=${PASSPHRASE}; ${setUp}`
  await installTool(host(1))
  assert.match((await host(1).tryTo(command, 'y\n')).output, /Nothing was changed: db2, db3: pgBackRest does not run/)
  for (const one of hosts.all.filter((other) => other !== host(1))) await installTool(one)
  assert.match(await host(1).do(command, 'y\n'), /Success: \/srv\/backups has the backup .* passed a restore test/)
  assert.doesNotMatch((await host(1).tryTo('matriarchctl doctor')).output, /no_backup|repository/)

  await changeMembers(host(1), stepOf('docs/operations.md', '## Add a host')[0] ?? '')
  await start(host(1), host(4), 'db4')
  await settled(host(1), 4)
  await until('db4 leads', HEAL_MS, async () => {
    await host(1).tryTo('matriarchctl switchover --force --candidate db4')
    return (await settled(host(1), 4)) === 'db4'
  })
  await sql(host(4), 'INSERT INTO kept VALUES (2)')
  const at = await sql(host(4), 'SELECT clock_timestamp()')
  await sql(host(4), 'INSERT INTO kept VALUES (3)')
  assert.match(await host(1).do('matriarchctl backups --make incremental --wait'), /Success: .* on db4/)
  for (const n of [1, 2, 3, 4])
    assert.ok(!(await host(n).do('journalctl -o cat; matriarchctl show-config')).includes(PASSPHRASE))

  // All four hosts are lost. The new hosts have other addresses, passwords and certificates.
  for (const n of [1, 2, 3, 4]) await host(n).do('ip link set eth0 down; systemctl stop --no-block matriarch')
  await host(5).do('matriarch init --cluster orders --replication quorum db5=192.0.2.15 db6=192.0.2.16 db7=192.0.2.17')
  await host(5).do(
    `install -o postgres -g postgres -m 600 orders/db5/* /etc/matriarch; ${stepOf(RECOVERY, '1. Install')[0]}`,
  )
  const recover = `cd /; ${stepOf(RECOVERY, '2. Restore')[1]?.trim()} --encrypted --at '${at}'`
  assert.match(await host(5).do(recover, `${PASSPHRASE}\norders\n`), /Success/)
  await host(5).do(stepOf(RECOVERY, '3. Start')[0] ?? '')
  await until('db5 leads', HEAL_MS, async () => /Leader +\| running/.test(await host(5).do('matriarchctl list')))
  for (const n of [6, 7]) await start(host(5), host(n), `orders/db${n}`)
  await settled(host(5), 3)
  assert.equal(await sql(host(7), 'TABLE kept ORDER BY id'), '1\n2')
  for (const work of ['--make full', '--test'])
    await until(work, HEAL_MS, async () => /Success/.test(await host(5).do(`matriarchctl backups ${work} --wait`)))
}

test('backups that are set up as in the quick start are also configured on a host that is added later, and restore the cluster on new hosts', async (t) => {
  booted = await hostsWithPackage(ADDRESSES)
  const hosts = booted
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  await tell(hosts).catch(async (error: unknown) => {
    const logs = await Promise.all(
      hosts.all.map((one) => one.tryTo('hostname; journalctl -u matriarch -o cat | tail -n 20')),
    )
    throw new Error([String(error), ...logs.map(({ output }) => output)].join('\n'), { cause: error })
  })
})
