// etcd, pgBackRest and PgBouncer of one Debian release.
import { mkdirSync, symlinkSync } from 'node:fs'
import { basename, join } from 'node:path'
import { debian } from './apt.ts'
import { cached } from './cache.ts'
import { unpackPrograms } from './foreign-programs.ts'

const PACKAGES = ['etcd-server', 'etcd-client', 'pgbackrest', 'pgbouncer']
const IN_C = ['usr/bin/pgbackrest', 'usr/sbin/pgbouncer']
/** These programs need little from the C library, and patchelf breaks them. */
const IN_GO = ['usr/bin/etcd', 'usr/bin/etcdctl']

/** @returns a folder for the PATH that has these programs and no others; fetched on first use */
export function companionsBin(release: string): string {
  const root = cached(`companions-${release}`, (making, final) => {
    unpackPrograms({ release: debian(release), packages: PACKAGES, programs: IN_C }, making, final)
    mkdirSync(join(making, 'path'))
    for (const program of [...IN_C, ...IN_GO]) symlinkSync(`../${program}`, join(making, 'path', basename(program)))
  })
  return join(root, 'path')
}
