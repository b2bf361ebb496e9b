import assert from 'node:assert/strict'
import { after, type TestContext, test } from 'node:test'
import { RESOURCES } from '../../aws/template.ts'
import { S3_KEYS, withoutS3 } from '../../support/s3.ts'
import { stepOf } from '../documents.ts'
import { type DebianHost, debian, Hosts } from '../hosts.ts'
import { Account, addressOf, PASSWORD } from './aws-account.ts'
import { checkDefaults } from './defaults/properties.ts'
import { ofInit, onHosts, RAFT } from './defaults/running.ts'
import { patiently } from './quick-hosts.ts'

const { MATRIARCH_DEBIAN: archive = '' } = process.env
const PAGE = 'examples/aws/README.md'
const MEMBERS = [1, 2, 3]
const ADDRESSES = {
  client: '192.0.2.200',
  // There is one host for each instance that the cases launch.
  ...Object.fromEntries(Array.from({ length: 12 }, (_, i) => [`host${i}`, `192.0.2.${100 + i}`])),
}
/** The first start installs packages, creates the cluster, restarts it, takes a backup and tests it. */
const WAIT_MS = 600_000

let booted: Hosts | string = 'they have not booted'
let opened: Account | undefined
after(async () => {
  await opened?.close()
  if (typeof booted !== 'string') await booted.close()
})

const eventually = <T>(what: string, probe: () => Promise<T>): Promise<T> => patiently(what, probe, WAIT_MS)

function shows(host: DebianHost, script: string, wanted: RegExp): Promise<string> {
  return eventually(`${script} on ${host.name} shows ${wanted}`, async () => {
    const { output } = await host.tryTo(script)
    assert.match(output, wanted)
    return output
  })
}

const logs = (host: DebianHost, wanted: RegExp): Promise<string> =>
  shows(host, 'journalctl -u matriarch-aws -o cat -n 30', wanted)

const local = async (host: DebianHost, text: string): Promise<string> =>
  (await host.do('cd /; sudo -u postgres psql -XAt -v ON_ERROR_STOP=1', text)).trim()

/**
 * Runs a target group's health check as a Network Load Balancer does: with TLS 1.2, without credentials, and with its own address in the Host header.
 */
async function healthy({ client }: Account, group: 'PrimaryTargets' | 'ReplicaTargets'): Promise<number[]> {
  const { HealthCheckProtocol, HealthCheckPort, HealthCheckPath, Matcher } = RESOURCES[group].Properties
  assert.equal(HealthCheckProtocol, 'HTTPS')
  const request = `GET ${HealthCheckPath} HTTP/1.1\r\nHost: ${ADDRESSES.client}:5432\r\nConnection: close\r\n\r\n`
  const ask = (member: number) =>
    client.tryTo(`timeout 30 openssl s_client -quiet -tls1_2 ${addressOf(member)}:${HealthCheckPort}`, request)
  const answers = await Promise.all(MEMBERS.map(ask))
  return MEMBERS.filter((_, i) => answers[i]?.output.includes(`HTTP/1.1 ${Matcher.HttpCode} `))
}

/** @returns the primary, once the user data has finished everywhere and the target groups agree with the cluster */
async function settled(account: Account): Promise<number> {
  for (const host of account.instances)
    await shows(host, 'systemctl show matriarch-aws -p SubState -p Result', /Result=success\nSubState=dead/)
  return eventually('the target groups have the primary and the two replicas', async () => {
    const list = await account.instance(1).do('matriarchctl list')
    assert.equal(list.match(/Quorum Standby +\| streaming/g)?.length, 2, list)
    const primary = Number(/\| db(\d) .*Leader +\| running/.exec(list)?.[1])
    assert.deepEqual(await healthy(account, 'PrimaryTargets'), [primary])
    assert.deepEqual(
      await healthy(account, 'ReplicaTargets'),
      MEMBERS.filter((member) => member !== primary),
    )
    return primary
  })
}

