import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { CompanyCa } from '../../../test/support/company-ca.ts'
import { unfinishedRotation } from '../../config/tls/ca-rotation.ts'
import {
  answerCertificates,
  changeHostCertificates,
  hostTls,
  readHostCertificates,
} from '../../config/tls/certificate-change.ts'
import { certificatesIn, certificateUses, isSignedBy, readCertificateFiles } from '../../config/tls/certificates.ts'
import type { CertificateChange } from '../../ports/certificates.ts'
import { witnessFile } from '../../system/host-files.ts'
import { ADDRESSES, hostsWorld, NOW_MS } from '../testing/hosts.ts'
import { answered, memberKey } from '../testing/world.ts'

const parent = mkdtempSync(join(tmpdir(), 'matriarch-certificates-'))
after(() => rmSync(parent, { recursive: true }))
const NAMES = Object.keys(ADDRESSES)
const first = (pem = '') => certificatesIn(pem)[0] ?? assert.fail('no certificate')
const YEAR_MS = 365 * 86_400_000

/** Fakes agents that change real certificate files, and records whether any member distrusts another after a change. */
async function cluster(issuedMs = NOW_MS) {
  const made = await hostsWorld(parent, issuedMs)
  const read = (...path: string[]) => readFileSync(join(made.folder, ...path), 'utf8')
  const state = { changes: 0, lostAt: -1, distrust: [] as string[] }
  made.world.answer = async ({ method, url, body }) => {
    const [name = ''] = Object.entries(ADDRESSES).find(([, address]) => url.includes(address)) ?? []
    const document = made.documents[name] ?? {}
    if (method === 'GET')
      return answered(200, JSON.stringify(await readHostCertificates(hostTls(document) ?? assert.fail(url))))
    const [part, pem] = Object.entries(body ?? {})[0] as [CertificateChange['part'], string]
    const refusal = await changeHostCertificates(document, { part, pem }, NOW_MS)
    for (const one of NAMES)
      for (const other of NAMES)
        if (!certificatesIn(read(one, 'ca.crt')).some((ca) => isSignedBy(first(read(other, 'server.crt')), ca)))
          state.distrust.push(`${one} of ${other}`)
    if (state.changes++ === state.lostAt) return { kind: 'unknown', reason: 'timed out' }
    return answered(refusal === null ? 200 : 409, refusal ?? '')
  }
  const all = (file: string) => NAMES.map((name) => read(name, file))
  return { ...made, made, read, all, state, at: (name: string) => join(made.folder, name) }
}

test('certificates renew issues new certificates for the existing keys, and certificates status shows the new expiry dates', async () => {
  const { run, all, at } = await cluster(NOW_MS - YEAR_MS)
  const [keys, before] = [all('server.key'), all('server.crt')]
  const { code, err } = await run('certificates', 'renew', '--ca', at('ca'))
  assert.equal(code, 0, err)
  assert.deepEqual(all('server.key'), keys)
  for (const [i, pem] of all('server.crt').entries()) {
    assert.notEqual(pem, before[i])
    assert.equal(first(pem).subjectAltName, first(before[i]).subjectAltName)
  }
  assert.match((await run('certificates', 'status')).out, /\| db3 +\| 2039-04-29 +\| orders CA +\| 2039-04-29/)
})

test("--ca with another cluster's CA, or with a directory that has no CA, is refused and changes nothing", async () => {
  const [{ run, state, at }, other] = [await cluster(), await cluster()]
  assert.match(
    (await run('certificates', 'renew', '--ca', other.at('ca'))).err,
    /db1 does not trust the CA in .*Nothing was changed/,
  )
  assert.match((await run('certificates', 'renew', '--ca', at('db2'))).err, /--ca: .*ca\.key/)
  assert.match((await run('certificates', 'rotate-ca', '--ca', at('db2'), '--force')).err, /--ca: .*ca\.key/)
  assert.equal(state.changes, 0)
})

test('a CA rotation that is interrupted after any change leaves all members trusting each other, and is finished by running it again', async () => {
  for (let lostAt = 0; lostAt < 9; lostAt++) {
    const { run, all, read, state, at } = await cluster()
    state.lostAt = lostAt
    const rotate = () => run('certificates', 'rotate-ca', '--ca', at('new'), '--force')
    assert.match((await rotate()).err, /timed out.*run the same command again/)
    assert.equal((await rotate()).code, 0)
    assert.deepEqual(state.distrust, [])
    assert.deepEqual(all('ca.crt'), Array(3).fill(read('new', 'ca.crt')))
    assert.equal(read('new', 'old-and-new-ca.crt'), read('ca', 'ca.crt') + read('new', 'ca.crt'))
  }
})

test('a rotation is reported as unfinished by each member that trusts both CAs, and by none afterwards', async () => {
  const { run, at, world, documents, state } = await cluster()
  const reported = async () => {
    const document = documents['db1'] ?? {}
    const read = async (path: string) => readFileSync(path, 'utf8')
    return unfinishedRotation(document, await readCertificateFiles(certificateUses(document), read))
  }
  assert.equal(await reported(), null)
  world.input = ['n']
  await run('certificates', 'rotate-ca', '--ca', at('new'))
  assert.deepEqual(await reported(), { signer: 'old' })
  assert.match(
    (await run('certificates', 'status')).out,
    /db1 .*orders CA +\|.* yes +\|\n\| db1 .*orders CA \d.* no +\|/,
  )
  state.lostAt = state.changes + 4
  await run('certificates', 'rotate-ca', '--ca', at('new'), '--force')
  assert.deepEqual(await reported(), { signer: 'new' })
  await run('certificates', 'rotate-ca', '--ca', at('new'), '--force')
  assert.equal(await reported(), null)
})

