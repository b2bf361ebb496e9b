import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { parse } from 'yaml'
import { CompanyCa } from '../../../test/support/company-ca.ts'
import { certificateUses, judgeCertificates, readCertificateFiles } from '../../config/tls/certificates.ts'
import { hostsWorld, NOW_MS } from '../testing/hosts.ts'
import { memberKey } from '../testing/world.ts'

const parent = mkdtempSync(join(tmpdir(), 'matriarch-member-'))
after(() => rmSync(parent, { recursive: true }))

async function cluster() {
  const made = await hostsWorld(parent)
  const { world, folder } = made
  const out = join(folder, 'out')
  const keys = () => world.clusters.get('orders') ?? {}
  const config = () =>
    keys()['config'] as {
      expect_redundancy?: boolean
      joining_hosts?: string[]
      synchronous_node_count?: number
      synchronous_mode_strict?: boolean
      postgresql: { pg_hba: string[] }
    }
  return {
    made,
    out,
    config,
    setStrict: (synchronous_mode_strict: boolean, sync_standby: string | null = 'db1') =>
      world.clusters.set('orders', {
        ...keys(),
        config: { ...config(), synchronous_mode_strict },
        sync: { leader: 'db2', sync_standby },
      }),
    member: (...argv: string[]) => made.run('member', ...argv, '--ca', join(folder, 'ca'), '--out', out, '--force'),
    hosts: (database: string) =>
      config().postgresql.pg_hba.flatMap((rule) => new RegExp(` ${database} \\w+ (\\S+)/\\d+`).exec(rule)?.[1] ?? []),
    voters: () => made.voters.map(({ address }) => address),
    file: () => parse(readFileSync(join(out, 'patroni.yml'), 'utf8')),
    lose: (name: string, address: string) => {
      world.clusters.set(
        'orders',
        Object.fromEntries(Object.entries(keys()).filter(([key]) => key !== `members/${name}`)),
      )
      made.voters = made.voters.map((one) => ({ ...one, isThere: one.isThere && one.address !== `${address}:2380` }))
    },
  }
}

test("member add writes the new host's files with private permissions and for its address, and admits that address", async () => {
  const { member, hosts, config, file, out, made } = await cluster()
  const { code, err, out: said } = await member('add', 'db4=2001:db8:0::e')
  assert.equal(code, 0, err)
  assert.doesNotMatch(said, /secret/)
  assert.match(said, /copies the primary, unless it has the data already/)
  for (const database of ['replication', 'all'])
    assert.deepEqual(hosts(database).sort(), ['192.0.2.11', '192.0.2.12', '192.0.2.13', '2001:db8::e'])
  assert.equal(config().synchronous_node_count, 2)
  const written = file()
  assert.deepEqual(
    [written.name, written.tags, written.postgresql.listen, written.restapi.connect_address, written.raft.password],
    ['db4', undefined, '*:5432', '[2001:db8::e]:8008', 'secret'],
  )
  assert.deepEqual(written.raft.partner_addrs, [
    '192.0.2.11:2380',
    '192.0.2.12:2380',
    '192.0.2.13:2380',
    '[2001:db8::e]:2380',
  ])
  assert.deepEqual(written.bootstrap.members, ['db1', 'db2', 'db3', 'db4'])
  const uses = certificateUses(written)
  const texts = await readCertificateFiles(uses, async (path) =>
    readFileSync(path.replace(join(made.folder, 'db1'), out), 'utf8'),
  )
  assert.deepEqual([texts.size, judgeCertificates(uses, texts, NOW_MS).findings], [3, []])
  for (const name of ['', ...readdirSync(out)]) assert.equal(statSync(join(out, name)).mode & 0o077, 0, name)
})

test('member add copies other-site.yml from this host for a new server, but not for a witness', async () => {
  const { member, out, made } = await cluster()
  writeFileSync(join(made.folder, 'db1', 'other-site.yml'), 'scope: east\n')
  assert.equal((await member('add', 'db4=192.0.2.14')).code, 0)
  assert.equal(readFileSync(join(out, 'other-site.yml'), 'utf8'), 'scope: east\n')
  rmSync(out, { recursive: true })
  assert.equal((await member('add', 'vote=192.0.2.15', '--witness')).code, 0)
  assert.ok(!existsSync(join(out, 'other-site.yml')))
})

