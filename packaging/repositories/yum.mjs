// One repository for all releases and processors of Red Hat's family. The packages and the metadata are both signed.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../run.mjs'
import { PUBLIC_KEY } from './key.mjs'
import { fillPool } from './pool.mjs'

/** @param {import('./main.mjs').Job} job */
export function buildYum({ folder, former, packages, url, keep, key }) {
  if (!key.isRsa) throw new Error('the yum repository needs an RSA key, which every rpm since Red Hat 8 can verify')
  const { added, versions } = fillPool({
    folder: join(folder, 'packages'),
    former: join(former, 'packages'),
    source: packages,
    ending: '.rpm',
    keep,
    isSame: (published, fresh) => digestOf(published) === digestOf(fresh),
  })
  // The path of gpg is passed to rpmsign, because some builds of rpm would look for /usr/bin/gpg2.
  const gpg = run('sh', ['-c', 'command -v gpg']).trim()
  const macros = [`__gpg ${gpg}`, `_gpg_name ${key.fingerprint}`].flatMap((macro) => ['--define', macro])
  for (const file of added) run('rpmsign', [...macros, '--addsign', file], { env: key.env })
  // From 1.0 on createrepo_c defaults to zstd, which older tools cannot read.
  run('createrepo_c', ['--quiet', '--no-database', '--general-compress-type', 'gz', folder])
  key.gpg('--armor', '--detach-sign', join(folder, 'repodata/repomd.xml'))
  writeFileSync(
    join(folder, 'matriarch.repo'),
    `[matriarch]\nname=Matriarch\nbaseurl=${url}/yum\ngpgcheck=1\nrepo_gpgcheck=1\ngpgkey=${url}/${PUBLIC_KEY}\n`,
  )
  return versions
}

/**
 * Packages are compared by the digest of their header. Signing changes the file but not the header, which holds the digest of the payload.
 * @param {string} file
 */
const digestOf = (file) => run('rpm', ['--query', '--package', '--nosignature', '--qf', '%{SHA256HEADER}', file])
