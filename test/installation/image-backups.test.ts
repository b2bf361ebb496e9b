import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { after, before, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { until } from '../harness/wait.ts'
import { archive, execute, first, log, prepare } from './containers.ts'
import { type DebianHost, Hosts } from './hosts.ts'

type Variables = Readonly<Record<string, string>>

/** Both programs run in the containers, so they must be linked statically or built for Debian 12. */
const programs = ['wal-g', process.env['WEED'] ?? 'weed'].map((name) =>
  spawnSync('sh', ['-c', 'command -v "$0"', name], { encoding: 'utf8' }).stdout.trim(),
)
const skip = (archive === '' || programs.includes('')) && 'it needs the image, wal-g in PATH, and SeaweedFS'
const LIMIT_MS = 240_000
const ADDRESSES = Object.fromEntries(Array.from({ length: 12 }, (_, i) => [`c${i}`, `192.0.2.${30 + i}`]))
const COMMON = {
  PGPASSWORD_SUPERUSER: 'first secret',
  PGPASSWORD_STANDBY: 'second secret',
  PGPASSWORD_ADMIN: 'third secret',
  HUMAN_ROLE: 'people',
  SPILO_CONFIGURATION: '{bootstrap: {dcs: {loop_wait: 2}}, postgresql: {parameters: {shared_buffers: 16MB}}}',
}
const KEYS = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'fourth-secret' }
const S3 = { ...KEYS, WAL_S3_BUCKET: 'backups', AWS_ENDPOINT: 'https://s3.test:8443', WALG_S3_CA_CERT_FILE: '/s3.crt' }

let containers: Hosts
let unused: DebianHost[]

if (skip) test('backups of containers in S3, clones and standby clusters', { skip }, () => {})
else {
  before(boot)
  after(() => containers?.close())
  for (const tool of ['wal-g', 'pgbackrest']) stories(tool)
}

/** Boots the containers. The first runs the S3 server, and each of the others waits until a test sends it its environment variables. */
async function boot(): Promise<void> {
  const more = `cp ${programs[0]} "$1"/usr/lib/matriarch-image/; cp ${programs[1]} "$1"/usr/local/bin/; cd "$1"; mkfifo variables
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=s3.test -addext subjectAltName=DNS:s3.test -keyout s3.key -out s3.crt`
  const wait = `echo ${ADDRESSES['c0']} s3.test >> /etc/hosts; eval "$(cat /variables)"`
  const booted = await Hosts.boot(
    { archive, prepare: prepare + more, first: `${wait}\n${first}`, isUp: null },
    ADDRESSES,
  )
  if (typeof booted === 'string') assert.fail(booted)
  containers = booted
  const s3 = containers.get('c0')
  unused = containers.all.filter((one) => one !== s3)
  await s3.do(`env ${words(KEYS)} setsid weed server -dir=/srv -master.telemetry=false -master.volumeSizeLimitMB=200 -volume.max=30 \
    -ip=${ADDRESSES['c0']} -s3 -s3.port.https=8443 -s3.cert.file=/s3.crt -s3.key.file=/s3.key > /container.log 2>&1 &`)
  await eventually(s3, 'there is a bucket', async () => {
    const shell = `: < /dev/tcp/s3.test/8443 && weed shell -master=s3.test:9333`
    return (await s3.tryTo(shell, 's3.bucket.create -name backups\n')).output.includes('created')
  })
}

