/*
 * Issues the X.509 certificates of Matriarch's own CAs. Node.js can parse a certificate but not create one, so this encodes the DER structure of RFC
 * 5280 itself.
 */
import { createHash, createPublicKey, generateKeyPairSync, randomBytes, sign, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'

/** PEM texts. */
export interface KeyPair {
  readonly certificate: string
  readonly key: string
}

export interface Validity {
  readonly fromMs: number
  readonly untilMs: number
}

/** Object identifiers of RFC 5280 and RFC 5758, encoded. */
const OID = {
  ecdsaWithSha256: '2a8648ce3d040302',
  rsaWithSha256: '2a864886f70d01010b',
  commonName: '550403',
  subjectKeyIdentifier: '551d0e',
  keyUsage: '551d0f',
  subjectAltName: '551d11',
  basicConstraints: '551d13',
  authorityKeyIdentifier: '551d23',
  extendedKeyUsage: '551d25',
  serverAuth: '2b06010505070301',
  clientAuth: '2b06010505070302',
} as const

/** These are DER tags. The last five are context-specific, so their meaning depends on their place in a certificate. */
const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  null: 0x05,
  oid: 0x06,
  text: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  keyIdentifier: 0x80,
  dnsName: 0x82,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const

/** The DER value TRUE. As the last argument of `extension`, it marks that extension as critical. */
const TRUE = der('boolean', Buffer.of(0xff))
/** The key usages `keyCertSign` and `digitalSignature`. In a DER bit string, the first byte counts the unused bits. */
const USAGE = { signsCertificates: Buffer.of(2, 0x04), signsData: Buffer.of(7, 0x80) }

/** Creates a self-signed CA. */
export function newAuthority(name: string, validity: Validity): KeyPair {
  const key = newKey()
  const certificate = issue({ name, key }, { subject: distinguishedName(name), key }, validity, [
    extension('basicConstraints', der('sequence', TRUE), TRUE),
    extension('keyUsage', der('bits', USAGE.signsCertificates), TRUE),
  ])
  return { certificate, key }
}

type Purpose = 'serverAuth' | 'clientAuth'

/**
 * @param authority a CA with an RSA or ECDSA key
 * @param hosts the names by which clients reach the server
 */
export function newServerCertificate(
  authority: KeyPair,
  hosts: readonly string[],
  validity: Validity,
  purposes: readonly Purpose[] = ['serverAuth'],
): KeyPair {
  const key = newKey()
  return { certificate: certify(key, authority, hosts, validity, purposes), key }
}

/**
 * Works like `newServerCertificate`, for an existing key.
 * @param key in PEM format. A certificate for that key is enough.
 */
export function certify(
  key: string,
  authority: KeyPair,
  hosts: readonly string[],
  validity: Validity,
  purposes: readonly Purpose[],
): string {
  const { subject, identifier } = issuerOf(authority.certificate)
  return issue({ name: hosts[0] ?? '', key }, { subject, key: authority.key }, validity, [
    extension('keyUsage', der('bits', USAGE.signsData), TRUE),
    extension('extendedKeyUsage', der('sequence', ...purposes.map(oid))),
    extension('subjectAltName', der('sequence', ...hosts.flatMap(alternativeNames))),
    ...(identifier ? [extension('authorityKeyIdentifier', der('sequence', der('keyIdentifier', identifier)))] : []),
  ])
}

/** Verifiers find the issuer by its subject and key identifier, so both are copied byte for byte from the CA's certificate. */
function issuerOf(certificate: string): { readonly subject: Buffer; readonly identifier: Buffer | null } {
  const [signed] = childrenOf(new X509Certificate(certificate).raw)
  const fields = childrenOf(signed).filter((field) => field[0] !== TAG.version)
  const [extensions] = childrenOf(fields.find((field) => field[0] === TAG.extensions))
  const found = childrenOf(extensions)
    .map(childrenOf)
    .find(([name]) => name?.equals(oid('subjectKeyIdentifier')))
  const [identifier] = childrenOf(found?.at(-1))
  // Before the subject come the serial number, the algorithm, the issuer and the validity.
  return { subject: fields[4] ?? Buffer.of(), identifier: identifier ? readElement(identifier).value : null }
}

/** Splits a DER element into its children. It checks nothing, because OpenSSL has already accepted the element. */
function childrenOf(element: Buffer | undefined): readonly Buffer[] {
  const parts: Buffer[] = []
  for (let rest = element ? readElement(element).value : Buffer.of(); rest.length > 0; ) {
    const { end } = readElement(rest)
    parts.push(rest.subarray(0, end))
    rest = rest.subarray(end)
  }
  return parts
}

/**
 * Returns the content of the first DER element, and the offset at which that element ends. The byte after the tag is the length if it is below 0x80.
 * Otherwise its low bits say how many of the following bytes hold the length.
 */
function readElement(bytes: Buffer): { readonly value: Buffer; readonly end: number } {
  const first = bytes.readUInt8(1)
  const count = first < 0x80 ? 0 : first - 0x80
  const end = 2 + count + (count === 0 ? first : bytes.readUIntBE(2, count))
  return { value: bytes.subarray(2 + count, end), end }
}

/** An IP address is listed as a DNS name too: libpq before 15 compares only those. */
function alternativeNames(host: string): readonly Buffer[] {
  const name = der('dnsName', Buffer.from(host))
  return isIP(host) === 0 ? [name] : [name, der('ipAddress', addressBytes(host))]
}

/** Returns the 4 or 16 bytes of an IP address. In IPv6, `::` stands for as many zeros as are missing. */
function addressBytes(address: string): Buffer {
  if (isIP(address) === 4) return Buffer.from(address.split('.').map(Number))
  const hex = (groups: string): string => groups.replace(/([^:]+):?/g, (_, group: string) => group.padStart(4, '0'))
  const [head = '', tail = ''] = address.split('::').map(hex)
  return Buffer.from(head + tail.padStart(32 - head.length, '0'), 'hex')
}

function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
}

