// Runs the section "Create a second site" of docs/topologies.md. Each site has two servers and a witness.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../documents.ts'
import type { DebianHost, Hosts } from '../hosts.ts'
import { copy, HEAL_MS, hostsWithPackage, settled, start } from './quick-hosts.ts'

const PAGE = 'docs/topologies.md'
const EAST = { db1: '192.0.2.11', db2: '192.0.2.12', vote1: '192.0.2.13' }
const WEST = { west1: '192.0.2.21', west2: '192.0.2.22', west3: '192.0.2.23' }
const PSQL = 'cd /; sudo -u postgres psql -XAt -v ON_ERROR_STOP=1'

async function answers(hosts: readonly DebianHost[], sql: string, wanted: string): Promise<void> {
  for (const host of hosts)
    await until(`${sql} gives ${wanted} on ${host.name}`, HEAL_MS, async () => {
      return (await host.tryTo(PSQL, sql)).output.trim() === wanted
    })
}

async function follows(at: DebianHost): Promise<void> {
  await until(`the cluster of ${at.name} follows`, HEAL_MS, async () => {
    const { output } = await at.tryTo('matriarchctl list')
    return /Standby Leader/.test(output) && output.match(/streaming/g)?.length === 2
  })
}

async function createAndSwap(hosts: Hosts): Promise<void> {
  const [db1, db2, west1, west2] = [hosts.get('db1'), hosts.get('db2'), hosts.get('west1'), hosts.get('west2')]
  const commit = async (at: DebianHost, id: number): Promise<void> => {
    await hosts
      .get(await settled(at, 2))
      .do(PSQL, `CREATE TABLE IF NOT EXISTS ledger (id int); INSERT INTO ledger VALUES (${id})`)
    await answers([db1, db2, west1, west2], 'SELECT count(*) FROM ledger', String(id))
  }
  await db1.do(stepOf('docs/operations.md', '## Two servers and a witness')[0] ?? '')
  await Promise.all(Object.keys(EAST).map((name) => start(db1, hosts.get(name), `orders/${name}`)))
  await settled(db1, 2)
  // These settings are changed after the installation, so the files that `matriarch init` wrote for the first site do not have them.
  await db1.do(
    `matriarchctl edit-config --force -s loop_wait=2 -p work_mem=7MB -p 'archive_command=cp %p /srv/east/%f'`,
  )
  await answers([db1], 'SHOW work_mem', '7MB')

  const [write = '', install = '', swaps = ''] = stepOf(PAGE, '## Create a second site')
  const [init = '', admit = ''] = write.split('\n')
  await db1.do(init.replace('west3=', '--witness west3='))
  await db1.do(admit.replace(/ west3=\S+/, ''))
  for (const name of Object.keys(WEST)) {
    await copy(db1, hosts.get(name), `orders-west/${name}`)
    await hosts.get(name).do(`set -e; ${install.replace('west1', name)}`)
  }
  await follows(west1)
  await commit(db1, 1)
  await answers([west1], 'SHOW work_mem', '7MB')
  await answers([west1], "SELECT reset_val = '' FROM pg_settings WHERE name = 'archive_command'", 't')
  for (const host of [db1, west1]) {
    assert.equal(await host.do('cd /; sudo -u postgres matriarch --validate-config /etc/matriarch/patroni.yml'), '')
    await until(`status on ${host.name} has nothing to report`, HEAL_MS, async () => {
      return (await host.tryTo('matriarchctl status')).status === 0
    })
  }

  const [there = '', back = ''] = swaps.split('\n')
  await west1.do(`${there} --force`)
  await follows(db1)
  await commit(west1, 2)
  await west1.do(`${back} --force`)
  await follows(west1)
  await commit(db1, 3)
}

test('a second site streams from the first without any edit of its generated configuration files, and the sites swap roles and swap back', async (t) => {
  const hosts = await hostsWithPackage({ ...EAST, ...WEST })
  if (typeof hosts === 'string') return t.skip(`no Debian hosts can be started here: ${hosts}`)
  t.after(() => hosts.close())
  try {
    await createAndSwap(hosts)
  } catch (error) {
    const tail = 'hostname; matriarchctl status; journalctl -u matriarch -o cat | tail -n 15'
    const logs = await Promise.all(hosts.all.map((host) => host.tryTo(tail)))
    throw new Error([String(error), ...logs.map(({ output }) => output)].join('\n'), { cause: error })
  }
})
