import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { type RunOptions, run } from '../../harness/ctl.ts'
import { THIS_HOST } from '../../harness/host.ts'
import { Member } from '../../harness/member.ts'
import { freePorts } from '../../harness/ports.ts'
import { giveTo, serverUser } from '../../harness/server-user.ts'
import { until } from '../../harness/wait.ts'
import { stepOf } from '../../installation/documents.ts'
import { Authority } from '../../support/certificates.ts'
import { assertNoBug } from '../../support/looks.ts'
import { withoutPgBackRest } from '../../support/pgbackrest.ts'
import { BUCKET, S3_KEYS, S3Server, withoutS3 } from '../../support/s3.ts'
import { story, withLogs } from '../../support/story.ts'

const LIMIT_MS = 180_000
const STORY_MS = 600_000
const PASSPHRASE = 'a passphrase # with = signs'
const SECRETS = {
  AWS_ACCESS_KEY_ID: S3_KEYS.id,
  AWS_SECRET_ACCESS_KEY: S3_KEYS.secret,
  PGBACKREST_REPO1_CIPHER_PASS: PASSPHRASE,
}
const SUCCESS = /Success: .* has the backup \S+F, and it has passed a restore test/
const FILE = 'pgbackrest-orders.conf'
/** The `backups --setup` command of the quick start, without the repository location. */
const [, SETUP = ''] =
  /^matriarchctl (backups --setup) \S+$/m.exec(stepOf('docs/quick-start.md', '8. Set up')[0] ?? '') ?? []
const skip =
  withoutPgBackRest(process.env['PGBIN']) || (!serverUser() && 'only root gives each member its own directories')

let cluster: Cluster

function folder(...names: readonly string[]): string {
  const path = join(cluster.folder, ...names)
  mkdirSync(path, { recursive: true })
  giveTo(serverUser(), path)
  return path
}

/** The directory that simulates this member's local disk. Each member sees its own at the path `host`. matriarchctl runs on the host of n1. */
const diskOf = (name: string): string => folder(name === 'n1' ? 'host' : `host-${name}`)

/** Starts n1 and n2, and creates a table. The host n3 joins later. */
async function startCluster(members = ['n1', 'n2', 'n3']): Promise<void> {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'orders',
    members,
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    store: 'raft',
    purpose: 'backup-setup',
    dcs: { synchronous_mode: 'quorum' },
  })
  const { uid = 0, gid = 0 } = serverUser() ?? {}
  const enter = `mount --bind "$0" "$1" && shift && exec setpriv --reuid=${uid} --regid=${gid} --clear-groups "$@"`
  for (const [i, member] of cluster.members.entries()) {
    const { name, config, pgPort, apiPort } = member
    Object.assign(config['restapi'] as object, { authentication: { username: 'admin', password: 'rest' } })
    member.writeConfig()
    const agentCommand = [
      'unshare',
      '--mount',
      'sh',
      '-c',
      enter,
      diskOf(name),
      diskOf('n1'),
      cluster.programs.agent,
      '{cfg}',
    ]
    const env = { MATRIARCH_NODE: cluster.programs.node, HOME: member.folder }
    const place = { name, scope: 'orders', folder: member.folder, host: THIS_HOST, pgPort, apiPort, user: null }
    cluster.members[i] = new Member({ ...place, agentCommand, env }, config)
  }
  try {
    for (const name of members.slice(0, 2)) await cluster.member(name).start()
    await (await cluster.healthy(LIMIT_MS)).sql('CREATE TABLE kept AS SELECT 1 AS id')
  } catch (error) {
    throw withLogs(error, cluster)
  }
}

async function ctl(words: string, options: RunOptions = {}): Promise<string> {
  const args = ['-c', cluster.member('n1').configFile, ...words.split(' ')]
  const { code, stdout, stderr } = await run(cluster, cluster.programs.ctl, args, { limitMs: STORY_MS, ...options })
  return `${stdout}${stderr} exit ${code}`.replace(/\s+/g, ' ')
}

function setUp(location: string, options: RunOptions = {}): Promise<string> {
  return ctl(`${SETUP} ${location} --config-dir ${diskOf('n1')}`, { stdin: 'y\n', ...options })
}

function contentOf(path: string): Record<string, string> {
  const names = readdirSync(path, { recursive: true, encoding: 'utf8' })
  const files = names.filter((name) => statSync(join(path, name)).isFile())
  return Object.fromEntries(files.map((name) => [name, readFileSync(join(path, name), 'latin1')]))
}

async function assertRefused(location: string, reason: RegExp, options: RunOptions = {}): Promise<void> {
  const state = async (): Promise<unknown> => [
    await ctl('show-config'),
    contentOf(diskOf('n1')),
    contentOf(diskOf('n2')),
  ]
  const before = await state()
  const said = await setUp(location, options)
  assert.match(said, /Nothing was changed.* exit 1$/)
  assert.match(said, reason)
  assert.deepEqual(await state(), before)
}

