import { createPrivateKey, type X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type Duplex, duplexPair } from 'node:stream'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { errorText } from '../cluster/text/error-text.ts'
import { certificatesIn, isSignedBy } from '../config/tls/certificates.ts'
import { type Host, newHostCertificate, TLS_FILES } from './host-files.ts'
import type { KeyPair } from './x509.ts'

/*
 * Provides a host's TLS certificate for `matriarch init` and `matriarchctl`, and checks beforehand that the members would accept it. It reads the
 * directory of the option `--ca`, which holds either a CA that signs for each host, or the hosts' finished certificates. Each refusal is an Error
 * with the reason.
 */

/** A CA that can sign. Its `certificate` holds its own certificate and then the rest of the chain, up to the root CA. */
export interface Signer extends KeyPair {
  readonly root: X509Certificate
}

export interface HostCertificate extends KeyPair {
  /** Whether the certificate is valid for `localhost`. If not, the agent can verify its PostgreSQL only at the host's address. */
  readonly hasLocalhost: boolean
}

const FILE_MAX = 1_000_000
const CHAIN_MAX = 10
const HANDSHAKE_MS = 30_000

/** @throws unless the directory holds a CA that can sign now */
export function readSigner(directory: string, nowMs: number): Signer {
  const [file, keyFile] = [join(directory, TLS_FILES.ca), join(directory, TLS_FILES.caKey)]
  const [all, key] = [readCertificates(file), read(keyFile)]
  const own = all.find((one) => isKeyOf(key, one))
  if (!own) throw new Error(`${keyFile} is not the unencrypted key of a certificate in ${file}`)
  // SCRAM's channel binding hashes the server's certificate with the hash that its signature algorithm names. Ed25519 names none, so logins would
  // fail.
  if (!own.ca || !['ec', 'rsa'].includes(own.publicKey.asymmetricKeyType ?? ''))
    throw new Error(`${keyFile}: expected the RSA or ECDSA key of a certificate that may sign others (CA:TRUE)`)
  const { chain, root } = chainOf(own, all, file, nowMs)
  return { certificate: chain.join(''), key, root }
}

/** The CAs that the hosts trust. */
export function readAuthorities(directory: string): string {
  return readCertificates(join(directory, TLS_FILES.ca)).join('')
}

/**
 * Uses `NAME.crt` and `NAME.key` if the directory has them, and signs a new certificate otherwise.
 * @param trusted the CAs that the members trust
 */
export async function hostCertificate(
  directory: string,
  host: Host,
  nowMs: number,
  days: number,
  trusted = readAuthorities(directory),
): Promise<HostCertificate> {
  const file = join(directory, `${host.name}.crt`)
  // `ca.crt` is the CA's own file, so it does not count as the certificate of a host that is named `ca`.
  const isSupplied = host.name !== 'ca' && existsSync(file)
  if (!isSupplied && !existsSync(join(directory, TLS_FILES.caKey)))
    throw new Error(`${directory} has neither ${host.name}.crt nor ${TLS_FILES.caKey} with which to sign it`)
  const pair = isSupplied
    ? readSuppliedCertificate(directory, host, nowMs)
    : await newHostCertificate(readSigner(directory, nowMs), host, nowMs, days)
  const refusal = await handshakeRefusal(pair, trusted)
  if (refusal !== null) {
    const which = isSupplied ? file : `a certificate for ${host.name} from the CA in ${directory}`
    throw new Error(`the members would refuse ${which}: ${refusal}`)
  }
  return { ...pair, hasLocalhost: certificatesIn(pair.certificate)[0]?.checkHost('localhost') !== undefined }
}

/** @throws where the members would refuse what this CA signs for the host */
export async function checkSigner(signer: Signer, host: Host, nowMs: number): Promise<void> {
  const refusal = await handshakeRefusal(await newHostCertificate(signer, host, nowMs), signer.certificate)
  if (refusal !== null)
    throw new Error(`the members would refuse a certificate for ${host.name} from this CA: ${refusal}`)
}

export function withoutLocalhostText({ name, address }: Host): string {
  return `The certificate of ${name} lacks the name localhost, so its PostgreSQL listens only on ${address}.`
}