function stories(tool: string): void {
  const place = { ...S3, BACKUP_TOOL: tool, SCOPE: `of-${tool}` }
  const from = (prefix: string): Variables =>
    Object.fromEntries(Object.entries(place).map(([name, value]) => [prefix + name, value]))
  const clone = { ...from('CLONE_'), CLONE_METHOD: 'CLONE_WITH_WALE', SCOPE: `clone-${tool}` }
  let source: DebianHost
  let moment = ''

  test(`${tool}: a container makes backups in S3, and its secrets are in no command line, log, or file that other users can read`, async () => {
    source = await start(place)
    await hasBackup(source)
    await ask(source, 'CREATE TABLE kept AS SELECT 1 AS id')
    moment = await ask(source, 'SELECT clock_timestamp() FROM pg_sleep(0.01)')
    await write(source, 2)
    assert.equal((await source.tryTo('grep -al [-]secret /proc/*/cmdline /container.log 2> /dev/null')).output, '')
    assert.equal(
      (
        await source.tryTo(
          "find /run /home /tmp -type f -perm /044 | xargs grep -lsE 'fourth-secret|(first|second|third) secret'",
        )
      ).output,
      '',
    )
  })

  test(`${tool}: a clone has the data as of CLONE_TARGET_TIME, and makes its own backups`, async () => {
    const copy = await start({ ...place, ...clone, CLONE_TARGET_TIME: moment })
    await hasBackup(copy)
    await has(copy, '1|f')
    await stop(copy)
  })

  test(`${tool}: if CLONE_TARGET_TIME is before the first backup, the container exits with an error that names the earliest possible time`, async () => {
    const copy = await start({ ...clone, CLONE_TARGET_TIME: '2020-01-01T00:00:00Z' })
    // tail ends with the container, whose log is then gone. On this file system tail polls, by default once a second.
    const following = copy.tryTo('tail -s 0.01 -n +1 -F /container.log')
    await eventually(copy, 'it has ended', async () => copy.exitStatus !== null)
    assert.notEqual(copy.exitStatus, 0)
    assert.match((await following).output, /no backup was restored: the first moment that can be restored is/)
  })

  test(`${tool}: a standby cluster gets new rows by replaying the WAL archive of its source`, async () => {
    const standby = await start(from('STANDBY_'))
    await has(standby, '1,2|t')
    await write(source, 3)
    await has(standby, '1,2,3|t')
    await stop(standby)
  })

  if (tool !== 'wal-g') return
  test('if the agent of a clone is killed during the recovery, the next agent restores the backup again', async () => {
    const copy = await start({ ...clone, CLONE_TARGET_TIME: moment, USE_PAUSE_AT_RECOVERY_TARGET: 'true' })
    await has(copy, '1|t')
    await execute(copy, "kill -9 $(pgrep -f '[/]run/postgres.yml')")
    await eventually(
      copy,
      'it is restored again',
      async () => (await execute(copy, "grep -c 'restoring the backup' /container.log")) === '2\n',
    )
    await has(copy, '1|t')
    await stop(copy)
  })

  test('a container clones a running server with pg_basebackup, and another streams from that server as a standby cluster', async () => {
    const host = ADDRESSES[source.name] ?? ''
    const copy = await start({
      CLONE_METHOD: 'CLONE_WITH_BASEBACKUP',
      CLONE_HOST: host,
      CLONE_USER: 'standby',
      CLONE_PASSWORD: COMMON.PGPASSWORD_STANDBY,
    })
    await eventually(copy, 'it leads', async () => /Leader +\| running/.test(await execute(copy, 'matriarchctl list')))
    const standby = await start({ STANDBY_HOST: host })
    await has(standby, '1,2,3|t')
    await write(source, 4)
    await has(standby, '1,2,3,4|t')
    await has(copy, '1,2,3|f')
    for (const one of [copy, standby, source]) await stop(one)
  })
}

function words(variables: Variables): string {
  return Object.entries(variables)
    .map(([name, value]) => `'${name}=${value}'`)
    .join(' ')
}

async function start(variables: Variables): Promise<DebianHost> {
  const container = unused.pop()
  assert.ok(container)
  await container.do('cat > /variables', `set -- ${words({ ...COMMON, ...variables })}`)
  return container
}

async function stop(container: DebianHost): Promise<void> {
  await container.tryTo('kill -TERM 1')
  await eventually(container, 'it has ended', async () => container.exitStatus !== null)
}

async function ask(container: DebianHost, sql: string): Promise<string> {
  return (await execute(container, `/usr/lib/postgresql/*/bin/psql -XAtc ${JSON.stringify(sql)}`)).trim()
}

async function write(container: DebianHost, id: number): Promise<void> {
  await ask(container, `INSERT INTO kept VALUES (${id})`)
  const file = await ask(container, 'SELECT pg_walfile_name(pg_switch_wal())')
  await eventually(
    container,
    'it is archived',
    async () => (await ask(container, 'SELECT last_archived_wal FROM pg_stat_archiver')) >= file,
  )
}

/** Waits until the table `kept` has the expected rows. @param expected their IDs and the result of pg_is_in_recovery(), such as `1,2|t` */
function has(container: DebianHost, expected: string): Promise<void> {
  const sql = "SELECT string_agg(id::text, ',' ORDER BY id), pg_is_in_recovery() FROM kept"
  return eventually(container, `it has ${expected}`, async () => (await ask(container, sql)) === expected)
}

async function hasBackup(container: DebianHost): Promise<void> {
  await eventually(
    container,
    'a backup is done',
    async () => (await execute(container, "grep 'backup is done' /container.log")) !== '',
  )
  await eventually(container, 'it is listed', async () =>
    (await execute(container, 'matriarchctl backups')).includes('| full '),
  )
}

/** Waits until `holds` is true. It reads the container's log at each poll, because the log is gone once the container has ended. */
async function eventually(container: DebianHost, what: string, holds: () => Promise<boolean>): Promise<void> {
  let said = ''
  const verdict = await until(what, LIMIT_MS, async () => {
    const hasEnded = container.exitStatus !== null
    if (await holds()) return 'holds'
    if (hasEnded) return 'the container has ended'
    const now = await log(container)
    if (!now.includes('nsenter:')) said = now
    await setTimeout(1000)
    return null
  }).catch((error: Error) => error.message)
  assert.equal(verdict, 'holds', `${what}: ${verdict}\n${said}`)
}
