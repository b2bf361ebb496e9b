import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdirSync, readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { signalAll } from '../../harness/processes.ts'
import { REMOTE_SLOT } from '../../harness/two-sites.ts'
import { until } from '../../harness/wait.ts'
import { assertSucceeded, onTwoSites } from '../../support/swaps.ts'

const LIMIT_MS = 90_000

const told = onTwoSites({ slots: { [REMOTE_SLOT]: { type: 'physical', cluster_type: 'primary' } } })

const statusOf = async (cluster: Cluster): Promise<string> =>
  (await ctl(cluster, ['status'])).stdout.replace(/\s+/g, ' ')

async function shows(cluster: Cluster, wanted: RegExp, exitCode: number): Promise<void> {
  let screen = ''
  const isShown = async (): Promise<boolean> => {
    const { code, stdout } = await ctl(cluster, ['status'])
    screen = stdout
    return code === exitCode && wanted.test(stdout.replace(/\s+/g, ' '))
  }
  await until(`status of ${cluster.scope} has ${wanted} and the exit code ${exitCode}`, 2 * LIMIT_MS, isShown).catch(
    (error: unknown) => assert.fail(`${String(error)}\n${screen}`),
  )
}

async function set(cluster: Cluster, ...settings: readonly string[]): Promise<void> {
  assertSucceeded(await ctl(cluster, ['edit-config', '--force', ...settings.flatMap((one) => ['--set', one])]))
}

function partnerIs({ members }: Cluster): readonly string[] {
  return [
    `partner_site.host=${members.map(() => '127.0.0.1').join(',')}`,
    `partner_site.port="${members.map(({ pgPort }) => pgPort).join(',')}"`,
    `partner_site.primary_slot_name=${REMOTE_SLOT}`,
  ]
}

async function lose({ members }: Cluster): Promise<void> {
  await Promise.all(members.map((member) => member.killHost()))
}

async function start({ members }: Cluster): Promise<void> {
  await Promise.all(members.map((member) => member.start()))
}

async function haveRows({ members }: Cluster, ids: string): Promise<void> {
  for (const member of members)
    await until(`${member.name} has the rows ${ids}`, LIMIT_MS, async () => {
      const [row] = await member.sql("SELECT string_agg(id::text, ',' ORDER BY id) AS ids FROM t")
      return row?.['ids'] === ids
    })
}

/** Waits until the site's member keys have expired. Keys that say that the site is closed would by themselves keep it closed. */
async function keysHaveExpired(site: Cluster): Promise<void> {
  await until('the member keys have expired', LIMIT_MS, async () => {
    const { code, stdout } = await ctl(site, ['list', '--format', 'json'])
    return code === 0 && JSON.parse(stdout).length === 0
  })
}

const archiveOf = ({ folder }: Cluster): string => join(folder, 'archive')

told(
  'a primary site that restarts while its partner site is down starts PostgreSQL and takes writes, as if it had no partner',
  async (sites) => {
    const { east, west } = sites
    await (await east.writable(LIMIT_MS)).sql('CREATE TABLE t AS SELECT 1 AS id')
    await set(west, ...partnerIs(east))
    mkdirSync(archiveOf(east))
    chmodSync(archiveOf(east), 0o777)
    await set(
      east,
      ...partnerIs(west),
      'postgresql.parameters.archive_mode=on',
      `postgresql.parameters.archive_command=cp %p ${archiveOf(east)}/%f`,
      `postgresql.recovery_conf.restore_command=cp ${archiveOf(east)}/%f %p`,
    )
    await haveRows(west, '1')
    await shows(east, /Other site west: standby, led by west\d; it is 0 s and 0 B behind/, 0)
    await shows(west, /Other site east: primary, led by 127.0.0.1:\d+; this site is 0 s and 0 B behind/, 0)
    await lose(west)
    await shows(east, /other site west has not answered/, 1)
    const metrics = await (await east.writable(LIMIT_MS)).rest('GET', '/metrics')
    assert.match(metrics?.text ?? '', /^matriarch_other_site_problem\{.*cause="silent"\} 1$/m)
    await lose(east)
    await start(east)
    await (await east.healthy(LIMIT_MS)).sql('INSERT INTO t VALUES (2)')
    await start(west)
    await sites.healthy(LIMIT_MS)
    await haveRows(west, '1,2')
    await shows(east, /Other site west: standby, led by west\d/, 0)
  },
)

