// Unpacks files from npm packages without installing them, because npm cannot install those of another architecture here.
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { run } from './run.mjs'

/** The cache is outside the checkout, because a Node.js archive has 50 MB and is the same for all checkouts. */
const CACHE = join(homedir(), '.cache/matriarch/npm')

/** The registry cannot be reached, or serves an archive with the wrong checksum. This error does not point to a fault in the checkout. */
export class Unreachable extends Error {}

/**
 * Unpacks some files of one package into a folder.
 * @param integrity `sha512-...`, as lock files have it
 * @param members paths in the package
 * @throws when the registry cannot be reached, or serves an archive that does not match `integrity`
 */
export function unpackFromRegistry({ name, version, integrity }, members, folder) {
  const archive = cached(name, version, integrity)
  mkdirSync(folder, { recursive: true })
  const paths = members.map((member) => `package/${member}`)
  run('tar', ['-xzf', archive, '--strip-components=1', '--no-same-owner', '-C', folder, ...paths])
}

function cached(name, version, integrity) {
  const path = join(CACHE, `${name.replace('/', '-')}-${version}.tgz`)
  if (existsSync(path) && integrityOf(path) === integrity) return path
  mkdirSync(CACHE, { recursive: true })
  const folder = mkdtempSync(join(CACHE, '.new-'))
  try {
    const fresh = join(folder, download(`${name}@${version}`, folder))
    const found = integrityOf(fresh)
    if (found !== integrity)
      throw new Unreachable(`${name} ${version}: the registry serves ${found}, expected ${integrity}`)
    renameSync(fresh, path)
    return path
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

function download(what, folder) {
  try {
    const said = run('npm', ['pack', '--json', '--loglevel=error', '--pack-destination', folder, what])
    return JSON.parse(said)[0].filename
  } catch (error) {
    throw new Unreachable(`${what} cannot be had: ${error.message.split('\n')[0]}`)
  }
}

const integrityOf = (path) => `sha512-${createHash('sha512').update(readFileSync(path)).digest('base64')}`