test('a CA rotation says that clients now need the file with the old and the new CA, and replaces no member certificate if the user then declines to go on', async () => {
  const { run, all, at, world } = await cluster()
  const before = all('server.crt')
  world.input = ['n']
  const { code, out } = await run('certificates', 'rotate-ca', '--ca', at('new'))
  assert.equal(code, 1)
  assert.match(out, /now need .*old-and-new-ca\.crt/)
  assert.deepEqual(all('server.crt'), before)
})

test('a host that is down, or Patroni, prevents a rotation', async () => {
  const { run, state, at, made, world } = await cluster()
  const rotate = () => run('certificates', 'rotate-ca', '--ca', at('new'), '--force')
  made.voters = [
    ...made.voters,
    { address: '192.0.2.14:2380', isVoter: true, isLeader: false, isThere: false, match: 1 },
  ]
  assert.match((await rotate()).err, /Nothing was changed. 192.0.2.14:2380: it is down \(connect ECONNREFUSED/)
  world.answer = () => answered(503, '{"state": "running"}')
  assert.match((await rotate()).err, /db1: Patroni runs it/)
  assert.equal(state.changes, 0)
})

test('the member key that a removed host has left in the DCS does not prevent a rotation', async () => {
  const { run, at, world } = await cluster()
  world.clusters.set('orders', { ...world.clusters.get('orders'), 'members/db0': memberKey('192.0.2.10') })
  const { code, err } = await run('certificates', 'rotate-ca', '--ca', at('new'), '--force')
  assert.equal(code, 0, err)
})

test('--local moves a host whose CA has expired to a new CA, without agent or DCS', async () => {
  const { run, read, at, world } = await cluster(NOW_MS - 11 * YEAR_MS)
  world.storeAnswers = 'unknown'
  assert.match((await run('certificates', 'renew', '--local', '--ca', at('ca'))).err, /expired on .*rotate-ca/)
  const { code, err } = await run('certificates', 'rotate-ca', '--local', '--force', '--ca', at('new'))
  assert.equal(code, 0, err)
  assert.ok(isSignedBy(first(read('db1', 'server.crt')), first(read('new', 'ca.crt'))))
  assert.deepEqual(world.sent, [])
})

test('a member refuses a new certificate or CA file with which TLS would fail, such as a certificate for another key, and keeps its files', async () => {
  const [{ documents, read }, other] = [await cluster(), await cluster()]
  const before = [read('db1', 'server.crt'), read('db1', 'ca.crt')]
  const refusal = async (part: CertificateChange['part'], pem: string, document = documents['db1'] ?? {}) =>
    String(await changeHostCertificates(document, { part, pem }, NOW_MS))
  assert.match(await refusal('certificate', read('db2', 'server.crt')), /server.key is not the key of/)
  assert.match(await refusal('authorities', other.read('ca', 'ca.crt')), /is not signed by a CA in/)
  assert.match(await refusal('certificate', read('db1', 'server.key')), /expected certificates in PEM format/)
  assert.match(
    await refusal('certificate', read('db1', 'server.crt'), { ...documents['db1'], ctl: {} }),
    /do not share one certificate/,
  )
  assert.deepEqual([read('db1', 'server.crt'), read('db1', 'ca.crt')], before)
})

test('a CA rotation also replaces the certificates of a witness, which it reaches through its Raft port', async () => {
  const { run, read, all, at, world, documents, state } = await cluster()
  const { 'members/db3': _, ...keys } = world.clusters.get('orders') ?? {}
  world.clusters.set('orders', keys)
  const witness = witnessFile(documents['db3'] ?? {})
  world.raft = {
    ...world.raft,
    ask: async (_address, request) => ({
      kind: 'answer',
      body: await answerCertificates(witness, { ...request }, NOW_MS),
    }),
  }
  const { code, err, out } = await run('certificates', 'rotate-ca', '--ca', at('new'), '--force')
  assert.equal(code, 0, err)
  assert.match(
    out,
    /db3: no longer trusts the old CA\ndb\d: no longer/,
    'a member ends it, and reports an interruption',
  )
  assert.deepEqual([all('ca.crt'), state.distrust], [Array(3).fill(read('new', 'ca.crt')), []])
  assert.ok(isSignedBy(first(read('db3', 'server.crt')), first(read('new', 'ca.crt'))))
})

test("rotate-ca moves to a company's intermediate CA, unless that CA's name constraints exclude the members' names", async () => {
  const { made, all, state } = await cluster()
  const rotate = (ca: string) => made.run('certificates', 'rotate-ca', '--force', '--days', '30', '--ca', ca)
  const restricted = new CompanyCa(parent, 'ec', ['nameConstraints=critical,permitted;DNS:example.com'])
  assert.match(
    (await rotate(restricted.directory({ ca: restricted.signer }))).err,
    /Nothing was changed: .*name constraints/,
  )
  assert.equal(state.changes, 0)
  const company = new CompanyCa(parent, 'ec')
  const directory = company.directory({ ca: company.signer })
  assert.match((await rotate(directory)).out, /ca.crt beside the old CA.*valid until 2030-05-31.*Success/s)
  assert.deepEqual(state.distrust, [])
  for (const text of all('ca.crt')) assert.equal(text, company.signer.certificate + company.root.certificate)
  assert.match((await rotate(directory)).out, /in use already/)
})
