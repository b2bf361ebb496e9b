// Builds the packages that the suites `packages`, `installation` and `debian-13` test. They are built once in a run, when a test first needs them.
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { layDownloads } from '../../packaging/program.mjs'
import { recipe } from '../image.mjs'
import { runs } from '../provision/command.ts'
import { MINUTE, run, type Variables } from './processes.ts'

/** Fills the cache from which packaging/build.mjs takes Node.js and koffi. */
export function fetchPackageContents(): void {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-contents-'))
  try {
    for (const architecture of ['x64', 'arm64']) layDownloads(join(folder, architecture), architecture)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** For each suite, the function that builds its packages. It returns the environment variables that tell the tests where they are. */
export const PACKAGE_MAKERS: Readonly<Record<string, (folder: string) => Promise<Variables>>> = {
  /** Builds the tarball and the .deb without Node.js for this machine's architecture, and the .rpm for the other architecture. */
  async packages(folder) {
    const other = process.arch === 'x64' ? 'arm64' : 'x64'
    const kinds = { tar: process.arch, small: process.arch, ...(runs('rpmbuild', '--version') ? { rpm: other } : {}) }
    for (const [kind, architecture] of Object.entries(kinds))
      await makePackage(folder, ['--only', kind, '--arch', architecture], folder)
    return { MATRIARCH_PACKAGES: folder }
  },

  async installation(folder) {
    const makeDeb = async (name: string, kind: string, ...version: readonly string[]): Promise<string> => {
      const out = join(folder, name)
      await makePackage(out, ['--only', kind, '--arch', process.arch, ...version], folder)
      return join(out, readdirSync(out).find((file) => file.endsWith('.deb')) ?? '')
    }
    const { fromHere, first } = recipe(join(folder, 'this'))
    return {
      MATRIARCH_DEB: await makeDeb('this', 'deb'),
      MATRIARCH_SMALL_DEB: await makeDeb('small', 'small'),
      MATRIARCH_OLDER_DEB: await makeDeb('older', 'deb', '--version', '4.99.0'),
      MATRIARCH_IMAGE_PREPARE: fromHere,
      MATRIARCH_IMAGE_FIRST: first,
    }
  },

  async 'debian-13'(folder) {
    await makePackage(folder, ['--only', 'deb', '--arch', process.arch], folder)
    const { fromHere, first } = recipe(folder, 'trixie')
    return { MATRIARCH_IMAGE_PREPARE: fromHere, MATRIARCH_IMAGE_FIRST: first }
  },
}

/** Builds a package with little compression, to save time. @throws with the output of packaging/build.mjs */
async function makePackage(out: string, args: readonly string[], TMPDIR: string): Promise<void> {
  const said: string[] = []
  const words = ['packaging/build.mjs', '--fast', '--out', out, ...args]
  const status = await run(process.execPath, words, { TMPDIR }, 10 * MINUTE, (line) => said.push(line))
  if (status !== 0) throw new Error(`${words.join(' ')} ended with ${status}:\n${said.join('\n')}`)
}