told(
  'when the primary site goes silent without closing its connections, status in the standby site reports that, and suggests promote-cluster',
  async (sites) => {
    await shows(sites.west, /Other site east: primary/, 0)
    for (const member of sites.east.members) member.freezeHost()
    await shows(
      sites.west,
      /primary site east has not answered.*cut link.*gives up.*matriarchctl promote-cluster west/,
      1,
    )
  },
)

/** Gives these users wrong passwords in the members' files, from the agents' next start on. @returns a function that undoes this */
function spoilPasswords({ members }: Cluster, ...users: readonly string[]): () => void {
  const undo = members.map((member) => {
    const section = member.config['postgresql'] as { authentication: Record<string, object> }
    const right = section.authentication
    const wrong = users.map((user) => [user, { ...right[user], password: 'another password' }] as const)
    section.authentication = { ...right, ...Object.fromEntries(wrong) }
    member.writeConfig()
    return (): void => {
      section.authentication = right
      member.writeConfig()
    }
  })
  return () => undo.forEach((one) => one())
}

async function isHeld(site: Cluster): Promise<void> {
  await until('the site is held', LIMIT_MS, async () =>
    /may have been promoted.*password authentication failed.*--set partner_site\.keep_open=true/.test(
      await statusOf(site),
    ),
  )
  for (const member of site.members) assert.equal(existsSync(`/proc/${member.postmasterPid()}`), false)
}

async function reload(site: Cluster): Promise<void> {
  assertSucceeded(await ctl(site, ['reload', site.scope, '--force']))
}

told(
  'a restarted primary site that can neither log in to its partner nor reach the agents there says why it waits, and starts no PostgreSQL until partner_site is removed',
  async (sites) => {
    const { east, west } = sites
    await lose(east)
    let mend = spoilPasswords(east, 'rewind')
    await start(east)
    await sites.healthy(LIMIT_MS)
    mend()

    await lose(east)
    mend = spoilPasswords(east, 'rewind', 'replication')
    for (const member of west.members) member.signalAgent('SIGSTOP')
    await start(east)
    await isHeld(east)
    await set(east, 'partner_site=null')
    for (const member of west.members) member.signalAgent('SIGCONT')
    await until('a server starts', LIMIT_MS, () =>
      east.members.some((one) => existsSync(`/proc/${one.postmasterPid()}`)),
    )
    mend()
    await reload(east)
    await set(east, ...partnerIs(west))
    await (await sites.healthy(LIMIT_MS)).sql('CREATE TABLE restarted ()')
    for (const member of west.members)
      await until(`${member.name} has caught up`, LIMIT_MS, () => member.sql('TABLE restarted').then(Boolean))
  },
)

told(
  'a lost site that returns after the promotion of its partner neither starts PostgreSQL nor archives WAL',
  async ({ east, west }) => {
    await lose(east)
    const archived = readdirSync(archiveOf(east))
    const promotion = await ctl(west, ['promote-cluster', '--force'])
    assertSucceeded(promotion)
    assert.match(promotion.stderr, /backups --setup/)
    await (await west.writable(LIMIT_MS)).sql('INSERT INTO t VALUES (3)')
    await shows(west, /has become production, but has no backups/, 1)
    const mend = spoilPasswords(east, 'rewind', 'replication')
    await start(east)
    await isHeld(east)
    mend()
    await reload(east)
    await until('the promotion is proven', LIMIT_MS, async () => /partner site was promoted/.test(await statusOf(east)))
    const logged = east.members.map((member) => member.logSize())
    const cycles = (i: number): number =>
      east.members[i]?.logSince(logged[i]).split('not starting PostgreSQL').length ?? 0
    await until('both agents have decided several times', LIMIT_MS, () => cycles(0) > 3 && cycles(1) > 3)
    assert.match(await statusOf(east), /partner site was promoted.*matriarchctl demote-cluster east --rejoin/)
    for (const member of east.members) assert.equal(existsSync(`/proc/${member.postmasterPid()}`), false)
    assert.deepEqual(readdirSync(archiveOf(east)), archived)
  },
)

