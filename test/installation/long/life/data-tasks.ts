// The administration tasks of the lifecycle test that replace the data directories, such as a PITR or a major upgrade.
import assert from 'node:assert/strict'
import { parse } from 'yaml'
import type { ClusterState } from '../../../../src/diagnostics/status/state.ts'
import { checkAll } from './checks.ts'
import { FILE } from './host-tasks.ts'
import { laterInstallation, NEW_MAJOR, OLD_MAJOR } from './lab.ts'
import { acknowledged, commits } from './ledger.ts'
import { eventually, type Life, type Site } from './life.ts'
import { adapted, inText, lineOf, linesOf } from './manual.ts'
import { leaderOf, streaming } from './replication.ts'
import { EXAMPLE_MOMENT, rowInWindow } from './window.ts'

const EARLY_CHANCE = 0.7

export async function pitr(life: Life): Promise<void> {
  const { cluster } = life.active
  const primary = await leaderOf(life, life.active)
  const [first, { at }] = await rowInWindow(life, primary, 'pitr', life.state.rowsWithOldPasswords)
  if (first < life.state.rowsWithOldPasswords) process.stdout.write('# the PITR goes back before a password change\n')
  const before = await acknowledged(life)
  const restore = lineOf('backups', '## PITR of the whole cluster', 'restore')
  await life.type(primary, adapted(restore, { orders: cluster, [EXAMPLE_MOMENT]: at }), `${cluster}\n`)
  const resumed = (await commits(life)).findIndex(
    (row, i) => i >= before.length && row.started !== before.at(-1)?.started,
  )
  assert.ok(resumed >= 0, 'the primary has not restarted')
  life.state.losses.push({ first, resumed })
  await life.type(primary, `rm -r ${await withDataDir(life, primary, inText('backups', 'DATA_DIR.before-restore'))}`)
  const [, standby] = life.state.sites
  if (standby) await followRestore(life, standby)
  for (const { servers } of life.state.sites) {
    const { output } = await life.host(servers[0] ?? '').tryTo('matriarchctl status --json')
    const { problems }: ClusterState = JSON.parse(output)
    // A report of diverged commits with an incomplete count is allowed: a member that cannot read all of its WAL cannot tell whether the PITR has
    // undone all of it.
    const counted = problems.filter(({ text }) => !text.includes('the count is incomplete'))
    assert.doesNotMatch(JSON.stringify(counted), /has to repeat these writes/)
  }
}

async function withDataDir(life: Life, name: string, text: string): Promise<string> {
  return text.replaceAll('DATA_DIR', parse(await life.host(name).do(`cat ${FILE}`)).postgresql.data_dir)
}

async function followRestore(life: Life, standby: Site): Promise<void> {
  const { servers } = standby
  const [at = ''] = servers
  const hasRewound = await eventually('the standby cluster rewinds, or says that it cannot', async () => {
    if (/were not repaired/.test((await life.host(at).tryTo('matriarchctl status --json')).output)) return false
    await streaming(life, standby, [])
    return true
  })
  if (hasRewound) return
  for (const command of linesOf('backups', '### With a standby cluster'))
    await life.typeOnAll(servers, await withDataDir(life, at, command))
  await life.typeOnAll(servers, inText('backups', 'systemctl start matriarch'))
  await leaderOf(life, standby)
  await life.typeOnAll(servers, await withDataDir(life, at, 'rm -r DATA_DIR.before-restore'))
}

/**
 * Runs an upgrade in place up to the point where the DBA chooses `finish` or `back`. The seed decides whether a standby cluster is upgraded before
 * that choice.
 */
async function upgradeInPlace(life: Life): Promise<{ readonly at: string; readonly hasFollowed: boolean }> {
  const { cluster, servers } = life.active
  const at = life.random('upgrade').pick(servers)
  const leader = await leaderOf(life, life.active)
  const kept = servers
    .filter((name) => name !== leader)
    .sort()
    .slice(-1)
  await life.typeOnAll(
    life.hosts.map(({ name }) => name),
    laterInstallation(),
  )
  for (const command of linesOf('upgrade', '## In place').slice(0, 2))
    await life.type(at, adapted(command, { orders: cluster }), 'y\n')
  assert.equal((await commits(life)).at(-1)?.major, NEW_MAJOR)
  const hasFollowed = life.random('follows early').chance(EARLY_CHANCE)
  if (hasFollowed) await followPartner(life)
  await checkAll(life, [...kept, ...(hasFollowed ? [] : standbyServers(life))])
  for (const name of standbyServers(life)) assert.equal((await replacedData(life, name)).length, hasFollowed ? 1 : 0)
  return { at, hasFollowed }
}

const standbyServers = (life: Life): readonly string[] => life.state.sites[1]?.servers ?? []

async function followPartner(life: Life): Promise<void> {
  const rejoin = lineOf('upgrade', '### With a standby cluster', 'demote-cluster')
  const servers = standbyServers(life)
  if (servers.length > 0) await life.type(life.random('rejoin').pick(servers), rejoin, 'y\n')
}

async function replacedData(life: Life, name: string): Promise<readonly string[]> {
  const list = await withDataDir(life, name, 'ls -d DATA_DIR.replaced-* 2> /dev/null || true')
  return (await life.host(name).do(list)).split('\n').filter((line) => line !== '')
}

async function oldDataGo(life: Life): Promise<void> {
  for (const name of standbyServers(life))
    await eventually(`${name} deletes its old data`, async () => assert.deepEqual(await replacedData(life, name), []))
}

export async function upgrade(life: Life): Promise<void> {
  const { cluster } = life.active
  const { at, hasFollowed } = await upgradeInPlace(life)
  const finish = adapted(inText('upgrade', 'matriarchctl upgrade finish orders'), { orders: cluster })
  await life.type(at, finish, `${cluster}\n`)
  const edit = `sed -i /bin_dir/s/${OLD_MAJOR}/${NEW_MAJOR}/ ${FILE}`
  await life.typeOnAll(life.active.servers, `${edit} && ${inText('operations', 'systemctl reload matriarch')}`)
  if (!hasFollowed) await followPartner(life)
  await oldDataGo(life)
}

export async function upgradeBack(life: Life): Promise<void> {
  const before = (await acknowledged(life)).length
  const { cluster } = life.active
  const back = adapted(inText('upgrade', 'matriarchctl upgrade back orders'), { orders: cluster })
  const { at, hasFollowed } = await upgradeInPlace(life)
  await life.type(at, back, `${cluster}\n`)
  const rows = await commits(life)
  assert.equal(rows.at(-1)?.major, OLD_MAJOR)
  const first = rows.findIndex(({ major }, i) => i >= before && major === NEW_MAJOR)
  life.state.losses.push({ first, resumed: rows.findIndex(({ major }, i) => i > first && major === OLD_MAJOR) })
  if (hasFollowed) await followPartner(life)
  await oldDataGo(life)
}
