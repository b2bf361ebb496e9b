// A cluster that the previous release's playbook and package have set up is updated to this build, and rolled back as the manual says.
// The application writes through the router all the time. The steps between are the changelog's, and no others.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parse } from 'yaml'
import { VERSION } from '../../../src/cluster/version.ts'
import { PREVIOUS_RELEASE, packageRelease } from '../../harness/checkouts.ts'
import { stepOf } from '../documents.ts'
import { ANSIBLE, layCheckout } from './control-node.ts'
import { ask } from './inventory-steps.ts'
import { CLUSTER, PlaybookLab, UPDATE } from './playbook-lab.ts'
import { patiently, QUICK_START, settled } from './quick-hosts.ts'

const ROUTER_FILE = '/etc/matriarch/router.yml'
const ANNOUNCEMENT = /^The cluster names no synchronous_mode/m
const RECONNECT = 'cd /; runuser -u postgres -- psql -X -p 6432 -U pgbouncer pgbouncer -c RECONNECT'
let releasedDeb = ''

const lab: PlaybookLab = new PlaybookLab(ANSIBLE.newest, {
  async lay(home) {
    const release = join(home, 'release')
    releasedDeb = await packageRelease(PREVIOUS_RELEASE, release)
    layCheckout(home, releasedDeb, release)
    Object.assign(lab.inventory, parse(stepOf(join(release, QUICK_START), '## Three commands', 'yaml').join('')))
  },
})

const releasedVersion = (): string => basename(releasedDeb).split('_')[1] ?? ''
const postmasters = (): Promise<unknown> => lab.onServers('head -n 1 /var/lib/postgresql/*/*/postmaster.pid')
const router = (): Promise<string> => lab.host('app1').do('systemctl show -p MainPID matriarch-router')
const ctl = (words: string): Promise<string> => lab.host('db1').do(`matriarchctl ${words}`)
const atPort = (port: number, sql: string): Promise<string> =>
  ask(lab, `host=127.0.0.1 port=${port} user=shop dbname=shop`, lab.password, sql)
const editRouter = (edit: string): Promise<string> =>
  lab.host('app1').do(`sed -i '${edit}' ${ROUTER_FILE} && systemctl reload matriarch-router`)

/** Waits until `status` on that host has no warning. */
async function healthy(name: string): Promise<void> {
  await patiently(`status on ${name} has nothing to report`, () => lab.host(name).do('matriarchctl status'))
}

/** Checks the packages, and asks the running agents. */
async function assertAllRun(version: string): Promise<void> {
  for (const name of [...lab.servers, 'app1'])
    assert.equal(await lab.host(name).do('matriarch --version'), `matriarch ${version}\n`, name)
  const agents = await lab.host('db1').do('matriarchctl version orders')
  for (const name of lab.servers) assert.match(agents, new RegExp(`^${name}: \\w+ ${version}\\b`, 'm'))
  await lab.host('app1').do('systemctl is-active matriarch-router')
}

async function switchOver(task: string): Promise<void> {
  const former = await settled(lab.host('db1'), 3)
  await lab.underWrites(task, () => lab.host('db1').do('matriarchctl switchover --force'))
  assert.notEqual(await settled(lab.host('db1'), 3), former)
  await healthy('db1')
}

lab.step("the previous release's quick start sets up the cluster and the router", async () => {
  await lab.succeed(CLUSTER)
  assert.notEqual(releasedVersion(), VERSION)
  await assertAllRun(releasedVersion())
  layCheckout(lab.home)
})

lab.step(
  'update.yml --check lists the order, and announces quorum commit to a cluster that names no mode',
  async () => {
    await ctl('edit-config --force --set synchronous_mode=null')
    await patiently('no standby is synchronous', async () => !/Quorum Standby/.test(await ctl('list')))
    const before = await lab.snapshot()
    const output = await lab.succeed(`${UPDATE} --check`)
    const step = `matriarch ${releasedVersion()} -> ${VERSION}\n`
    const plan = `^To update, in this order:\n(  db.: ${step}){2}  ${await lab.leader()}: ${step}  app1: ${step}`
    assert.match(output, new RegExp(plan, 'm'))
    assert.match(output, ANNOUNCEMENT)
    assert.match(
      output,
      /^Round trips from db1: db1 [\d.]+ ms, db2 [\d.]+ ms, db3 [\d.]+ ms\n(.*\n)?To stay asynchronous/m,
    )
    assert.deepEqual(await lab.snapshot(), before)
    await ctl('edit-config --force --set synchronous_mode=quorum')
    await settled(lab.host('db1'), 3)
    await lab.startApplication()
  },
)