told(
  'a returning site starts no PostgreSQL while the primary of its promoted partner is down and only a standby answers there',
  async ({ east, west }) => {
    await lose(east)
    await keysHaveExpired(east)
    const primary = await west.healthy(LIMIT_MS)
    assertSucceeded(await ctl(west, ['pause', '--wait']))
    await primary.killHost()
    await start(east)
    await until('the east is held', LIMIT_MS, async () =>
      /is a standby, but has left timeline/.test(await statusOf(east)),
    )
    for (const member of east.members) assert.equal(existsSync(`/proc/${member.postmasterPid()}`), false)
    await primary.start()
    assertSucceeded(await ctl(west, ['resume', '--wait']))
    await west.healthy(LIMIT_MS)
  },
)

told(
  'a returning site whose promoted partner accepts connections but answers late waits for the answer, and starts no PostgreSQL',
  async ({ east, west }) => {
    await lose(east)
    await keysHaveExpired(east)
    const logged = east.members.map((member) => member.logSize())
    const haveLogged = (text: string): boolean =>
      east.members.every((member, i) => member.logSince(logged[i]).includes(text))
    // All servers of the partner are suspended, because the answer of one standby would be enough to keep the site closed.
    const postmasters = west.members.flatMap((member) => member.postmasterPid() ?? [])
    assert.equal(postmasters.length, west.members.length)
    signalAll(postmasters, 'SIGSTOP')
    try {
      await start(east)
      await until('both agents wait for the answer', LIMIT_MS, () => haveLogged('has not said whether it is a primary'))
    } finally {
      signalAll(postmasters, 'SIGCONT')
    }
    await until('both agents are closed', LIMIT_MS, () => haveLogged('stays closed to prevent split-brain'))
    for (const member of east.members) assert.equal(existsSync(`/proc/${member.postmasterPid()}`), false)
  },
)

told(
  'a paused site that returns after the promotion of its partner starts no PostgreSQL, neither in the pause nor after matriarchctl resume',
  async ({ east }) => {
    assertSucceeded(await ctl(east, ['pause', '--wait']))
    await lose(east)
    const logged = east.members.map((member) => member.logSize())
    await start(east)
    await until('both agents are closed', LIMIT_MS, () =>
      east.members.every((member, i) => member.logSince(logged[i]).includes('PAUSE: not starting PostgreSQL')),
    )
    const status = await statusOf(east)
    assert.match(status, /stays closed/)
    assert.doesNotMatch(status, /before you resume|matriarchctl restart/)
    assertSucceeded(await ctl(east, ['resume', '--wait']))
    for (const member of east.members) assert.equal(existsSync(`/proc/${member.postmasterPid()}`), false)
  },
)

told('the promoted site takes writes again after a restart of all its members', async ({ west }) => {
  await lose(west)
  await start(west)
  await (await west.healthy(LIMIT_MS)).sql('INSERT INTO t VALUES (4)')
})

const REJOIN = ['demote-cluster', '--rejoin', '--force']

function keptCopies({ members }: Cluster): readonly number[] {
  return members.map(
    ({ dataDir }) =>
      readdirSync(dirname(dataDir)).filter(
        (name) =>
          name.startsWith(`${basename(dataDir)}.kept-`) &&
          existsSync(join(dirname(dataDir), name, 'global/pg_control')),
      ).length,
  )
}

told(
  'demote-cluster --rejoin refuses a source cluster with another system identifier, and leaves the configuration unchanged',
  async ({ east, west }) => {
    const timing = { ttl: 20, loopWait: 1, retryTimeout: 3 }
    const other = await Cluster.create({
      checkout: process.cwd(),
      scope: 'other',
      purpose: 'other',
      members: ['other1'],
      timing,
    })
    try {
      await other.bootstrap(LIMIT_MS)
      const before = await east.store.get(east.key('config'))
      const { code, stderr } = await ctl(east, [
        ...REJOIN,
        '--host',
        '127.0.0.1',
        '--port',
        `${other.member('other1').pgPort}`,
      ])
      assert.equal(code, 1)
      assert.match(stderr, /has other data: its system identifier is \d+/)
      assert.equal(await east.store.get(east.key('config')), before)
      await set(west, ...partnerIs(other))
      await shows(west, /other site other has another system identifier, \d+/, 1)
      await set(west, ...partnerIs(east))
    } finally {
      await other.destroy()
    }
  },
)