async function stanzaOfAnotherCluster(repository: string): Promise<void> {
  const data = join(folder('other'), 'data')
  assert.equal((await run(cluster, join(cluster.programs.postgresBin, 'initdb'), ['-N', data])).code, 0)
  const words = `--no-config --stanza=orders --pg1-path=${data} --repo1-path=${repository} --lock-path=${folder('other')}`
  const made = await run(cluster, 'pgbackrest', `${words} --log-level-file=off --no-online stanza-create`.split(' '))
  assert.equal(made.code, 0, made.stderr)
}

async function moment(primary: Member): Promise<string> {
  const [row] = await primary.sql(`SELECT to_char(clock_timestamp(), 'YYYY-MM-DD"T"HH24:MI:SS.USOF') AS now`)
  return String(row?.['now'])
}

async function assertLaterHostArchives(): Promise<Member> {
  const n3 = cluster.member('n3')
  await until('n3 takes over', LIMIT_MS, async () => {
    await ctl('switchover --force --candidate n3')
    return (await cluster.leader()) === n3
  })
  await cluster.healthy(LIMIT_MS)
  assert.match(await ctl('backups --make incremental --wait'), /Success: the incremental backup on n3/)
  return n3
}

const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, STORY_MS)

describe('backups --setup for a directory', { skip }, () => {
  before(() => startCluster())
  after(() => cluster?.destroy())

  told(
    "the command gives the reason and changes nothing if the repository is unusable or has another cluster's backups, if archiving is already set up, or if the user declines the restart of PostgreSQL",
    async () => {
      await assertRefused(
        join(cluster.folder, 'missing'),
        /n1, n2: .*expected a directory that the agent's user can write/,
      )
      for (const name of ['n1', 'n2']) folder(name === 'n1' ? 'host' : 'host-n2', 'local')
      await assertRefused(join(diskOf('n1'), 'local'), /is not the same storage on every member: a file written by n2/)
      const foreign = folder('foreign')
      await stanzaOfAnotherCluster(foreign)
      const files = contentOf(foreign)
      await assertRefused(foreign, /has the backups of another cluster named orders/)
      assert.deepEqual(contentOf(foreign), files)
      await assertRefused(folder('shared'), /needs a restart of n1, n2, and for n\d a switchover/, { stdin: 'n\n' })
      assert.deepEqual(readdirSync(folder('shared')), [])
      writeFileSync(join(diskOf('n2'), FILE), '[global]\n')
      await assertRefused(folder('shared'), /n2: \S+ exists, and Matriarch has not written it/)
      rmSync(join(diskOf('n2'), FILE))
      const n2 = cluster.member('n2')
      await n2.sql("ALTER SYSTEM SET archive_command = 'cp %p /elsewhere'")
      await n2.sql('SELECT pg_reload_conf()')
      await assertRefused(folder('shared'), /n2: archive_command is set already/)
      await n2.sql('ALTER SYSTEM RESET archive_command')
      await n2.sql('SELECT pg_reload_conf()')
    },
  )

  told('a setup that is killed at several steps is finished by repeating the command', async () => {
    for (const killAt of [/can use/, /has the WAL archiving/, /Restarting/, /Switching over/])
      assert.match(await setUp(folder('shared'), { killAt }), /exit null$/)
    assert.match(await setUp(folder('shared')), SUCCESS)
    const config = await ctl('show-config')
    assert.match(await setUp(folder('shared')), SUCCESS)
    assert.equal(await ctl('show-config'), config)
    assert.match(await ctl('backups'), /\| full .*\| good, /)
    assert.deepEqual(readdirSync(folder('shared')).sort(), ['archive', 'backup'])
  })

  told(
    'a host that joins later reports why it cannot configure pgBackRest, and archives once the cause is removed',
    async () => {
      const n3 = cluster.member('n3')
      const path = join(diskOf('n3'), FILE)
      writeFileSync(path, '[global]\n')
      await n3.start()
      await until('list tells', LIMIT_MS, async () => /pgBackRest is not configured/.test(await ctl('list')))
      rmSync(path)
      await until('it has the file', LIMIT_MS, async () =>
        readFileSync(path, 'utf8').includes(`pg1-path=${n3.dataDir}`),
      )
      await cluster.healthy(LIMIT_MS)
      await assertLaterHostArchives()
    },
  )

  told(
    'a second setup with another repository takes a backup there without restarting PostgreSQL, and keeps the backups in the old repository',
    async () => {
      const old = contentOf(folder('shared', 'backup'))
      const said = await setUp(folder('second'))
      assert.match(said, /The backups in \S+shared stay there/)
      assert.match(said, SUCCESS)
      assert.doesNotMatch(said, /restart/i)
      assert.ok(readdirSync(join(folder('second'), 'backup/orders')).includes('latest'))
      assert.deepEqual(Object.keys(contentOf(folder('shared', 'backup'))), Object.keys(old))
      assertNoBug(cluster)
    },
  )
})