interface Party {
  readonly name: string
  readonly key: string
}

interface Issuer {
  readonly subject: Buffer
  readonly key: string
}

/** Builds a version 3 certificate for this name and key, signs it with the issuer's key, and returns it as PEM. */
function issue({ name, key }: Party, issuer: Issuer, validity: Validity, extensions: readonly Buffer[]): string {
  const isRsa = createPublicKey(issuer.key).asymmetricKeyType === 'rsa'
  const algorithm = der('sequence', ...(isRsa ? [oid('rsaWithSha256'), der('null')] : [oid('ecdsaWithSha256')]))
  const identifier = extension('subjectKeyIdentifier', der('octets', keyIdentifier(key)))
  const signed = der(
    'sequence',
    der('version', der('integer', Buffer.of(2))),
    // The serial number has to be positive.
    der('integer', Buffer.of(1), randomBytes(16)),
    algorithm,
    issuer.subject,
    der('sequence', time(validity.fromMs), time(validity.untilMs)),
    distinguishedName(name),
    publicKey(key),
    der('extensions', der('sequence', identifier, ...extensions)),
  )
  const signature = der('bits', Buffer.of(0), sign('sha256', signed, issuer.key))
  return new X509Certificate(der('sequence', signed, algorithm, signature)).toString()
}

function publicKey(key: string): Buffer {
  return createPublicKey(key).export({ type: 'spki', format: 'der' })
}

function keyIdentifier(key: string): Buffer {
  return createHash('sha256').update(publicKey(key)).digest().subarray(0, 20)
}

function distinguishedName(name: string): Buffer {
  return der('sequence', der('set', der('sequence', oid('commonName'), der('text', Buffer.from(name)))))
}

/** Years before 2050 have two digits (RFC 5280, "Validity"). */
function time(ms: number): Buffer {
  const text = new Date(ms).toISOString().replace(/[-:T]|\.\d+/g, '')
  return text < '2050' ? der('utcTime', Buffer.from(text.slice(2))) : der('generalizedTime', Buffer.from(text))
}

function extension(name: keyof typeof OID, value: Buffer, critical: Buffer = Buffer.of()): Buffer {
  return der('sequence', oid(name), critical, der('octets', value))
}

function oid(name: keyof typeof OID): Buffer {
  return der('oid', Buffer.from(OID[name], 'hex'))
}

/** Encodes one DER element, whose value must be shorter than 64 KiB. */
function der(tag: keyof typeof TAG, ...parts: readonly Buffer[]): Buffer {
  const value = Buffer.concat(parts)
  const { length } = value
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(TAG[tag], ...size), value])
}
