// C programs of another release than the machine's, which run with the dynamic linker and the libraries of that release.
import { existsSync, lstatSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { type Release, tool, unpack } from './apt.ts'
import { output, runs } from './command.ts'

/**
 * The dependencies that are unpacked too: the shared libraries, including the C library. LLVM is left out, because it is large and only serves JIT
 * compilation. So are the libraries of Perl, Python and Tcl.
 */
const LIBRARIES = /^(lib(?!llvm|clang|perl|python|tcl|z3)[a-z0-9.+-]*|zlib1g)$/
const TRIPLET = process.arch === 'arm64' ? 'aarch64-linux-gnu' : 'x86_64-linux-gnu'
const LIBRARY_FOLDERS = [`usr/lib/${TRIPLET}`, `lib/${TRIPLET}`]

export interface ForeignPrograms {
  readonly release: Release
  readonly packages: readonly string[]
  /** Programs, or folders of programs, below the root. */
  readonly programs: readonly string[]
}

/** @param final where `root` will be when the programs run */
export function unpackPrograms({ release, packages, programs }: ForeignPrograms, root: string, final: string): void {
  unpack(release, packages, root, LIBRARIES)
  const patchelf = tool('usr/bin/patchelf')
  const rpath = LIBRARY_FOLDERS.map((part) => join(final, part)).join(':')
  const own = ['--set-interpreter', join(final, loaderIn(root)), '--force-rpath', '--set-rpath', rpath]
  for (const program of programs.flatMap((path) => filesAt(join(root, path)))) {
    if (runs(patchelf, '--print-interpreter', program)) output(patchelf, [...own, program])
  }
}

function filesAt(path: string): string[] {
  return lstatSync(path).isDirectory() ? readdirSync(path).map((name) => join(path, name)) : [path]
}

/** Finds the dynamic linker's real file below `root`. lib64 is not searched: it has only a link, which in some releases points outside `root`. */
function loaderIn(root: string): string {
  const loader = LIBRARY_FOLDERS.filter((part) => existsSync(join(root, part)))
    .flatMap((part) => readdirSync(join(root, part)).map((name) => join(part, name)))
    .find((path) => /\/ld-(linux-[\w-]+|[\d.]+)\.so(\.\d)?$/.test(path) && lstatSync(join(root, path)).isFile())
  if (!loader) throw new Error('the dynamic linker is not among the unpacked packages')
  return loader
}