describe('backups --setup for a single server', { skip }, () => {
  before(() => startCluster(['n1']))
  after(() => cluster?.destroy())

  told('the command announces that writes will stop, and restarts the leader in place', async () => {
    const said = await setUp(folder('shared'))
    assert.match(said, /No member can take over from n1, so writes stop while it restarts/)
    assert.match(said, SUCCESS)
  })
})

describe('backups --setup for S3', { skip: skip || withoutS3 }, () => {
  let s3: S3Server
  let location = ''
  before(async () => {
    await startCluster()
    const authority = new Authority()
    const ca = join(folder('host'), 'ca.crt')
    writeFileSync(ca, authority.own.cert)
    const certificate = authority.signed('s3', { extensions: 'subjectAltName=DNS:localhost,IP:127.0.0.1' })
    s3 = await S3Server.start(join(cluster.folder, 's3'), certificate).finally(() => authority.remove())
    location = `s3://${BUCKET}/orders --s3-endpoint https://localhost:${s3.httpsPort} --s3-ca-file ${ca}`
  })
  after(async () => {
    await s3?.end()
    await cluster?.destroy()
  })

  told(
    'with the right S3 keys one command leads to a tested backup; wrong keys, or a wrong passphrase for the existing repository, are refused',
    async () => {
      await assertRefused(location, /S3 refuses the keys/, {
        env: { ...SECRETS, AWS_SECRET_ACCESS_KEY: 'wrong-secret' },
      })
      assert.match(await setUp(`${location} --replicas-from-backup`, { env: SECRETS }), SUCCESS)
      const env = { ...SECRETS, PGBACKREST_REPO1_CIPHER_PASS: 'another one' }
      await assertRefused(location, /the passphrase is wrong or missing/, { env })
      await assertRefused(location, /the passphrase is wrong or missing/, {
        env: { ...env, PGBACKREST_REPO1_CIPHER_PASS: '' },
      })
    },
  )

  told(
    'a host that joins later gets the S3 key and the passphrase from another member, and its data from the backup',
    async () => {
      const n3 = cluster.member('n3')
      await n3.start()
      await cluster.healthy(LIMIT_MS)
      assert.match(n3.logSince(), /replica has been created using pgbackrest/)
      assert.deepEqual(await n3.sql('TABLE kept'), [{ id: 1 }])
      await assertLaterHostArchives()
    },
  )

  told(
    "the S3 secret key and the passphrase are stored only in each member's pgBackRest file, with mode 0600, and the REST API does not give them out without a login",
    async () => {
      const id = /storage_id: '?(\w+)/.exec(await ctl('show-config'))?.[1]
      assert.equal((await cluster.member('n1').rest('GET', `/backup-storage?id=${id}`))?.status, 401)
      const found = await run(cluster, 'grep', [
        '-rlsF',
        '-e',
        S3_KEYS.secret,
        '-e',
        PASSPHRASE,
        '--exclude-dir=s3',
        '.',
      ])
      const expected = ['host', 'host-n2', 'host-n3'].map((name) => `./${name}/${FILE}`)
      assert.deepEqual(found.stdout.trim().split('\n').sort(), expected.sort())
      for (const path of expected) assert.equal(statSync(join(cluster.folder, path)).mode & 0o777, 0o600)
    },
  )

  told('when all hosts are lost, recover --repository --at restores the cluster and its archiving', async () => {
    const [n1, n2, n3] = [cluster.member('n1'), cluster.member('n2'), cluster.member('n3')]
    await n3.sql('INSERT INTO kept VALUES (2)')
    const at = await moment(n3)
    await n3.sql('INSERT INTO kept VALUES (3)')
    const [port] = await freePorts(1)
    const copy = join(folder('copies'), 'one')
    // Making a clone has a side effect that this test needs: the leader archives the WAL with the last rows.
    assert.match(await ctl(`clone --into ${copy} --port ${port}`), /Success/)
    await run(cluster, join(cluster.programs.postgresBin, 'pg_ctl'), ['-D', copy, '-m', 'immediate', 'stop'])
    await Promise.all(cluster.members.map((member) => member.killHost()))
    const { data_dir: raft } = n1.config['raft'] as { data_dir: string }
    for (const name of readdirSync(raft)) rmSync(join(raft, name), { recursive: true })
    for (const { name, dataDir } of cluster.members)
      for (const path of [dataDir, join(diskOf(name), FILE)]) rmSync(path, { recursive: true })

    const stdin = `${Object.values(SECRETS).join('\n')}\norders\n`
    assert.match(
      await ctl(`recover --from-backup --at ${at} --encrypted --repository ${location}`, { stdin }),
      /Success/,
    )
    await n1.start()
    await cluster.writable(LIMIT_MS)
    await n2.start()
    await cluster.healthy(LIMIT_MS)
    assert.deepEqual(await n2.sql('TABLE kept ORDER BY id'), [{ id: 1 }, { id: 2 }])
    await until('it takes a backup', LIMIT_MS, async () => /Success/.test(await ctl('backups --make full --wait')))
    assert.ok(readFileSync(join(diskOf('n2'), FILE), 'utf8').includes(PASSPHRASE))
    assertNoBug(cluster)
  })
})
