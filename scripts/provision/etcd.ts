// An etcd that is newer than Debian's and conda-forge's, compiled from its Go module.
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { cached } from './cache.ts'
import { output } from './command.ts'
import { goCompiler } from './conda.ts'

const MODULE = 'go.etcd.io/etcd/server/v3'
const LIMIT_MS = 20 * 60_000

/** @returns a folder for the PATH that has only `etcd`; compiled on first use */
export function etcdBin(version: string): string {
  return cached(`etcd-${version}`, (making) => {
    const work = join(making, 'work')
    mkdirSync(work)
    const compiler = goCompiler(join(work, 'go'))
    const go = (...args: string[]): string =>
      output(compiler, args, work, { ...process.env, CGO_ENABLED: '0' }, LIMIT_MS)
    // `go install` refuses etcd's module because it has `replace` directives. Go ignores those in a dependency, so etcd is built from an empty module
    // that depends on it.
    go('mod', 'init', 'build')
    go('get', `${MODULE}@v${version}`)
    go('build', '-o', join(making, 'etcd'), MODULE)
    rmSync(work, { recursive: true })
  })
}
