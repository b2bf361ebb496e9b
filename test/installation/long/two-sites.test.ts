import { readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { parse, stringify } from 'yaml'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import { copy, hostsWithPackage, patiently, QUICK_START, settled, start } from './quick-hosts.ts'

const PAGE = 'docs/topologies.md'
const EAST = { db1: '192.0.2.11', db2: '192.0.2.12', db3: '192.0.2.13' }
const WEST = { west1: '192.0.2.21', west2: '192.0.2.22', west3: '192.0.2.23' }
const PSQL = 'cd /; sudo -u postgres psql -XAt -v ON_ERROR_STOP=1'

const step = (name: string): string => stepOf(PAGE, name).join('')
const [FOLLOWING, SHARED, PARTNER] = [...readFileSync(PAGE, 'utf8').matchAll(/^```yaml\n([^]*?)^```$/gm)].map(
  ([, text = '']) => parse(text),
)

interface Dynamic {
  readonly postgresql: { readonly pg_hba: readonly string[] }
}

/** Makes the change to the dynamic configuration that step 3 of the manual has the reader make in an editor. */
function withOtherSite(dynamic: Dynamic): Dynamic {
  const pg_hba = [...dynamic.postgresql.pg_hba, ...SHARED.postgresql.pg_hba]
  return { ...dynamic, ...SHARED, postgresql: { ...dynamic.postgresql, pg_hba } }
}

async function haveRows(site: readonly DebianHost[], ids: string): Promise<void> {
  for (const host of site)
    await patiently(`${host.name} has the rows ${ids}`, async () => {
      const { output } = await host.tryTo(PSQL, "SELECT string_agg(id::text, ',' ORDER BY id) FROM ledger")
      return output.trim() === ids
    })
}

async function isStandbyCluster(at: DebianHost): Promise<void> {
  await patiently('a standby leader and two replicas stream', async () => {
    const { output } = await at.tryTo('matriarchctl list')
    return /Standby Leader/.test(output) && output.match(/streaming/g)?.length === 3
  })
}

async function loseASite(hosts: Hosts): Promise<void> {
  const [east, west] = [Object.keys(EAST).map((n) => hosts.get(n)), Object.keys(WEST).map((n) => hosts.get(n))]
  const [db1, west1] = [hosts.get('db1'), hosts.get('west1')]
  await db1.do(stepOf(QUICK_START, '3. Write the files')[0] ?? '')
  await Promise.all(east.map((host) => start(db1, host, `orders/${host.name}`)))
  const primary = hosts.get(await settled(db1, 3))
  await primary.do(PSQL, 'CREATE TABLE ledger AS SELECT 1 AS id')

  await db1.do(step('1. Write the files'))
  const { authentication } = parse(await db1.do('cat /etc/matriarch/patroni.yml')).postgresql
  for (const { name } of west) {
    const file = parse(await db1.do(`cat orders-west/${name}/patroni.yml`))
    file.postgresql.authentication = authentication
    file.bootstrap.dcs = { ...withOtherSite(file.bootstrap.dcs), ...FOLLOWING, partner_site: FOLLOWING.standby_cluster }
    await db1.do(`cat > orders-west/${name}/patroni.yml`, stringify(file))
  }
  const dynamic = withOtherSite(parse(await db1.do('matriarchctl show-config')))
  await db1.do('matriarchctl edit-config --force --replace -', stringify({ ...dynamic, ...PARTNER }))
  for (const host of west) {
    await copy(db1, host, `orders/ca.crt orders/ca.key orders-west/${host.name}`)
    await host.do(`set -e; ${step('4. Start').replace('west1', host.name)}`)
  }
  await isStandbyCluster(west1)
  await haveRows(west, '1')

  const routes = (verb: string): string =>
    Object.values(WEST)
      .map((address) => `ip route ${verb} blackhole ${address}`)
      .join('; ')
  for (const host of east) await host.do(routes('add'))
  await primary.do(PSQL, 'INSERT INTO ledger VALUES (2)')
  await Promise.all(east.map((host) => host.do('systemctl kill --signal KILL matriarch; systemctl stop matriarch')))
  await west1.do(step('2. Promote'))
  await hosts.get(await settled(west1, 3)).do(PSQL, 'INSERT INTO ledger VALUES (3)')

  await Promise.all(east.map((host) => host.do(`set -e; ${routes('delete')}; systemctl start matriarch`)))
  await patiently('the east stays closed', async () =>
    /stays\s+closed/.test((await db1.tryTo('matriarchctl status')).output),
  )
  await db1.do(step('2. Make the east'))
  await haveRows([...east, ...west], '1,3')
  await isStandbyCluster(db1)
}

let booted: Hosts | string = 'they have not booted'
after(() => (typeof booted === 'string' ? undefined : booted.close()))

test('a standby cluster on new hosts takes over from a lost site, which returns as its standby', async (t) => {
  booted = await hostsWithPackage({ ...EAST, ...WEST })
  const hosts = booted
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  try {
    await loseASite(hosts)
  } catch (error) {
    const logs = await Promise.all(hosts.all.map((host) => host.tryTo('journalctl -u matriarch -o cat | tail -n 25')))
    const tails = logs.map(({ output }, i) => `${hosts.all[i]?.name}:\n${output}`)
    throw new Error([String(error), ...tails].join('\n'), { cause: error })
  }
})
