// The tasks of the lifecycle test that install the cluster, and that change its hosts and their secrets.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { parse } from 'yaml'
import { addressOf, EAST, WEST } from './lab.ts'
import { commits, pointApplication, startApplication } from './ledger.ts'
import { eventually, type Life, type Site } from './life.ts'
import { adapted, inText, lineOf, linesOf } from './manual.ts'
import { leaderOf } from './replication.ts'

export const FILE = '/etc/matriarch/patroni.yml'
const withAddress = (name: string): string => `${name}=${addressOf(name)}`

/** Replaces the hosts of the manual's second site in `command` with these servers. */
export const forServers = (command: string, servers: readonly string[]): string =>
  adapted(command, { [WEST.map(withAddress).join(' ')]: servers.map(withAddress).join(' ') })

export async function firstDay(life: Life): Promise<void> {
  const [init = '', install = ''] = linesOf('quick-start', '3. Write the files')
  await life.type('app', init)
  for (const name of EAST) {
    await life.copy('app', name, `orders/${name}`)
    await life.type(name, adapted(install, { db1: name }))
  }
  await life.typeOnAll(EAST, lineOf('quick-start', '5. Start', 'systemctl'))
  const primary = await leaderOf(life, life.active)
  await life.type(primary, lineOf('quick-start', '10. Connect', 'createuser'), 'secret\nsecret\n')
  await life.type(primary, lineOf('quick-start', '10. Connect', 'createdb'))
  await startApplication(life, 'secret')
  await setUpBackups(life)
}

/** Sets up backups, each time in a new location. */
export async function setUpBackups(life: Life): Promise<void> {
  const location = `/srv/backups-${life.state.steps.length}`
  const at = life.random('backups').pick(life.active.servers)
  await life.type(at, `install -d -o postgres -g postgres ${location}`)
  await life.type(at, adapted(lineOf('backups', '## Set up', '/srv/backups'), { '/srv/backups': location }), 'y\n')
  const segment = await life.sql(await leaderOf(life, life.active), 'SELECT pg_walfile_name(pg_current_wal_lsn())')
  // A switchover, a swap or a promotion has come before, so this is never the first timeline.
  await life.host(at).do(`ls ${location}/archive/*/*/${segment.slice(0, 8)}.history`)
}

/** Copies the CA to the host `at` for the duration of `act`. The CA is on a database host only while a command needs it. */
export async function withCa(life: Life, at: string, act: (ca: string) => Promise<unknown>): Promise<void> {
  const { ca } = life.state
  await life.copy('app', at, ca)
  await act(ca)
  await life.type(at, `rm -r ${ca}`)
}

/** Simulates a power loss: the host's address stops answering before any process can close its connections. */
export async function powerOff(life: Life, name: string): Promise<void> {
  life.typed.push(`(${name} loses power)`)
  await life.host(name).do('ip link set eth0 down; systemctl kill -s KILL matriarch; systemctl stop matriarch')
}

export async function powerOn(life: Life, name: string): Promise<void> {
  life.typed.push(`(${name} has power again)`)
  await life.host(name).do('ip link set eth0 up; systemctl start --no-block matriarch')
}

export async function failover(life: Life): Promise<void> {
  const site = life.random('site').pick([life.active, ...life.state.sites])
  const lost = await leaderOf(life, site)
  await powerOff(life, lost)
  await leaderOf(life, site, [lost])
  await commits(life)
  await powerOn(life, lost)
}

export async function passwords(life: Life): Promise<void> {
  const primary = await leaderOf(life, life.active)
  const { postgresql, restapi } = parse(await life.host(primary).do(`cat ${FILE}`))
  const logins: { username: string; password: string }[] = Object.values(postgresql.authentication)
  const roles = logins.map((login) => ({ ...login, next: randomUUID() }))
  const edits = [...roles, { ...restapi.authentication, next: randomUUID() }].map(
    ({ password, next }) => `-e s/${password}/${next}/`,
  )
  life.state.rowsWithOldPasswords = (await commits(life)).length
  // The pattern `*.yml` also matches other-site.yml, which has passwords too.
  await life.typeOnAll(life.servers, `sed -i ${edits.join(' ')} /etc/matriarch/*.yml`)
  const alter = inText('security', "ALTER ROLE postgres PASSWORD '...'")
  for (const { username, next } of roles)
    await life.type(primary, `sudo -u postgres psql -c "${adapted(alter, { postgres: username, '...': next })}"`)
  await life.typeOnAll(life.servers, inText('security', 'systemctl reload matriarch'))
}

export async function certificates(life: Life): Promise<void> {
  const next = `ca-${life.state.steps.length}`
  const renew = lineOf('security', '## Renew the certificates', 'renew')
  const rotate = adapted(lineOf('security', '## Rotate the CA', 'rotate-ca'), { 'orders-new': next })
  const places = life.state.sites.map(({ cluster, servers }) => life.random(cluster).pick(servers))
  for (const at of places) await withCa(life, at, (ca) => life.type(at, adapted(renew, { orders: ca })))
  for (const at of places) {
    if (at !== places[0]) await life.copy('app', at, next)
    assert.match(await life.type(at, rotate, 'n\n', 1), /still use their old certificates/)
    await life.copy(at, 'app', next)
  }
  await life.type('app', `cp ${next}/old-and-new-ca.crt trusted.crt`)
  for (const at of places) await life.type(at, `${rotate} && rm -r ${next}`, 'y\n')
  await life.type('app', `cp ${next}/ca.crt trusted.crt`)
  life.state.ca = next
}

export async function addHost(life: Life): Promise<void> {
  const site = life.random('site').pick(life.state.sites)
  await join(life, site, lineOf('operations', '## Add a host', 'member add'))
}

export async function replaceHost(life: Life): Promise<void> {
  const random = life.random('old host')
  const site = random.pick(life.state.sites)
  const old = random.pick(site.servers)
  if (random.chance(0.5)) await powerOff(life, old)
  else {
    if (old === (await leaderOf(life, site))) await life.type(old, lineOf('quick-start', '7. Try it', 'switchover'))
    await life.type(old, inText('operations', 'systemctl disable --now matriarch'))
  }
  site.servers = site.servers.filter((name) => name !== old)
  await leaderOf(life, site)
  const replace = lineOf('operations', '## Replace a host', 'member replace')
  await join(life, site, adapted(replace, { '192.0.2.11': addressOf(old) }))
}

/** Adds a spare host to the site. @param command a `matriarchctl member` command from the manual, which names the manual's new host */
async function join(life: Life, site: Site, command: string): Promise<void> {
  const [name = '', ...spares] = life.state.spares
  const at = life.random('member').pick(site.servers)
  // The command is retried, because it fails until the Raft group has noticed a stopped agent. A person would not type fast enough to see that.
  await withCa(life, at, (ca) => {
    const own = adapted(command, { 'db4=192.0.2.14': withAddress(name), orders: ca })
    return eventually('the member command succeeds', () => life.type(at, own, 'y\n'), 15_000)
  })
  life.state.spares = spares
  site.servers = [...site.servers, name]
  const admit = lineOf('topologies', '## Create a second site', 'admit-site')
  for (const { servers } of life.state.sites.filter((one) => one !== site))
    await life.type(life.random('admit').pick(servers), forServers(admit, site.servers))
  await life.copy(at, name, name)
  await life.type(name, adapted(lineOf('operations', '## Add a host', 'install'), { db4: name }))
  await life.type(name, lineOf('operations', '## Add a host', 'systemctl'))
  await pointApplication(life)
}
