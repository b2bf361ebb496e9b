import { existsSync } from 'node:fs'
import { delimiter, dirname, join, resolve } from 'node:path'
import { tini } from '../../../scripts/provision/containers.ts'
import type { Programs } from '../programs.ts'
import type { NewerPostgres } from '../upgrade/installation.ts'
import type { Image } from './container.ts'

/** The image of packaging/image, made of what this machine has. */
export function memberImage({ agent, node, postgresBin }: Programs): Image {
  const programs = dirname(dirname(agent))
  const image = '/usr/lib/matriarch-image'
  return {
    env: {
      PATH: `${join(programs, 'bin')}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin`,
      MATRIARCH_NODE: node,
      PGHOME: '/home/postgres',
      PGROOT: '/home/postgres/pgdata/pgroot',
      PGDATA: '/home/postgres/pgdata/pgroot/data',
      RW_DIR: '/run',
      LC_ALL: 'C.UTF-8',
      INITDB_LOCALE: 'C',
    },
    folders: { [programs]: programs },
    entry: [`${image}/run-member`],
    setUp: `
      sed -i '/^postgres:/d' /etc/passwd
      echo 'postgres:x:101:103::/home/postgres:/bin/bash' >> /etc/passwd
      mkdir -p ${image} /usr/lib/matriarch/node
      cp ${programs}/packaging/image/run-member ${programs}/dist/image/* ${image}/
      ln -s ${node} /usr/lib/matriarch/node/node
      cp ${tini()} /usr/bin/tini
      echo ${postgresBin.split('/').at(-2)} > ${image}/majors
      mkdir -p /home/postgres/pgdata
      ln -sf /run/pam-postgresql /etc/pam.d/postgresql
      ln -sf /run/pgpass /home/postgres/.pgpass
      ln -sf /run/pgbackrest.conf /etc/pgbackrest.conf
      mkdir -p /etc/matriarch
      ln -sf /run/postgres.yml /etc/matriarch/patroni.yml
      chown postgres /run /home/postgres
    `,
  }
}

/** The image of a member with one more major version. */
export function withPostgres(image: Image, { binDir, major }: NewerPostgres): Image {
  const place = `/usr/lib/postgresql/${major}`
  const setUp = `${image.setUp}
    [ -d ${place} ] || ln -s ${dirname(binDir)} ${place}
    echo ${major} >> /usr/lib/matriarch-image/majors
  `
  return { ...image, setUp }
}

/** Returns a function that adds WAL-G to the image of a member, or `null` if `wal-g` or `envdir` is not in `PATH`. */
export function walGLayer(): ((image: Image) => Image) | null {
  const folders = (process.env['PATH'] ?? '').split(delimiter)
  const [walG, envdir] = ['wal-g', 'envdir'].map((name) => folders.map((folder) => join(folder, name)).find(existsSync))
  if (!walG || !envdir) return null
  const mounted = {
    '/opt/wal-g': dirname(walG),
    '/opt/envdir': dirname(envdir),
    '/scripts': resolve('packaging/image'),
  }
  const links = `
    ln -s /opt/wal-g/wal-g /usr/lib/matriarch-image/
    ln -sf /opt/envdir/envdir /scripts/wal-g /usr/local/bin/
  `
  return (image) => ({ ...image, folders: { ...image.folders, ...mounted }, setUp: image.setUp + links })
}