/** Refuses a certificate that has expired, is for another address or does not match its key, so that no host's files are written with it. */
function readSuppliedCertificate(directory: string, { name, address }: Host, nowMs: number): KeyPair {
  const [file, keyFile] = [join(directory, `${name}.crt`), join(directory, `${name}.key`)]
  const [[own, ...rest], key] = [readCertificates(file), read(keyFile)]
  if (!isKeyOf(key, own)) throw new Error(`${keyFile} is not the unencrypted key of ${file}`)
  if (own.checkIP(address) === undefined)
    throw new Error(
      `${file} is not valid for the IP address ${address}; its names are ${own.subjectAltName ?? inOneLine(own.subject)}`,
    )
  const { chain } = chainOf(own, [...rest, ...readCertificates(join(directory, TLS_FILES.ca))], file, nowMs)
  if (chain.length === 1) throw new Error(`${file} is self-signed: expected a certificate from a CA in ${TLS_FILES.ca}`)
  // SCRAM's channel binding needs a signature that names its hash, as in `readSigner`. An RSA-PSS signature does name it.
  const signedWith = chain[1]?.publicKey.asymmetricKeyType ?? ''
  if (['ed25519', 'ed448'].includes(signedWith))
    throw new Error(
      `${file} is signed with a key of type ${signedWith}: expected a CA with an RSA or ECDSA key, which SCRAM logins need`,
    )
  // With the intermediate CAs, a client needs only the root.
  return { certificate: chain.slice(0, -1).join(''), key }
}

export class ExpiredCertificate extends Error {}

/** Follows the issuers from `first` up to a self-signed root. @throws if one is missing or not valid now */
function chainOf(
  first: X509Certificate,
  others: readonly X509Certificate[],
  file: string,
  nowMs: number,
): { readonly chain: readonly X509Certificate[]; readonly root: X509Certificate } {
  // If a CA was renewed and is listed twice, its certificate that expires last is chosen.
  const newestFirst = others.toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo))
  const chain: X509Certificate[] = []
  for (let one = first; ; ) {
    const which = `${file}: the certificate of ${inOneLine(one.subject)}`
    if (Date.parse(one.validTo) <= nowMs) throw new ExpiredCertificate(`${which} expired on ${one.validTo}`)
    if (Date.parse(one.validFrom) > nowMs) throw new Error(`${which} is not valid before ${one.validFrom}`)
    chain.push(one)
    if (one.subject === one.issuer && one.verify(one.publicKey)) return { chain, root: one }
    const signed = one
    const issuer = newestFirst.find((other) => isSignedBy(signed, other))
    if (!issuer || chain.length === CHAIN_MAX)
      throw new Error(
        `${which} is signed by ${inOneLine(one.issuer)}, which ${TLS_FILES.ca} lacks. It needs each CA up to the root`,
      )
    one = issuer
  }
}

/** These errors are ignored, because the caller has compared the dates with its own clock. */
const DATE_ERRORS = ['CERT_HAS_EXPIRED', 'CERT_NOT_YET_VALID']
const REMEDIES: Readonly<Record<string, string>> = {
  INVALID_PURPOSE: 'it needs the extended key usages serverAuth and clientAuth',
  UNSPECIFIED:
    "it may violate a CA's name constraints. The certificates that Matriarch signs also list IP addresses as DNS names, so such a CA must supply ready certificates",
}

/**
 * Runs a TLS handshake in memory with the certificate on both sides, as between two Raft members. That finds the faults that only OpenSSL
 * checks: purposes, name constraints, path lengths and weak keys.
 * @returns `null` if both sides accept the certificate
 */
async function handshakeRefusal({ certificate: cert, key }: KeyPair, ca: string): Promise<string | null> {
  const ends: readonly Duplex[] = duplexPair()
  const options = { cert, key, ca, rejectUnauthorized: false }
  try {
    const server = createServer({ ...options, requestCert: true, handshakeTimeout: HANDSHAKE_MS })
    const client = connect({ ...options, socket: ends[0], checkServerIdentity: () => undefined })
    const accepted = await new Promise<TLSSocket>((resolve, reject) => {
      client.on('error', reject)
      server.on('tlsClientError', reject).on('secureConnection', resolve).emit('connection', ends[1])
    })
    accepted.on('error', () => {})
    const code = [client, accepted]
      .flatMap((side) => (side.authorized ? [] : [String(side.authorizationError)]))
      .find((one) => !DATE_ERRORS.includes(one))
    return code === undefined ? null : [code, ...(REMEDIES[code] ? [REMEDIES[code]] : [])].join('; ')
  } catch (error) {
    return errorText(error)
  } finally {
    for (const end of ends) end.destroy()
  }
}

const inOneLine = (name: string | undefined): string => name?.replaceAll('\n', ', ') ?? 'an empty name'

function read(file: string): string {
  const found = statSync(file)
  if (!found.isFile() || found.size > FILE_MAX) throw new Error(`${file}: expected a file in PEM format`)
  return readFileSync(file, 'utf8')
}

function readCertificates(file: string): readonly [X509Certificate, ...X509Certificate[]] {
  const [first, ...rest] = certificatesIn(read(file))
  if (!first) throw new Error(`${file} holds no certificate in PEM format`)
  return [first, ...rest]
}

function isKeyOf(key: string, certificate: X509Certificate): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey({ key, passphrase: '' }))
  } catch {
    return false
  }
}
