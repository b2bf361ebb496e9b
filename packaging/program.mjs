// Lays out the program's folder, which every package has: the output of `npm run build` and, optionally, its own Node.js.
import { chmodSync, cpSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { unpackFromRegistry } from './registry.mjs'

const PROGRAMS = [
  'matriarch.cjs',
  'matriarchctl.cjs',
  'router.cjs',
  'operator.cjs',
  'kubectl-plugin.cjs',
  'x509.cjs',
  'dashboard.html.gz',
  'kubectl-ui.html.gz',
]
/** The versions of PostgreSQL for which matriarch_commit_wait is packaged. */
const MAJORS = [12, 13, 14, 15, 16, 17, 18, 19]
/** koffi makes the native calls for the watchdog and systemd. Only the files that loading it needs are packaged. */
const KOFFI = ['package.json', 'LICENSE.txt', 'index.js', 'src/koffi/index.js', 'src/koffi/src/static.js']

/**
 * @param folder is created if it is missing
 * @param architectures `x64`, `arm64`
 * @param withNode whether to include Node.js, which requires a single architecture
 */
export function layProgram(folder, architectures, withNode) {
  mkdirSync(folder, { recursive: true })
  cpSync('bin', join(folder, 'bin'), { recursive: true })
  for (const name of PROGRAMS) cpSync(join('dist', name), join(folder, 'dist', name))
  cpSync('dist/THIRD-PARTY-NOTICES', join(folder, 'THIRD-PARTY-NOTICES'))
  for (const name of ['LICENSE', 'NOTICE']) cpSync(name, join(folder, name))
  for (const name of KOFFI) cpSync(join('node_modules/koffi', name), join(folder, 'node_modules/koffi', name))
  for (const architecture of architectures) {
    const guard = `fence/guard-linux-${architecture}`
    cpSync(guard, join(folder, guard))
    chmodSync(join(folder, guard), 0o755)
    // Each file is named, so that a missing one fails the build.
    for (const major of MAJORS) {
      const library = `extension/linux-${architecture}/${major}.so`
      cpSync(library, join(folder, library))
    }
    layNativePart(folder, architecture)
  }
  if (withNode) layNode(join(folder, 'node'), architectures[0])
}

/** Lays out only the parts of the program's folder that come from the npm registry: koffi's native library and Node.js. */
export function layDownloads(folder, architecture) {
  layNativePart(folder, architecture)
  layNode(join(folder, 'node'), architecture)
}

function layNativePart(folder, architecture) {
  const name = `@koromix/koffi-linux-${architecture}`
  const place = `node_modules/${name}`
  const { version, integrity } = JSON.parse(readFileSync('package-lock.json', 'utf8')).packages[place]
  const members = ['package.json', 'index.js', `linux_${architecture}/koffi.node`]
  unpackFromRegistry({ name, version, integrity }, members, join(folder, place))
}

function layNode(folder, architecture) {
  const { version, integrity } = JSON.parse(readFileSync('packaging/node.json', 'utf8'))
  const found = { name: `node-linux-${architecture}`, version, integrity: integrity[architecture] }
  unpackFromRegistry(found, ['bin/node', 'LICENSE'], folder)
  renameSync(join(folder, 'bin/node'), join(folder, 'node'))
  rmSync(join(folder, 'bin'), { recursive: true })
}