told(
  'demote-cluster --rejoin makes the closed site a standby cluster and keeps its old data, even if the command and the hosts of that site are killed midway and the command is run again',
  async (sites) => {
    const { east } = sites
    await ctl(east, REJOIN, { killAt: /old data aside|stream yet/ })
    await lose(east)
    await start(east)
    const outcome = await ctl(east, REJOIN, { limitMs: LIMIT_MS })
    assertSucceeded(outcome)
    await haveRows(east, '1,2,3,4')
    assert.deepEqual(keptCopies(east), [1, 1])
    assert.doesNotMatch((await east.store.get(east.key('config'))) ?? '', /archive_command|restore_command/)
    assert.match(await statusOf(east), /FOLLOWS/)
    await sites.healthy(LIMIT_MS)
    const swap = await sites.swap(east)
    assertSucceeded(swap)
    assert.match(swap.stderr, /east has no scheduled backups.*backups --setup/)
    await shows(east, /has become production, but has no backups/, 1)
    await (await sites.healthy(LIMIT_MS)).sql('INSERT INTO t VALUES (5)')
    assert.doesNotMatch((await east.store.get(east.key('config'))) ?? '', /rejoined/)
  },
)

told(
  'after the standby site is promoted while the primary site still runs, the primary site can still elect a leader, and can rejoin as a standby cluster',
  async (sites) => {
    const { east, west } = sites
    await haveRows(west, '1,2,3,4,5')
    assertSucceeded(await ctl(west, ['promote-cluster', '--force', '--drill']))
    await (await west.writable(LIMIT_MS)).sql('INSERT INTO t VALUES (6)')
    await shows(east, /other site west has a primary too/, 2)
    const former = await east.writable(LIMIT_MS)
    await former.stop(LIMIT_MS)
    await former.start()
    const primary = await east.healthy(LIMIT_MS)
    await set(east, 'maximum_lag_on_failover=1048576')
    await primary.sql(
      'INSERT INTO t VALUES (7); CREATE TABLE ballast AS SELECT generate_series(1, 1000000)',
      [],
      LIMIT_MS,
    )
    await haveRows(east, '1,2,3,4,5,7')
    const late = east.members.find((member) => member !== primary)
    await late?.stop(LIMIT_MS)
    const { pgPort } = await west.writable(LIMIT_MS)
    const keepWest = (host: string): string[] => [...REJOIN, '--host', host, '--port', `${pgPort}`]
    assert.match((await ctl(west, REJOIN)).stderr, /may be the living one/)
    assert.match((await ctl(west, keepWest('localhost'))).stderr, /is a member of this cluster/)
    assertSucceeded(await ctl(east, keepWest('127.0.0.1'), { limitMs: LIMIT_MS }))
    await late?.start()
    await haveRows(east, '1,2,3,4,5,6')
    await sites.healthy(LIMIT_MS)
    assert.deepEqual(keptCopies(east), [2, 2])
  },
)

told(
  'a former primary site that was shut down with WAL that its promoted partner never got can rejoin as a standby cluster, without those commits',
  async ({ east, west }) => {
    await lose(east)
    const primary = await west.healthy(LIMIT_MS)
    await primary.sql(
      'INSERT INTO t VALUES (8); CREATE TABLE ballast AS SELECT generate_series(1, 3000000)',
      [],
      LIMIT_MS,
    )
    for (const member of [...west.members.filter((one) => one !== primary), primary]) await member.stop(LIMIT_MS)
    await start(east)
    await until(
      'the east is promoted',
      LIMIT_MS,
      async () => (await ctl(east, ['promote-cluster', '--force'])).code === 0,
    )
    await start(west)
    await until('the west stays closed', LIMIT_MS, async () => /stays closed/.test(await statusOf(west)))
    assertSucceeded(await ctl(west, REJOIN, { limitMs: LIMIT_MS }))
    await haveRows(west, '1,2,3,4,5,6')
  },
)
