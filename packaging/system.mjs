// Lays out the program, its units, manual pages and completions in their places on a Linux system.
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { layProgram } from './program.mjs'
import { run } from './run.mjs'

const UNITS = ['matriarch.service', 'matriarch-router.service', 'matriarch-observe.service']
/** The example units have the paths of a manual installation, which are replaced with those of the package. */
const PLACES = [
  ['/usr/local/bin/', '/usr/bin/'],
  ['/opt/matriarch/', '/usr/share/matriarch/'],
]

/** Makes `root` hold all files of the package. */
export function laySystem(root, architectures, withNode) {
  layProgram(join(root, 'usr/lib/matriarch'), architectures, withNode)
  cpSync('packaging/after-upgrade', join(root, 'usr/lib/matriarch/after-upgrade'))
  const write = (path, text) => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  mkdirSync(join(root, 'usr/bin'), { recursive: true })
  for (const name of ['matriarch', 'matriarchctl', 'kubectl-matriarch']) {
    symlinkSync(`../lib/matriarch/bin/${name}`, join(root, 'usr/bin', name))
  }
  layDocuments(join(root, 'usr/share/matriarch'))
  for (const name of UNITS) {
    const text = PLACES.reduce(
      (unit, [from, to]) => unit.replaceAll(from, to),
      readFileSync(join('examples', name), 'utf8'),
    )
    write(`usr/lib/systemd/system/${name}`, text)
  }
  mkdirSync(join(root, 'etc/matriarch'), { recursive: true })
  layManual(join(root, 'usr/share/man/man1'))
  const completion = (shell) => run(process.execPath, ['dist/matriarchctl.cjs', 'completion', shell])
  write('usr/share/bash-completion/completions/matriarchctl', completion('bash'))
  write('usr/share/fish/vendor_completions.d/matriarchctl.fish', completion('fish'))
  write('usr/share/zsh/vendor-completions/_matriarchctl', forZsh(completion('bash')))
  write('usr/share/doc/matriarch/copyright', copyright())
  write(
    'usr/share/doc/matriarch/README',
    'The documentation is in /usr/share/matriarch/docs; begin with quick-start.md.\n',
  )
}

/**
 * The documentation with everything that it links to.
 * @param {string} directory
 */
export function layDocuments(directory) {
  // As in `files` of package.json, `!path` takes out what an earlier entry put in.
  for (const path of JSON.parse(readFileSync('packaging/documents.json', 'utf8'))) {
    if (path.startsWith('!')) rmSync(join(directory, path.slice(1)), { recursive: true })
    // Symbolic links are copied as their targets, because dpkg and rpm cannot replace a directory of an older package by a link. The `filter` is
    // needed because some Node.js versions ignore `dereference` without one.
    else cpSync(path, join(directory, path), { recursive: true, dereference: true, filter: () => true })
  }
}

export function layManual(folder) {
  mkdirSync(folder, { recursive: true })
  run(process.execPath, ['.build/tools/manual.cjs', folder])
  // -n: without the time, so that the same sources make the same package.
  run('gzip', ['-9n', join(folder, 'matriarch.1'), join(folder, 'matriarchctl.1')])
}

/** Wraps the bash completion script for zsh. zsh loads the file only when the user first presses Tab, so the last line performs that completion. */
const forZsh = (script) =>
  `#compdef matriarchctl\nautoload -U +X bashcompinit && bashcompinit\n${script}_bash_complete -F _matriarchctl\n`

function copyright() {
  const own = ['LICENSE', 'NOTICE'].map((name) => readFileSync(name, 'utf8')).join('\n')
  return `${own}\nThe software of others in this package, and its licences:\n/usr/lib/matriarch/THIRD-PARTY-NOTICES, /usr/lib/matriarch/node/LICENSE\n`
}
