// A signed repository with the layout of PGDG's, on the application's host. The tests cannot reach the real one.
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import type { DebianHost } from '../hosts.ts'
import { throwawayKey } from '../signed-repository.ts'

const { MATRIARCH_LATER_DEBS: later = '' } = process.env
const PGDG_URL = 'http://192.0.2.21:8001'
const SUITE = 'dists/bookworm-pgdg'

const run = (program: string, ...args: string[]): string =>
  execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' })
const sha256 = (content: Buffer | string): string => createHash('sha256').update(content).digest('hex')
const laterDeb = (name: string): string =>
  join(later, readdirSync(later).find((file) => file.startsWith(`${name}_`)) ?? name)

/** The packages of the minor release after the one in the hosts' mirror. */
export const minorUpdate = (): readonly string[] => ['postgresql-15', 'postgresql-client-15', 'libpq5'].map(laterDeb)

export class PgdgRepository {
  /** What an inventory needs to use this repository. */
  readonly variables: Readonly<Record<string, string>>
  readonly #folder: string
  readonly #server: DebianHost
  readonly #secretFile: string
  #index = ''

  /** @param server has the address 192.0.2.21 */
  constructor(folder: string, server: DebianHost) {
    const { secretFile, publicFile } = throwawayKey(folder)
    this.variables = { matriarch_pgdg_repository: PGDG_URL, matriarch_pgdg_key: publicFile }
    this.#folder = folder
    this.#server = server
    this.#secretFile = secretFile
  }

  async publish(debs: readonly string[]): Promise<void> {
    const root = this.#server.pathFromOutside('/opt/pgdg')
    const isFirst = this.#index === ''
    const index = `main/binary-${run('dpkg', '--print-architecture').trim()}`
    mkdirSync(join(root, SUITE, index), { recursive: true })
    for (const deb of debs) {
      const content = readFileSync(deb)
      writeFileSync(join(root, basename(deb)), content)
      this.#index += `${run('dpkg-deb', '--field', deb)}Filename: ${basename(deb)}\nSize: ${content.length}\nSHA256: ${sha256(content)}\n\n`
    }
    writeFileSync(join(root, SUITE, index, 'Packages'), this.#index)
    const head = `Suite: bookworm-pgdg\nCodename: bookworm-pgdg\nComponents: main\nDate: ${new Date().toUTCString()}\n`
    const release = `${head}SHA256:\n ${sha256(this.#index)} ${Buffer.byteLength(this.#index)} ${index}/Packages\n`
    writeFileSync(join(root, SUITE, 'InRelease'), this.#signed(release))
    if (isFirst)
      await this.#server.do('systemd-run python3 -m http.server --bind 192.0.2.21 --directory /opt/pgdg 8001')
  }

  /** Makes a package that has only a name and a version. */
  emptyPackage(name: string, version: string): string {
    const tree = join(this.#folder, name)
    mkdirSync(join(tree, 'DEBIAN'), { recursive: true })
    const control = `Package: ${name}\nVersion: ${version}\nArchitecture: all\nMaintainer: Test <test@example.com>\nDescription: empty\n`
    writeFileSync(join(tree, 'DEBIAN/control'), control)
    run('dpkg-deb', '-Zgzip', '-z1', '--root-owner-group', '--build', tree, `${tree}.deb`)
    return `${tree}.deb`
  }

  #signed(input: string): Buffer {
    const home = mkdtempSync(join(tmpdir(), 'gpg-'))
    try {
      run('gpg', '--homedir', home, '--batch', '--import', this.#secretFile)
      return execFileSync('gpg', ['--homedir', home, '--batch', '--clearsign'], { input, stdio: 'pipe' })
    } finally {
      spawnSync('gpgconf', ['--homedir', home, '--kill', 'all'])
      rmSync(home, { recursive: true, force: true })
    }
  }
}
