import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { CompanyCa } from '../../test/support/company-ca.ts'
import { hostCertificate } from './host-certificates.ts'
import { type KeyPair, newServerCertificate } from './x509.ts'

const parent = mkdtempSync(join(tmpdir(), 'matriarch-own-ca-'))
after(() => rmSync(parent, { recursive: true }))
const HOST = { name: 'db1', address: '192.0.2.11' }
const DAY_MS = 86_400_000
const company = new CompanyCa(parent)
const other = new CompanyCa(parent, 'ec')
const good = company.server('IP:192.0.2.11')
const take = (directory: string) => hostCertificate(directory, HOST, Date.now(), 3650)

/** Verifies the certificate as a client that trusts only the root CA would. */
function verify({ root }: CompanyCa, { certificate }: KeyPair): void {
  writeFileSync(join(parent, 'root'), root.certificate)
  writeFileSync(join(parent, 'server'), certificate)
  const words = 'verify -x509_strict -purpose sslserver -verify_ip 192.0.2.11 -CAfile root -untrusted server server'
  const { status, stderr } = spawnSync('openssl', words.split(' '), { cwd: parent, encoding: 'utf8' })
  assert.equal(status, 0, stderr)
}

for (const [kind, ca] of Object.entries({ RSA: company, ECDSA: other }))
  test(`a company's root or intermediate CA with an ${kind} key signs a certificate that OpenSSL accepts`, async () => {
    for (const signer of [ca.root, ca.signer]) {
      const made = await take(ca.directory({ ca: signer }))
      verify(ca, made)
      assert.equal(made.hasLocalhost, true)
    }
  })

test("a supplied host certificate is used even if the CA's key is there to sign a new one, and the intermediate CA is appended to it", async () => {
  const taken = await take(company.directory({ db1: good, ca: company.signer }))
  assert.deepEqual(taken, {
    certificate: good.certificate + company.signer.certificate,
    key: good.key,
    hasLocalhost: false,
  })
  verify(company, taken)
  const chained = company.directory({ db1: taken }, company.root.certificate)
  assert.deepEqual(await take(chained), taken)
})

const dated = (fromDays: number, untilDays: number): Promise<KeyPair> =>
  newServerCertificate(
    company.signer,
    [HOST.address],
    { fromMs: Date.now() + fromDays * DAY_MS, untilMs: Date.now() + untilDays * DAY_MS },
    ['serverAuth', 'clientAuth'],
  )
const ready = (db1: KeyPair): string => company.directory({ db1 })
const restricted = (limit: string): string => {
  const ca = new CompanyCa(parent, 'ec', [limit])
  return ca.directory({ ca: ca.signer })
}

const REFUSED: readonly (readonly [string, () => string | Promise<string>, RegExp])[] = [
  [
    'a certificate for another name',
    () => ready(company.server('IP:192.0.2.12,DNS:db1')),
    /db1.crt is not valid for the IP address 192.0.2.11; its names are IP Address:192.0.2.12, DNS:db1/,
  ],
  ['an expired certificate', async () => ready(await dated(-9, -1)), /db1.crt: .* expired on/],
  ['a certificate that is not valid yet', async () => ready(await dated(1, 9)), /db1.crt: .* is not valid before/],
  [
    'a certificate with the key of another certificate',
    () => ready({ ...good, key: other.root.key }),
    /db1.key is not the unencrypted key of .*db1.crt/,
  ],
  ['a certificate of another CA', () => ready(other.server('IP:192.0.2.11')), /CN=Databases, which ca.crt lacks/],
  [
    'a certificate that is valid only for server authentication',
    () => ready(company.server('IP:192.0.2.11', 'serverAuth')),
    /needs the extended key usages serverAuth and clientAuth/,
  ],
  ['a file without a certificate', () => ready({ ...good, certificate: 'DER' }), /db1.crt holds no certificate/],
  [
    'a directory with neither a certificate for this host nor a CA key',
    () => company.directory({ db2: good }),
    /neither db1.crt nor ca.key/,
  ],
  [
    'an intermediate CA without its root',
    () => company.directory({ ca: company.signer }, company.signer.certificate),
    /CN=Example Root, which ca.crt lacks/,
  ],
  [
    'a CA with the key of another CA',
    () => company.directory({ ca: other.signer }),
    /ca.key is not the unencrypted key/,
  ],
  ['a server certificate as the CA', () => company.directory({ ca: good }, good.certificate), /CA:TRUE/],
  [
    'a CA whose name constraints exclude the host',
    () => restricted('nameConstraints=critical,permitted;DNS:example.com'),
    /would refuse a certificate for db1 .*name constraints/,
  ],
  [
    "a CA whose name constraints permit the host's names, but not its IP address written as a DNS name,",
    () => restricted('nameConstraints=critical,permitted;DNS:db1,permitted;DNS:localhost'),
    /IP addresses as DNS names.*ready certificates/,
  ],
  [
    'a supplied certificate from an Ed25519 CA',
    () => {
      const edwards = new CompanyCa(parent, 'ed25519')
      return edwards.directory({ db1: edwards.server('IP:192.0.2.11') })
    },
    /db1.crt is signed with a key of type ed25519: expected a CA with an RSA or ECDSA key/,
  ],
  [
    'a CA that is restricted to server authentication',
    () => restricted('extendedKeyUsage=serverAuth'),
    /serverAuth and clientAuth/,
  ],
]

for (const [title, directory, reason] of REFUSED)
  test(`${title} is refused with the reason`, async () => assert.rejects(take(await directory()), reason))

test('an expired CA is refused', () =>
  assert.rejects(
    hostCertificate(company.directory({ ca: company.signer }), HOST, Date.now() + 3001 * DAY_MS, 1),
    /ca.crt: .*CN=Databases expired on/,
  ))
