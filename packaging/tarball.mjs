// One folder with everything, for systems that know neither .deb nor .rpm.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { layProgram } from './program.mjs'
import { run } from './run.mjs'
import { layDocuments, layManual } from './system.mjs'

/** @returns the path of the archive */
export function buildTarball(root, { version, architecture, out, fast }) {
  const name = `matriarch-${version}`
  const folder = join(root, name)
  layProgram(folder, [architecture], true)
  layDocuments(folder)
  layManual(join(folder, 'man/man1'))
  mkdirSync(out, { recursive: true })
  const file = join(out, `${name}-linux-${architecture}.tar.xz`)
  const time = `--mtime=@${process.env.SOURCE_DATE_EPOCH}`
  const owner = ['--owner=0', '--group=0', '--numeric-owner']
  run('tar', ['-I', fast ? 'xz -0' : 'xz -6 -T2', '--sort=name', time, ...owner, '-cf', file, '-C', root, name])
  return file
}