test('member replace removes the Raft vote and the pg_hba rules of a lost host, and can be run again with the same result', async () => {
  const { member, hosts, voters, lose, file, out, config } = await cluster()
  lose('db3', '192.0.2.13')
  for (const round of [1, 2]) {
    rmSync(out, { recursive: true, force: true })
    const { code, err } = await member('replace', '192.0.2.13', 'db3=192.0.2.23')
    assert.equal(code, 0, `${round}: ${err}`)
    assert.deepEqual(hosts('replication').sort(), ['192.0.2.11', '192.0.2.12', '192.0.2.23'])
    assert.deepEqual(voters(), ['192.0.2.11:2380', '192.0.2.12:2380'])
    assert.deepEqual(file().raft.partner_addrs, [...voters(), '192.0.2.23:2380'])
    assert.equal(config().synchronous_node_count, undefined)
  }
})

test("member replace with a new host at the lost host's address leaves the pg_hba rules unchanged", async () => {
  const { member, lose, config, file } = await cluster()
  lose('db3', '192.0.2.13')
  const before = config()
  assert.equal((await member('replace', '192.0.2.13', 'db3=192.0.2.13')).code, 0)
  assert.deepEqual(config(), { ...before, joining_hosts: ['192.0.2.13'] })
  assert.equal(file().raft.self_addr, '192.0.2.13:2380')
})

test('removing a fourth server lowers synchronous_node_count back to 1, and removing the third warns that the loss of one more host can stop all writes', async () => {
  const { member, config, lose, hosts } = await cluster()
  await member('add', 'db4=192.0.2.14')
  assert.equal((await member('remove', '192.0.2.14')).code, 0)
  assert.equal(config().synchronous_node_count, 1)
  lose('db3', '192.0.2.13')
  assert.match((await member('remove', '192.0.2.13')).out, /can stop all writes: .* would lose its quorum/)
  assert.deepEqual(hosts('all'), ['192.0.2.11', '192.0.2.12'])
})

test('member add lists the new host in joining_hosts and member remove takes it out, and going from three voters to two sets expect_redundancy', async () => {
  const { member, config, lose } = await cluster()
  await member('add', 'vote=192.0.2.14', '--witness')
  assert.deepEqual(config().joining_hosts, ['192.0.2.14'])
  assert.equal((await member('remove', '192.0.2.14')).code, 0)
  assert.deepEqual([config().joining_hosts, config().expect_redundancy], [undefined, undefined])
  lose('db3', '192.0.2.13')
  await member('remove', '192.0.2.13')
  assert.equal(config().expect_redundancy, true)
})

test('the warnings of member add and replace about losing a host take into account a host that is already down and a member tagged nofailover', async () => {
  const down = await cluster()
  down.lose('db3', '192.0.2.13')
  const added = await down.member('add', 'db4=192.0.2.14')
  assert.match(added.out, /without db1, db2 or db4, the Raft group would lose its quorum/)
  const { made, member, lose } = await cluster()
  lose('db3', '192.0.2.13')
  const keys = made.world.clusters.get('orders') ?? {}
  const db1 = { ...(keys['members/db1'] as object), tags: { nofailover: true } }
  made.world.clusters.set('orders', { ...keys, 'members/db1': db1 })
  const replaced = await member('replace', '192.0.2.13', 'vote=192.0.2.14', '--witness')
  assert.match(replaced.out, /without db2, no member could take over/)
})

test('member remove turns strict mode off when two servers are left, and member add turns it on again with a third', async () => {
  const { member, config, lose, setStrict } = await cluster()
  setStrict(true)
  lose('db3', '192.0.2.13')
  assert.match((await member('remove', '192.0.2.13')).out, /strict becomes false, .* commits have one copy/)
  assert.equal(config().synchronous_mode_strict, false)
  assert.doesNotMatch((await member('add', 'db4=192.0.2.14')).out, /can stop all writes/)
  assert.equal(config().synchronous_mode_strict, true)
})

for (const [title, isStrict, flags, said] of [
  [
    'adding a third server does not turn strict mode on while there is no synchronous standby, because writes would stop',
    false,
    [],
    /strict stays false/,
  ],
  [
    'adding a witness to two servers keeps strict mode on if the user has turned it on, and warns that a failure would leave no standby',
    true,
    ['--witness'],
    /no standby would be left/,
  ],
] as const)
  test(title, async () => {
    const { member, config, lose, setStrict } = await cluster()
    lose('db3', '192.0.2.13')
    await member('remove', '192.0.2.13')
    setStrict(isStrict, null)
    assert.match((await member('add', 'new=192.0.2.14', ...flags)).out, said)
    assert.equal(config().synchronous_mode_strict, isStrict)
  })

