import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { type CtlResult, ctl } from '../harness/ctl.ts'
import type { ConfigDocument, Member } from '../harness/member.ts'
import { until } from '../harness/wait.ts'
import { assertLeads, assertNoBug } from '../support/looks.ts'
import { testStore } from '../support/store.ts'
import { story, withLogs } from '../support/story.ts'

const TIMING = { ttl: 20, loopWait: 2, retryTimeout: 3 }
const LIMIT_MS = 60_000

let cluster: Cluster
let rules: readonly string[]
const told = (title: string, tell: (cluster: Cluster) => Promise<void>): void => story(title, () => cluster, tell)

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'mistakes',
    members: ['n1', 'n2'],
    timing: TIMING,
    purpose: 'mistakes',
  })
  // The pg_hba rules move to the dynamic configuration, because a member's local rules would override it.
  for (const { config } of cluster.members) {
    const { pg_hba: own, ...postgresql } = config['postgresql'] as { readonly pg_hba: readonly string[] }
    const bootstrap = config['bootstrap'] as { readonly dcs: ConfigDocument }
    const shared = { ...(bootstrap.dcs['postgresql'] as ConfigDocument), pg_hba: own }
    rules = own
    config['postgresql'] = postgresql
    config['bootstrap'] = { ...bootstrap, dcs: { ...bootstrap.dcs, postgresql: shared } }
  }
  try {
    await cluster.bootstrap(LIMIT_MS)
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(() => cluster?.destroy())

const edit = (document: object): Promise<CtlResult> =>
  ctl(cluster, ['edit-config', '--force', '-q', '--apply', '-'], { stdin: JSON.stringify(document) })

const writtenRules = (member: Member): string => readFileSync(join(member.dataDir, 'pg_hba.conf'), 'utf8')

async function problems(member: Member): Promise<readonly string[]> {
  const report = (await member.report()) as { readonly problems?: readonly { readonly code: string }[] } | null
  return (report?.problems ?? []).map(({ code }) => code)
}

const other = (member: Member): Member =>
  cluster.members.find((one) => one !== member) ?? assert.fail('there are two members')

told(
  'a pg_hba entry that is empty or only a comment does not become a rule in pg_hba.conf, and a replica restarts with that file',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    assert.equal((await edit({ postgresql: { pg_hba: [null, '# ours', ...rules] } })).code, 0)
    for (const member of cluster.members) {
      await until(`${member.name} has the rules`, LIMIT_MS, () => writtenRules(member).includes('# ours'))
      assert.doesNotMatch(writtenRules(member), /None/)
    }
    const restart = await ctl(cluster, ['restart', 'mistakes', other(leader).name, '--force'])
    assert.match(restart.stdout, /Success: restart on member/)
    await assertLeads(cluster, leader)
  },
)

told('every member reports a mistyped pg_hba rule as a problem, and a switchover still works', async () => {
  const leader = await cluster.healthy(LIMIT_MS)
  const next = other(leader)
  assert.equal((await edit({ postgresql: { pg_hba: [...rules, 'hostsll all all 127.0.0.1/32 md5'] } })).code, 0)
  for (const member of cluster.members) {
    await until(`${member.name} tells it`, LIMIT_MS, async () =>
      (await problems(member)).includes('access_file_refused'),
    )
    assert.match(
      member.logSince(),
      /ERROR: PostgreSQL refuses pg_hba\.conf: line \d+: invalid connection type "hostsll"/,
    )
  }
  assert.equal((await ctl(cluster, ['switchover', '--force'])).code, 0)
  await until('the old primary follows', LIMIT_MS, async () => (await cluster.healthy(LIMIT_MS)) === next)
  await assertLeads(cluster, next)
  assert.equal((await edit({ postgresql: { pg_hba: rules } })).code, 0)
  for (const member of cluster.members)
    await until(`${member.name} is content`, LIMIT_MS, async () => (await problems(member)).length === 0)
})

told(
  'edit-config refuses an invalid ttl; if that value is forced into the DCS, the other settings still apply, also after a restart of the agent',
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const refused = await ctl(cluster, ['edit-config', '-q', '-s', 'ttl=30s'])
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /ttl: 30s is not usable, .* a whole number of seconds/)
    assert.equal((await edit({ ttl: '30s', postgresql: { parameters: { work_mem: '7MB' } } })).code, 0)
    const shown = async (member: Member): Promise<unknown> =>
      (await member.sql("SELECT current_setting('work_mem') AS mem, current_setting('shared_buffers') AS buffers"))[0]
    const expected = { mem: '7MB', buffers: '16MB' }
    for (const member of cluster.members)
      await until(`${member.name} has the other value`, LIMIT_MS, async () => {
        assert.deepEqual(await shown(member), expected)
        return true
      })
    const replica = other(leader)
    await replica.stop(LIMIT_MS)
    const from = replica.logSize()
    await replica.start()
    await cluster.healthy(LIMIT_MS)
    assert.deepEqual(await shown(replica), expected)
    assert.match(replica.logSince(from), /ERROR: dynamic configuration: ttl: 30s is not usable/)
    assert.deepEqual(await problems(replica), ['dynamic_configuration'])
    assert.equal((await edit({ ttl: TIMING.ttl })).code, 0)
    await until('all is well', LIMIT_MS, async () => (await problems(replica)).length === 0)
    assertNoBug(cluster)
  },
)

// Each DCS has its own size limit and error message. The limit of etcd is 1.5 MiB.
if (testStore() === 'etcd3')
  told(
    'a dynamic configuration that is too large for etcd is rejected as too large, by the REST API and by edit-config, and is not stored',
    async () => {
      const leader = await cluster.healthy(LIMIT_MS)
      // On a busy machine etcd needs seconds to decode the request, and a timeout would hide its answer.
      assert.equal((await edit({ ttl: 90, retry_timeout: 40 })).code, 0)
      await until('the leader uses the longer timeout', LIMIT_MS, async () =>
        (await leader.rest('GET', '/config'))?.text.includes('"retry_timeout": 40'),
      )
      const large = { padding: 'x'.repeat(1_900_000) }
      const answer = await leader.rest('PATCH', '/config', large, LIMIT_MS)
      assert.equal(answer?.status, 413)
      assert.match(answer.text, /request is too large/)
      const edited = await edit(large)
      assert.equal(edited.code, 1)
      assert.match(edited.stderr, /rejected the configuration: .*request is too large/)
      assert.doesNotMatch((await leader.rest('GET', '/config'))?.text ?? 'padding', /padding/)
    },
  )
