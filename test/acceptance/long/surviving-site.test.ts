import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import pg from 'pg'
import { Cluster } from '../../harness/cluster.ts'
import { ctl, run } from '../../harness/ctl.ts'
import type { Member } from '../../harness/member.ts'
import { signalAll } from '../../harness/processes.ts'
import { until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'
import { assertSucceeded } from '../../support/swaps.ts'

const LIMIT_MS = 120_000
const CLOSED = /not starting PostgreSQL: .*was promoted/
const MAX_CONNECTIONS = 30
const postgresql = {
  use_pg_rewind: true,
  parameters: { wal_log_hints: 'on', shared_buffers: '16MB', max_connections: MAX_CONNECTIONS },
}
const QUICK_START = { postgresql, synchronous_mode: 'quorum', synchronous_mode_strict: true, fast_failover: true }

let east: Cluster
let west: Cluster
let partner: Member

const told = (title: string, tell: () => Promise<void>): void => story(title, () => east, tell, 400_000)

before(async () => {
  const timing = { ttl: 20, loopWait: 1, retryTimeout: 3 }
  const common = {
    checkout: process.cwd(),
    store: testStore(),
    timing,
  }
  const members = ['east1', 'east2', 'east3']
  east = await Cluster.create({ ...common, scope: 'east', purpose: 'east', members, dcs: QUICK_START })
  await east.bootstrap(LIMIT_MS)
  const source = {
    host: members.map(() => '127.0.0.1').join(','),
    port: east.members.map(({ pgPort }) => pgPort).join(','),
  }
  const dcs = { postgresql, standby_cluster: source, partner_site: source }
  west = await Cluster.create({ ...common, scope: 'west', purpose: 'west', members: ['west1'], dcs })
  partner = west.member('west1')
  await partner.start()
  await set(`partner_site={host: 127.0.0.1, port: ${partner.pgPort}}`)
  await partnerFollows('began')
})
after(() => Promise.all([east, west].map((cluster) => cluster?.destroy())))

/** @returns the warnings */
async function set(setting: string): Promise<string> {
  const outcome = await ctl(east, ['edit-config', '--force', '--set', setting])
  assertSucceeded(outcome)
  return outcome.stderr
}

function healthyPrimary(): Promise<Member> {
  return until('the east has a primary, and both standbys vote', LIMIT_MS, async () => {
    const primary = await east.leader()
    const voters = await primary?.sql("SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'")
    const { quorum } = JSON.parse((await east.store.get(east.key('sync'))) ?? '{}')
    return voters?.length === 2 && quorum === 1 && primary
  })
}

async function partnerFollows(table: string): Promise<void> {
  await (await healthyPrimary()).sql(`CREATE TABLE ${table} ()`, [], LIMIT_MS)
  await until(`the west has the table ${table}`, LIMIT_MS, () => partner.sql(`TABLE ${table}`).then(Boolean))
}

async function allLog(text: RegExp, happens: () => Promise<unknown>): Promise<void> {
  const from = east.members.map((member) => member.logSize())
  await happens()
  const logs = (): string[] => east.members.map((member, i) => member.logSince(from[i]))
  const hasLed = (): boolean =>
    logs().some((log) => /promoted self|starting primary|the leader with the lock/.test(log))
  await until(`each member logs ${text}`, LIMIT_MS, () => hasLed() || logs().every((log) => text.test(log)))
  assert.deepEqual([hasLed(), await east.leader()], [false, null])
}

/** Restarts the east without its member keys, whose reports would by themselves keep it closed. */
async function isHeldAfterRestart(error: string, fault: () => Promise<unknown>): Promise<void> {
  for (const { agentPid } of east.members) signalAll(agentPid === null ? [] : [agentPid], 'SIGSTOP')
  await Promise.all(east.members.map((member) => member.killHost()))
  for (const { name } of east.members) await east.store.delete(east.key(`members/${name}`))
  await fault()
  await allLog(new RegExp(`until split-brain is ruled out.*(${error})`), () =>
    Promise.all(east.members.map((member) => member.start())),
  )
}

async function limitProcesses(limit: number): Promise<void> {
  assertSucceeded(await run(west, 'prlimit', ['--pid', `${partner.postmasterPid()}`, `--nproc=${limit}:`]))
}

told('an ordinary failover does not ask a partner that hangs', async () => {
  const primary = await healthyPrimary()
  const postmaster = [partner.postmasterPid() ?? assert.fail('the west runs')]
  signalAll(postmaster, 'SIGSTOP')
  await primary.killHost()
  const next = await east.writable(LIMIT_MS, { otherThan: primary }).finally(() => signalAll(postmaster, 'SIGCONT'))
  assert.doesNotMatch(next.logSince(), /not starting PostgreSQL|partner site does not answer/)
  await primary.start()
  await partnerFollows('failed_over')
})

told(
  'a restarted site is held while its partner cannot fork and has no agent that answers, and opens by itself when that partner answers as a standby',
  async () => {
    partner.signalAgent('SIGSTOP')
    await isHeldAfterRestart('could not fork', () => limitProcesses(1))
    await limitProcesses(4096)
    partner.signalAgent('SIGCONT')
    await partnerFollows('restarted')
  },
)

told('a site of which one standby has survived stays closed beside its promoted partner', async () => {
  const primary = await healthyPrimary()
  const lost = [primary, ...east.members.filter((member) => member !== primary).slice(1)]
  await Promise.all(lost.map((member) => member.killHost()))
  assertSucceeded(await ctl(west, ['promote-cluster', '--force']))
  await (await west.writable(LIMIT_MS)).sql('CREATE TABLE promoted ()')
  await allLog(CLOSED, () => Promise.all(lost.map((member) => member.start())))
})

told('a lost site stays closed while clients use all connections of its promoted partner', async () => {
  const clients: Promise<unknown>[] = []
  await isHeldAfterRestart('too many clients|connection slots', () =>
    until('the west is full', LIMIT_MS, () => {
      for (let i = 0; i < MAX_CONNECTIONS; i++)
        clients.push(partner.sql('SELECT pg_sleep(300)', [], 300_000).catch(() => {}))
      return partner.sql('SELECT').then(
        () => false,
        (error: unknown) => /too many clients/.test(String(error)),
      )
    }),
  )
  await allLog(CLOSED, () => ctl(west, ['restart', 'west', '--force']).then(assertSucceeded))
  await Promise.all(clients)
})

told('a lost site stays closed while its promoted partner has no free WAL sender', async () => {
  const login = { ...partner.server, replication: 'database' }
  const sender = (): pg.Client => new pg.Client(login).on('error', () => {})
  const senders = Array.from({ length: 12 }, sender)
  await isHeldAfterRestart('max_wal_senders', () => Promise.allSettled(senders.map((one) => one.connect())))
  await allLog(CLOSED, () => Promise.all(senders.map((one) => one.end())))
})

told(
  'a closed site advises a check, and then the rejoin; if it is opened instead, both sites report split-brain, and the rejoin guards it again',
  async () => {
    const { problems } = JSON.parse((await ctl(east, ['status', '--json'])).stdout)
    const [, rejoin, open] = problems.find(({ code }: { code: string }) => code === 'site_replaced').ways
    assert.equal(rejoin.command, 'matriarchctl demote-cluster east --rejoin')
    assert.match(open.loses.what, /every commit that the partner site has taken/)
    assert.match(await set(open.command.split(' ').at(-1)), /split-brain/)
    for (const site of [east, west])
      await until(`${site.scope} reports two primaries`, LIMIT_MS, async () => {
        const { code, stdout } = await ctl(site, ['status'])
        return code === 2 && stdout.includes('TWO PRIMARIES')
      })
    assert.match(await set('partner_site=null'), /split-brain/)
    const kept = { host: '127.0.0.1', port: `${partner.pgPort}` }
    assertSucceeded(
      await ctl(east, ['demote-cluster', '--rejoin', '--force', '--host', kept.host, '--port', kept.port], {
        limitMs: LIMIT_MS,
      }),
    )
    assert.deepEqual(JSON.parse((await east.store.get(east.key('config'))) ?? '{}').partner_site, kept)
    for (const member of east.members) await member.sql('TABLE promoted')
  },
)
