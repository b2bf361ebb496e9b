import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import type { ConfigDocument, Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { testStore } from '../../support/store.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 60_000
const LATENT = /^(rewind_|replication_login|script_missing|diverged_wal_dir|not_checked)/
let cluster: Cluster
let leader: Member
let replica: Member

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    store: testStore(),
    scope: 'latent',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    purpose: 'latent',
    dcs: { postgresql: { use_pg_rewind: true } },
  })
  await cluster.bootstrap(LIMIT_MS)
  leader = await cluster.healthy(LIMIT_MS)
  replica = cluster.member(leader.name === 'n1' ? 'n2' : 'n1')
})

after(() => cluster?.destroy())

/** Waits until doctor finds these latent faults and no others, and returns their remedies. */
function finds(...expected: readonly string[]): Promise<readonly string[]> {
  return until('doctor finds what is expected', LIMIT_MS, async () => {
    const { stdout } = await ctl(cluster, ['doctor', '--json'], { limitMs: 150_000 })
    const { findings } = JSON.parse(stdout) as { findings: Record<'code' | 'member' | 'text' | 'remedy', string>[] }
    const latent = findings.filter(({ code }) => LATENT.test(code))
    const said = latent.map(({ code, member, text }) => `${code} ${member}: ${text}`).sort()
    assert.match(said.join('\n'), new RegExp(`^${expected.map((one) => `${one}.*`).join('\n')}$`))
    return latent.map(({ remedy }) => remedy)
  })
}

function reconfigure(member: Member, change: (postgresql: ConfigDocument) => void): void {
  change(member.config['postgresql'] as ConfigDocument)
  member.writeConfig()
  member.signalAgent('SIGHUP')
}

story(
  'doctor reports a rewind role that lacks its grants, and the GRANT statement that it prints repairs the role',
  () => cluster,
  async () => {
    await finds()
    await leader.sql(`CREATE ROLE "by Hand" LOGIN REPLICATION PASSWORD 'of the role'`)
    for (const member of cluster.members)
      reconfigure(member, ({ authentication }) =>
        Object.assign(authentication as object, { rewind: { username: 'by Hand', password: 'of the role' } }),
      )
    const [remedy = ''] = await finds('rewind_login null: .* by Hand .* may not execute pg_ls_dir.*pg_stat_file')
    await leader.sql(remedy.slice(remedy.indexOf('GRANT')))
    await finds()
  },
)

story(
  'doctor reports a replica whose pg_hba.conf would refuse replication connections from the other members',
  () => cluster,
  async () => {
    const path = join(replica.dataDir, 'pg_hba.conf')
    const rules = readFileSync(path, 'utf8')
    writeFileSync(path, `host replication all all reject\n${rules}`)
    await replica.sql('SELECT pg_reload_conf()')
    await finds(`replication_login ${leader.name}: it could not replicate from ${replica.name} .*pg_hba.conf rejects`)
    writeFileSync(path, rules)
    await replica.sql('SELECT pg_reload_conf()')
    await finds()
  },
)

story(
  'doctor reports hook scripts that cannot be run, a read-only file that would make pg_rewind fail, and a diverged_wal directory that is not writable',
  () => cluster,
  async () => {
    const [closed, key] = [join(replica.folder, 'closed'), join(replica.dataDir, 'server.key')]
    mkdirSync(closed)
    chmodSync(closed, 0o555)
    writeFileSync(key, '', { mode: 0o444 })
    replica.config['diverged_wal'] = { dir: join(closed, 'data.diverged') }
    reconfigure(replica, (postgresql) =>
      Object.assign(postgresql, {
        pre_promote: '/nowhere/fence --all',
        before_stop: 'true',
        callbacks: { on_role_change: 'PASSWORD=secret true' },
      }),
    )
    await finds(
      `diverged_wal_dir ${replica.name}: .* may not write in ${closed}`,
      `rewind_impossible ${replica.name}: .* has server.key`,
      `script_missing ${replica.name}: postgresql.callbacks.on_role_change cannot be run: it begins with a variable`,
      `script_missing ${replica.name}: postgresql.pre_promote .* would not be promoted: /nowhere/fence is missing`,
    )
    rmSync(key)
    replica.config['diverged_wal'] = { dir: join(replica.folder, 'not', 'yet') }
    reconfigure(replica, (postgresql) => Object.assign(postgresql, { pre_promote: 'true', callbacks: {} }))
    await finds()
  },
)
