/*
 * Issues the X.509 certificates of Matriarch's own CAs. The library is large, so the build makes this module a file of its own (`dist/x509.cjs`),
 * which a program loads with `import()` when it has something to issue.
 */
// oxlint-disable-next-line import/no-unassigned-import -- the library needs these globals when it loads
import 'reflect-metadata'
import { createPrivateKey, createPublicKey, generateKeyPairSync, webcrypto } from 'node:crypto'
import { isIP } from 'node:net'
import * as x509 from '@peculiar/x509'

/** PEM texts. */
export interface KeyPair {
  readonly certificate: string
  readonly key: string
}

export interface Validity {
  readonly fromMs: number
  readonly untilMs: number
}

type Purpose = 'serverAuth' | 'clientAuth'

/** Creates a self-signed CA. */
export async function newAuthority(name: string, validity: Validity): Promise<KeyPair> {
  const key = newKey()
  const self = { name: commonName(name), key }
  const certificate = await issue(self, self, validity, [
    new x509.BasicConstraintsExtension(true, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
  ])
  return { certificate, key }
}

/**
 * @param authority a CA with an RSA or ECDSA key
 * @param hosts the names by which clients reach the server
 */
export async function newServerCertificate(
  authority: KeyPair,
  hosts: readonly string[],
  validity: Validity,
  purposes: readonly Purpose[] = ['serverAuth'],
): Promise<KeyPair> {
  const key = newKey()
  return { certificate: await certify(key, authority, hosts, validity, purposes), key }
}

/**
 * Works like `newServerCertificate`, for an existing key.
 * @param key in PEM format. A certificate for that key is enough.
 */
export async function certify(
  key: string,
  authority: KeyPair,
  hosts: readonly string[],
  validity: Validity,
  purposes: readonly Purpose[],
): Promise<string> {
  // Verifiers find the issuer by its subject and key identifier, so both are taken from the CA's certificate.
  const issuer = new x509.X509Certificate(authority.certificate)
  const identifier = issuer.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId
  return issue({ name: commonName(hosts[0] ?? ''), key }, { name: issuer.subjectName, key: authority.key }, validity, [
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(purposes.map((purpose) => x509.ExtendedKeyUsage[purpose])),
    new x509.SubjectAlternativeNameExtension(hosts.flatMap(alternativeNames)),
    ...(identifier ? [new x509.AuthorityKeyIdentifierExtension(identifier)] : []),
  ])
}

/** An IP address is listed as a DNS name too: libpq before 15 compares only those. */
function alternativeNames(value: string): x509.JsonGeneralName[] {
  return (isIP(value) === 0 ? (['dns'] as const) : (['dns', 'ip'] as const)).map((type) => ({ type, value }))
}

function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
}

function commonName(name: string): x509.Name {
  return new x509.Name([{ CN: [{ utf8String: name }] }])
}

interface Party {
  readonly name: x509.Name
  readonly key: string
}

async function issue(subject: Party, issuer: Party, validity: Validity, extensions: x509.Extension[]): Promise<string> {
  const publicKey = createPublicKey(subject.key).export({ type: 'spki', format: 'der' })
  const jwk = createPrivateKey(issuer.key).export({ format: 'jwk' })
  const algorithm = jwk.crv ? { name: 'ECDSA', namedCurve: jwk.crv } : { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' }
  const certificate = await x509.X509CertificateGenerator.create({
    subject: subject.name,
    issuer: issuer.name,
    notBefore: new Date(validity.fromMs),
    notAfter: new Date(validity.untilMs),
    publicKey,
    signingKey: await webcrypto.subtle.importKey('jwk', jwk, algorithm, false, ['sign']),
    extensions: [await x509.SubjectKeyIdentifierExtension.create(publicKey), ...extensions],
  })
  return `${certificate.toString('pem')}\n`
}
