// A CA as a company has it, made by OpenSSL: an RSA root with a long name, and an intermediate CA that signs.
import { execFileSync } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { KeyPair } from '../../src/system/x509.ts'

const AUTHORITY = ['basicConstraints=critical,CA:TRUE', 'keyUsage=critical,keyCertSign']

export class CompanyCa {
  readonly #folder: string
  readonly root: KeyPair
  readonly signer: KeyPair

  /** @param limits extensions of the intermediate CA */
  constructor(parent: string, kind: 'rsa' | 'ec' | 'ed25519' = 'rsa', limits: readonly string[] = []) {
    this.#folder = mkdtempSync(join(parent, 'company-'))
    this.root = this.#issue('/C=DE/O=Example, Inc./CN=Example Root', kind, AUTHORITY, null)
    this.signer = this.#issue('/C=DE/O=Example, Inc./OU=Data/CN=Databases', kind, [...AUTHORITY, ...limits], this.root)
  }

  /** @param names as OpenSSL writes them, such as `IP:192.0.2.11` */
  server(names: string, usages = 'serverAuth,clientAuth'): KeyPair {
    return this.#issue('/CN=server', 'ec', [`subjectAltName=${names}`, `extendedKeyUsage=${usages}`], this.signer)
  }

  /** Makes a directory for `--ca`, with both CAs in `ca.crt`. @param pairs by file name; the key of `ca` becomes `ca.key` */
  directory(
    pairs: Readonly<Record<string, KeyPair>>,
    authorities = this.root.certificate + this.signer.certificate,
  ): string {
    const directory = join(mkdtempSync(join(this.#folder, 'for-')), 'company')
    mkdirSync(directory)
    for (const [name, { certificate, key }] of Object.entries(pairs)) {
      writeFileSync(join(directory, `${name}.crt`), certificate)
      writeFileSync(join(directory, `${name}.key`), key, { mode: 0o600 })
    }
    writeFileSync(join(directory, 'ca.crt'), authorities)
    return directory
  }

  #issue(
    subject: string,
    kind: 'rsa' | 'ec' | 'ed25519',
    extensions: readonly string[],
    issuer: KeyPair | null,
  ): KeyPair {
    const { privateKey } =
      kind === 'rsa'
        ? generateKeyPairSync('rsa', { modulusLength: 2048 })
        : kind === 'ec'
          ? generateKeyPairSync('ec', { namedCurve: 'P-384' })
          : generateKeyPairSync('ed25519')
    const key = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
    const files = {
      key,
      issuer: issuer ? issuer.certificate + issuer.key : '',
      config: '[req]\ndistinguished_name=req\n',
    }
    for (const [name, text] of Object.entries(files)) writeFileSync(join(this.#folder, name), text)
    const words = [
      ...'req -x509 -config config -key key -days 3000 -out out -subj'.split(' '),
      subject,
      ...(issuer ? ['-CA', 'issuer'] : []),
      ...extensions.flatMap((one) => ['-addext', one]),
    ]
    execFileSync('openssl', words, { cwd: this.#folder, stdio: 'pipe', timeout: 30_000 })
    return { certificate: readFileSync(join(this.#folder, 'out'), 'utf8'), key }
  }
}
