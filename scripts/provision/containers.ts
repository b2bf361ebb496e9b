// Debian's programs for the tests of the container image.
import { join } from 'node:path'
import { debian, tool, unpack } from './apt.ts'
import { cached } from './cache.ts'
import { output } from './command.ts'

/** @returns the path of rclone, which the container image includes; fetched on first use */
export function rclone(): string {
  return program('rclone')
}

/** @returns the program of the metrics sidecar; fetched on first use */
export function postgresExporter(): string {
  return program('prometheus-postgres-exporter')
}

/** @returns the first process of the image's containers; fetched on first use */
export function tini(): string {
  return program('tini')
}

/** @returns the path of nss_wrapper, with which the image gives a user name to a UID that the container platform chose; fetched on first use */
export function nssWrapper(): string {
  const root = cached('libnss-wrapper-bookworm', (making) => unpack(debian('bookworm'), ['libnss-wrapper'], making))
  return join(root, `usr/lib/${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu/libnss_wrapper.so`)
}

/** @returns the library pgextwlist, which the container image preloads, for Debian 12's PostgreSQL 15; fetched on first use */
export function pgextwlist(): string {
  const root = cached('pgextwlist-bookworm', (making) =>
    unpack(debian('bookworm'), ['postgresql-15-pgextwlist'], making),
  )
  return join(root, 'usr/lib/postgresql/15/lib/pgextwlist.so')
}

/** Fetches a program from the package of the same name. */
function program(name: string): string {
  const root = cached(`${name}-bookworm`, (making) => unpack(debian('bookworm'), [name], making))
  return join(root, 'usr/bin', name)
}

/** @returns the directory that holds `usr/bin/buildah` and `etc/containers`; fetched on first use */
export function buildahRoot(): string {
  return cached('buildah-bookworm', (making, final) => {
    const libraries = ['libgpgme11', 'libassuan0', 'libdevmapper1.02.1', 'libseccomp2']
    unpack(debian('bookworm'), ['buildah', 'golang-github-containers-common', ...libraries], making)
    // buildah re-executes itself without its environment, so the library path has to be in the program.
    const triplet = `${process.arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu`
    const rpath = ['usr/lib', 'lib'].map((part) => join(final, part, triplet)).join(':')
    output(tool('usr/bin/patchelf'), ['--force-rpath', '--set-rpath', rpath, join(making, 'usr/bin/buildah')])
  })
}