const REFUSED: readonly (readonly [string, RegExp, (one: Awaited<ReturnType<typeof cluster>>) => void])[] = [
  ['add db2=192.0.2.14', /the name db2 is in use/, () => {}],
  ['add DB2=192.0.2.14', /the name DB2 is in use/, () => {}],
  ['add db4=192.0.2.12', /the address 192.0.2.12 is in use by db2/, () => {}],
  ['add db4=192.0.2.13', /member replace 192.0.2.13 db4=192.0.2.13/, ({ lose }) => lose('db3', '192.0.2.13')],
  ['add db4=127.0.0.1', /an address that the other hosts can reach/, () => {}],
  ['add db4', /NAME=ADDRESS with an IP address/, () => {}],
  ['remove db1', /db1 is this host/, () => {}],
  ['remove db2', /db2 is the leader/, () => {}],
  ['remove db3', /the agent of db3 runs.*If you have just done that, try again/, () => {}],
  ['remove db3', /known only by its address: 192.0.2.13/, ({ lose }) => lose('db3', '192.0.2.13')],
  ['replace db9 db4=192.0.2.14', /db9 is neither/, () => {}],
  ['remove db3', /only 1 of 2 Raft voters would run/, ({ lose }) => lose('db2', '192.0.2.12')],
]

for (const [line, reason, prepare] of REFUSED)
  test(`member ${line} is refused and changes nothing: ${reason.source}`, async () => {
    const one = await cluster()
    prepare(one)
    const before = [one.config(), one.voters()]
    const { code, err } = await one.member(...line.split(' '))
    assert.notEqual(code, 0)
    assert.match(err, reason)
    assert.deepEqual([one.config(), one.voters(), existsSync(one.out)], [...before, false])
  })

test("member add refuses another cluster's CA before it changes anything", async () => {
  const [{ made, config }, other] = [await cluster(), await cluster()]
  const before = config()
  const { err } = await made.run('member', 'add', 'db4=192.0.2.14', '--ca', join(other.made.folder, 'ca'))
  assert.match(err, /db1 does not trust the CA in/)
  assert.deepEqual(config(), before)
})

test('member replace --witness replaces a lost host by a witness that gets no pg_hba rules and no PostgreSQL settings, and can be run again', async () => {
  const { member, hosts, lose, file, out } = await cluster()
  lose('db3', '192.0.2.13')
  for (const round of [1, 2]) {
    rmSync(out, { recursive: true, force: true })
    const { code, err } = await member('replace', '192.0.2.13', 'vote=192.0.2.23', '--witness')
    assert.equal(code, 0, `${round}: ${err}`)
    assert.deepEqual(hosts('all'), ['192.0.2.11', '192.0.2.12'])
    assert.deepEqual(Object.keys(file()), ['scope', 'name', 'ctl', 'raft'])
    assert.deepEqual([file().raft.witness, file().raft.self_addr], [true, '192.0.2.23:2380'])
  }
})

test('a DCS that does not answer is named, and no files are written', async () => {
  const { made, member, out } = await cluster()
  made.world.storeAnswers = 'unknown'
  const { code, err } = await member('add', 'db4=192.0.2.14')
  assert.match(err, /^Error: .* did not answer: timed out/)
  assert.deepEqual([code, existsSync(out)], [1, false])
  assert.match((await made.run('certificates', 'status')).err, /^Error: .* did not answer: timed out/)
})

test("member add uses a certificate that a company's CA has issued, or issues one with that CA, and refuses an untrusted or mismatched certificate without a change", async () => {
  const { made, config, file, out } = await cluster()
  const company = new CompanyCa(parent, 'ec')
  const add = (ca: string) => made.run('member', 'add', 'db4=192.0.2.14', '--ca', ca, '--out', out)
  const ready = (names: string) => company.directory({ db4: company.server(names) })
  const before = config()
  assert.match((await add(ready('IP:192.0.2.14'))).err, /db1 does not trust the CA in/)
  writeFileSync(join(made.folder, 'db1/ca.crt'), company.root.certificate, { flag: 'a' })
  assert.match(
    (await add(ready('IP:192.0.2.15'))).err,
    /Nothing was changed: .* not valid for the IP address 192.0.2.14/,
  )
  assert.deepEqual([config(), existsSync(out)], [before, false])
  assert.match((await add(ready('IP:192.0.2.14'))).out, /db4 lacks the name localhost/)
  assert.equal(file().postgresql.listen, '192.0.2.14:5432')
  rmSync(out, { recursive: true })
  assert.equal((await add(company.directory({ ca: company.signer }))).code, 0)
  assert.equal(file().postgresql.listen, '0.0.0.0:5432')
  assert.ok(readFileSync(join(out, 'server.crt'), 'utf8').endsWith(company.signer.certificate))
})