/** Connects as the manual's page on AWS says, to the member that the load balancer would choose. */
async function write(account: Account, text: string): Promise<void> {
  const outputs = `Host=${addressOf(await settled(account))} PasswordSecret=password FilesSecret=files`
  assert.match(await account.client.do(`${outputs}\n${stepOf(PAGE, '## Connect')[0]}`, text), /^INSERT 0 1$/m)
}

async function allHave(account: Account, rows: string): Promise<void> {
  for (const host of account.instances)
    await eventually(`${host.name} has ${rows}`, async () => {
      assert.equal(await local(host, "SELECT string_agg(id::text, ',' ORDER BY id) FROM kept"), rows)
      return true
    })
}

async function threeMembers(account: Account): Promise<void> {
  for (const member of MEMBERS) await account.newVolume(member)
  await account.addLeftover(2)
  await Promise.all(MEMBERS.map((member) => account.launch(member)))
  await write(account, 'CREATE TABLE kept (id int); INSERT INTO kept VALUES (1)')
  await allHave(account, '1')
}

async function backupInS3(account: Account): Promise<void> {
  await logs(account.instance(1), /Success: s3:\/\/backups\/orders has the backup .* passed a restore test/)
}

async function safeByDefault({ instances, client }: Account, t: TestContext): Promise<void> {
  await checkDefaults(t, ofInit(await onHosts(instances, client, RAFT)))
}

