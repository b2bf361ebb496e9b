// The package files of one repository. A published file never changes, because hosts and mirrors hold its checksum.
import { copyFileSync, existsSync, linkSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

/**
 * @typedef {object} Pool
 * @property {string} folder the new folder, which `fillPool` creates and fills
 * @property {string} former holds the published files
 * @property {string} source holds the new files
 * @property {string} ending the file extension of the packages, such as `.rpm`
 * @property {number} keep how many versions stay
 * @property {(published: string, fresh: string) => boolean} isSame
 */

/**
 * @param {Pool} pool
 * @returns {{ added: string[], versions: string[] }} the paths of the files that are new, and all versions, newest first
 */
export function fillPool({ folder, former, source, ending, keep, isSame }) {
  const fresh = filesIn(source).filter((name) => name.endsWith(ending))
  if (fresh.length === 0) throw new Error(`${source} has no ${ending} file: run npm run package, or choose with --only`)
  const published = filesIn(former)
  const changed = fresh.find((name) => published.includes(name) && !isSame(join(former, name), join(source, name)))
  if (changed) throw new Error(`${changed} is already published with other contents: raise the version`)
  const all = [...new Set([...fresh, ...published].map(versionOf))]
  const versions = all.sort((a, b) => b.localeCompare(a, 'en', { numeric: true })).slice(0, keep)
  /** @param {string} name */
  const stays = (name) => versions.includes(versionOf(name))
  mkdirSync(folder, { recursive: true })
  for (const name of published.filter(stays)) linkSync(join(former, name), join(folder, name))
  const added = fresh.filter((name) => stays(name) && !published.includes(name))
  for (const name of added) copyFileSync(join(source, name), join(folder, name))
  return { added: added.map((name) => join(folder, name)), versions }
}

/** @param {string} name */
const versionOf = (name) => /^matriarch[a-z-]*[-_](\d+\.\d+\.\d+)/.exec(name)?.[1] ?? ''

/** @param {string} folder */
const filesIn = (folder) => (existsSync(folder) ? readdirSync(folder).filter((name) => versionOf(name) !== '') : [])