test('member remove warns if the host led last and no member has taken its place', async () => {
  const remove = async (leader: string, name = 'db3', host = '192.0.2.13'): Promise<string> => {
    const { member, lose, made } = await cluster()
    lose('db3', '192.0.2.13')
    const last_leader = {
      name,
      conn_url: '',
      api_url: `https://${host}:8008/`,
      version: '5.3.0',
      lease_ms: 1,
    }
    const keys = made.world.clusters.get('orders')
    made.world.clusters.set('orders', {
      ...keys,
      initialize: '7412345678901234567',
      leader,
      sync: {},
      status: { optime: 1, last_leader },
    })
    const { code, err } = await member('remove', '192.0.2.13')
    assert.equal(code, 0, err)
    return err
  }
  assert.match(
    await remove(''),
    /db3 led last, and may have commits that db\d lacks\. The cluster gives up those commits/,
  )
  assert.equal(await remove('db2'), '')
  assert.equal(await remove('', 'db2', '192.0.2.12'), '', 'the last leader stays')
  assert.match(
    await remove('', 'db4', '192.0.2.14'),
    /unknown whether 192.0.2.13 has commits that the other hosts lack/,
  )
})

test('member add copies the path of a password and says so, and migrate warns that Patroni ignores it', async () => {
  const { member, file, made } = await cluster()
  const password_file = join(made.folder, 'raft-password')
  writeFileSync(password_file, 'planted\n')
  const own = parse(made.world.files['/db1.yml'] ?? '')
  made.world.files['/db1.yml'] = JSON.stringify({ ...own, raft: { ...own.raft, password: undefined, password_file } })
  const { out, err } = await member('add', 'db4=192.0.2.14')
  assert.ok(out.includes(`db4 also needs these files, which are not copied: ${password_file}\n`), err)
  assert.equal(file().raft.password_file, password_file)
  assert.doesNotMatch(JSON.stringify(file()), /planted/)
  assert.match((await made.run('migrate', '--to', 'patroni')).out, /^Warning: Patroni ignores raft.password_file/m)
})

test('a reporting replica counts as no server when it joins, while others join, and when it leaves', async () => {
  const { member, config, file, out, made, hosts, setStrict } = await cluster()
  setStrict(true)
  const settings = () => [config().synchronous_node_count, config().synchronous_mode_strict, config().expect_redundancy]
  const { code, err, out: said } = await member('add', 'report1=192.0.2.14', '--reporting')
  assert.equal(code, 0, err)
  assert.doesNotMatch(said, /synchronous|Afterwards/)
  assert.deepEqual([file().raft.voter, file().tags.reporting, file().tags.nofailover], [false, true, true])
  assert.deepEqual(settings(), [undefined, true, undefined])
  assert.ok(hosts('replication').includes('192.0.2.14'))

  const learner = { address: '192.0.2.14:2380', isVoter: false, isLeader: false, isThere: false, match: 1 }
  made.voters = [...made.voters, { ...learner, staysLearner: true }]
  rmSync(out, { recursive: true })
  assert.match((await member('add', 'db4=192.0.2.15')).out, /synchronous_node_count becomes 2, for 4 hosts/)
  assert.doesNotMatch(file().raft.partner_addrs.join(), /192\.0\.2\.14/)
  assert.equal((await member('remove', '192.0.2.14')).code, 0)
  assert.deepEqual(settings(), [2, true, undefined])
  assert.ok(!hosts('replication').includes('192.0.2.14'))
})

test('a reporting replica is refused while a member runs an older release', async () => {
  const { member, made, config } = await cluster()
  const before = config()
  const keys = made.world.clusters.get('orders')
  made.world.clusters.set('orders', { ...keys, 'members/db3': memberKey('192.0.2.13', { version: '4.0.7' }) })
  assert.match((await member('add', 'report1=192.0.2.14', '--reporting')).err, /db3 runs an older release/)
  assert.deepEqual(config(), before)
})

test('member replace does not turn a reporting replica into a server that can lead', async () => {
  const { member, config, out } = await cluster()
  await member('add', 'report1=192.0.2.14', '--reporting')
  rmSync(out, { recursive: true })
  const before = config()
  const replace = ['replace', '192.0.2.14', 'report1=192.0.2.15']
  assert.match((await member(...replace)).err, /192.0.2.14 is a reporting replica: add --reporting/)
  assert.deepEqual(config(), before)
  assert.equal((await member(...replace, '--reporting')).code, 0)
})