lab.step('update.yml updates every host with the unchanged inventory, and the leader last', async () => {
  const [leader, formerRouter] = [await lab.leader(), await router()]
  await lab.underWrites('an update from the previous release', async () => {
    const order = `^Updated, in this order:\n(  db.*matriarch .*\n){2}  ${leader}: .*\n  app1: matriarch `
    const output = await lab.succeed(UPDATE)
    assert.match(output, new RegExp(order, 'm'))
    assert.doesNotMatch(output, ANNOUNCEMENT)
  })
  await assertAllRun(VERSION)
  assert.notEqual(await router(), formerRouter)
})

lab.step('after a reconnect of PgBouncer, a cancel no longer ends the wait of a pooled commit', async () => {
  await lab.underWrites('a reconnect of PgBouncer', () => lab.host('app1').do(RECONNECT))
  const lacking = `SELECT count(*) FROM pg_stat_activity WHERE usename = 'shop'
    AND pg_read_file('/proc/' || pid || '/maps') !~ 'matriarch_commit_wait'`
  const leader = lab.host(await lab.leader())
  await patiently('all sessions have the library', async () => {
    return (await leader.do('cd /; runuser -u postgres -- psql -XAt', lacking)) === '0\n'
  })
})

lab.step("today's cluster.yml makes PgBouncer restart after a crash, and restarts no server", async () => {
  const before = await postmasters()
  await lab.underWrites('cluster.yml after the update', () => lab.succeed(CLUSTER))
  assert.deepEqual(await postmasters(), before)
  assert.equal(await lab.host('app1').do('systemctl show --value -p Restart pgbouncer'), 'always\n')
})

lab.step("the changelog's line gives the router its new addresses", async () => {
  const [, line] = /add `(sessions: .*?)` to its cluster/.exec(readFileSync('CHANGELOG.md', 'utf8')) ?? assert.fail()
  await lab.underWrites('the new addresses', () => editRouter(`s/^  orders:$/&\\n    ${line}/`))
  for (const [port, isStandby] of [
    [6430, 'f'],
    [6431, 't'],
  ] as const)
    await patiently(`port ${port} works`, async () => (await atPort(port, 'SELECT pg_is_in_recovery()')) === isStandby)
})

lab.step('a switchover works after the update', () => switchOver('a switchover after the update'))

lab.step("the manual's rollback returns every host, and neither restarts a server nor moves the leader", async () => {
  const [commands = ''] = stepOf('docs/installation.md', '## Roll Matriarch back')
  const [fromFile = ''] = commands.split('\n')
  const [leader, before, formerRouter] = [await lab.leader(), await postmasters(), await router()]
  await lab.underWrites('a rollback to the previous release', async () => {
    await editRouter('/^    sessions:/d')
    for (const name of ['app1', ...lab.servers.filter((one) => one !== leader), leader]) {
      const host = lab.host(name)
      await host.do(`cat > ${basename(releasedDeb)}`, readFileSync(releasedDeb))
      assert.doesNotMatch(await host.do(fromFile.replace('amd64', '$(dpkg --print-architecture)')), /^matriarch: /m)
      await healthy(name)
    }
  })
  await assertAllRun(releasedVersion())
  assert.notEqual(await router(), formerRouter)
  assert.deepEqual([await lab.leader(), await postmasters()], [leader, before])
})

lab.step('a switchover works after the rollback, and so do the backups', async () => {
  await switchOver('a switchover after the rollback')
  assert.match(await ctl('backups'), /\| full .*\| good, /)
  for (const work of ['--make incremental', '--test']) assert.match(await ctl(`backups ${work} --wait`), /Success/)
})