async function noSecretShows(account: Account): Promise<void> {
  const file = await account.instance(1).do('cat /etc/matriarch/patroni.yml')
  const passwords = [...file.matchAll(/password: '?(\w+)/g)].map(([, password = '']) => password)
  assert.equal(new Set(passwords).size, 6)
  assert.ok(passwords.includes(PASSWORD))
  const files = (await account.client.do('cat /srv/aws/secrets/files')).slice(0, 100)
  for (const host of account.instances) {
    const seen = await host.do('journalctl -o cat; cat user-data /srv/aws/calls; ps -eww -o args')
    for (const secret of [...passwords, S3_KEYS.secret, files]) assert.ok(!seen.includes(secret), host.name)
  }
}

/** Simulates a reboot: it unmounts the volume, and starts the service `matriarch-aws` as systemd would at boot. */
async function reboot(account: Account): Promise<void> {
  const host = account.instance(2)
  await host.do('systemctl stop matriarch && umount /etc/matriarch /var/lib/matriarch /data')
  assert.match((await host.tryTo('systemctl start matriarch')).output, /Assertion failed/)
  const calls = await host.do('cat /srv/aws/calls')
  await host.do('systemctl is-enabled matriarch-aws && systemctl start matriarch-aws')
  await settled(account)
  assert.equal(await host.do('cat /srv/aws/calls'), calls)
}

async function newInstance(account: Account): Promise<void> {
  const member = await settled(account)
  // Inode numbers and creation times show whether the data or the Raft log were created anew.
  const identity =
    "stat -c '%n %i %w' /data/postgresql/orders/base /var/lib/matriarch/raft/* /etc/matriarch/patroni.yml"
  const before = await account.instance(member).do(identity)
  await account.terminate(member)
  const host = await account.launch(member)
  await write(account, 'INSERT INTO kept VALUES (2)')
  await allHave(account, '1,2')
  assert.equal(await host.do(identity), before)
}

async function wrongPackage(account: Account): Promise<void> {
  await account.terminate(1)
  const host = await account.launch(1, { PackageSha256: '0'.repeat(64) })
  await logs(host, /matriarch\.deb: FAILED[^]*matriarch\.deb: FAILED/)
  assert.notEqual((await host.tryTo('dpkg -s matriarch')).status, 0)
}

async function damagedVolume(account: Account): Promise<void> {
  const image = account.volume(1)
  await account.terminate(1)
  await account.client.do(`dd if=/dev/zero of=${image} bs=4096 count=1 conv=notrunc`)
  const changed = (): Promise<string> => account.client.do(`stat -c %y ${image}`)
  const before = await changed()
  await logs(await account.launch(1), /has a damaged file system, and is not formatted/)
  assert.equal(await changed(), before)
}

async function emptyVolume(account: Account): Promise<void> {
  await account.terminate(1)
  await account.newVolume(1)
  await account.launch(1)
  await write(account, 'INSERT INTO kept VALUES (3)')
  await allHave(account, '1,2,3')
}

async function twoVolumesLost(account: Account): Promise<void> {
  await Promise.all([1, 2].map((member) => account.terminate(member)))
  for (const member of [1, 2]) await account.newVolume(member)
  for (const host of await Promise.all([1, 2].map((member) => account.launch(member))))
    await shows(host, 'systemctl is-active matriarch', /^active/)
  await account.instance(3).do(stepOf('docs/disaster-recovery.md', '3. Recover')[0] ?? '', 'orders\n')
  await write(account, 'INSERT INTO kept VALUES (4)')
  await allHave(account, '1,2,3,4')
}

async function allVolumesLost(account: Account): Promise<void> {
  const primary = account.instance(await settled(account))
  const segment = await local(primary, 'SELECT pg_walfile_name(pg_switch_wal())')
  await eventually(`${segment} is archived`, async () => {
    assert.equal(await local(primary, `SELECT last_archived_wal >= '${segment}' FROM pg_stat_archiver`), 't')
    return true
  })
  await Promise.all(MEMBERS.map((member) => account.terminate(member)))
  for (const member of MEMBERS) await account.newVolume(member)
  for (const host of await Promise.all(MEMBERS.map((member) => account.launch(member)))) {
    await logs(host, /If all volumes are lost: matriarch-aws recover/)
    assert.equal((await host.tryTo('systemctl is-active matriarch')).output, 'inactive\n')
  }
  const [recover = '', backUp = ''] = stepOf(PAGE, '## Recover from S3')
  assert.match(await account.instance(2).do(recover, 'orders\n'), /Success/)
  await write(account, 'INSERT INTO kept VALUES (5)')
  await allHave(account, '1,2,3,4,5')
  await shows(account.instance(2), backUp, /Success/)
}

const CASES: readonly (readonly [string, (account: Account, t: TestContext) => Promise<void>])[] = [
  ['three members come up, and the health checks find the primary and the replicas', threeMembers],
  ['the cluster stores a backup in S3, and the backup passes a restore test', backupInS3],
  ['the cluster is safe by default', safeByDefault],
  ['no secret appears in a log, in the EC2 user data or in the arguments of the aws command', noSecretShows],
  [
    'after a reboot the agent starts only once its data volume is mounted, and mounting it needs no call to AWS',
    reboot,
  ],
  [
    "when the primary's instance is replaced, the new instance rejoins with the data and the Raft log on the old volume",
    newInstance,
  ],
  ['a package whose checksum differs from PackageSha256 is not installed', wrongPackage],
  ['a volume with a damaged superblock is not formatted', damagedVolume],
  ['a member whose volume is replaced by an empty one gets a new copy of the data', emptyVolume],
  [
    'if two of three volumes are lost, their members get new copies after matriarchctl recover has run on the remaining member',
    twoVolumesLost,
  ],
  [
    "if all three volumes are lost, no empty cluster is created, and the manual's steps restore the cluster from S3",
    allVolumesLost,
  ],
]

test("the AWS template's user data, on local hosts", { skip: withoutS3 }, async (t) => {
  booted = archive === '' ? './check --only installation makes them' : await Hosts.boot(debian(archive), ADDRESSES)
  if (typeof booted === 'string') return t.skip(`no Debian hosts can be started here: ${booted}`)
  const account = new Account(booted)
  opened = account
  await account.open()
  // Each case begins in the state that the previous case has left.
  let hasFailed = false
  for (const [title, run] of CASES) {
    if (hasFailed) break
    await t.test(title, (one) =>
      run(account, one).catch(async (error: unknown) => {
        hasFailed = true
        const script = 'hostname; journalctl -u matriarch -u matriarch-aws -o cat -n 30'
        const said = await Promise.all(account.instances.map((host) => host.tryTo(script)))
        throw new Error([String(error), ...said.map(({ output }) => output)].join('\n'), { cause: error })
      }),
    )
  }
})
