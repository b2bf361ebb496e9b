// `upgrade copy` works in `DATA_DIR.copy`, and deletes what a killed run has left there. A DBA may have given the same name to a backup of the data
// directory, so the folder is deleted only if it holds nothing but this command's two subfolders.

import { existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { CtlError } from '../errors.ts'

const OLD = 'old'
const NEW = 'new'

/**
 * Removes the folder now, and again when this program exits.
 * @returns the places for the copy of the old version and for the converted data
 * @throws {CtlError} if the folder holds other files, which then stay
 */
export function takeCopyFolder(dataDir: string): { readonly workDir: string; readonly newDataDir: string } {
  const folder = `${dataDir}.copy`
  const foreign = existsSync(folder) ? readdirSync(folder).find((name) => name !== OLD && name !== NEW) : undefined
  if (foreign !== undefined)
    throw new CtlError(`The upgrade works in ${folder}, but that holds other files, such as ${foreign}. Rename it.`)
  const remove = (): void => rmSync(folder, { recursive: true, force: true, maxRetries: 10 })
  remove()
  process.once('exit', remove)
  return { workDir: join(folder, OLD), newDataDir: join(folder, NEW) }
}
